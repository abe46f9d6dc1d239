"""Runs `kfs cluster` in an empty directory with its own home, as a user does. No test here needs a machine."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.cli.main import main
from tests.support.programs.in_process import run_main, using_state_directory


class User:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.clusters = home / ".local/state/k8sfromscratch/clusters"
        kept = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("KFS_", "LAB_", "XDG_", "KUBECONFIG"))
        }
        self.environment = kept | {"HOME": str(home)}

    def kfs(self, *words: str, status: int = 0, stdin: int | None = None) -> subprocess.CompletedProcess[str]:
        """Runs a subcommand in this process."""
        with using_state_directory(self.clusters.parent):
            done = run_main(lambda: main(["cluster", *words]), self.environment, cwd=self.home, stdin=stdin)
        assert done.returncode == status, done.stdout + done.stderr
        return done

    def run(self, *words: str, status: int = 0, **options: object) -> subprocess.CompletedProcess[str]:
        """Runs any command of `kfs` in a process of its own."""
        done = subprocess.run(
            [sys.executable, "-m", "k8sfromscratch.cli", *words],
            **{"cwd": self.home, "stdin": subprocess.DEVNULL, **options},
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=240,
            check=False,
        )
        assert done.returncode == status and "Traceback" not in done.stderr, done.stdout + done.stderr
        return done


@pytest.fixture
def user(tmp_path: Path) -> User:
    return User(tmp_path)
