"""Runs `kfs cluster` in an empty directory with its own home, as a user does. No test here needs a machine."""

import os
import subprocess
import sys
from pathlib import Path

import pytest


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

    def kfs(self, *words: str, status: int = 0, **options: object) -> subprocess.CompletedProcess[str]:
        return self.run("cluster", *words, status=status, **options)

    def run(self, *words: str, status: int = 0, **options: object) -> subprocess.CompletedProcess[str]:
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
