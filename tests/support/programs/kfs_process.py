"""Runs `kfs up` as a separate process, for tests that use a cluster through its kubeconfig as users do."""

import base64
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

STOP_TIMEOUT_S = 60
COMMAND_TIMEOUT_S = 90


@dataclass(frozen=True)
class Up:
    """A running cluster. `home` is the home directory for the commands, and `log` contains the error output of the
    cluster.
    """

    process: subprocess.Popen[str]
    server: str
    kubeconfig: Path
    home: Path
    log: Path

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "KUBECONFIG": str(self.kubeconfig), "HOME": str(self.home)}

    @property
    def token(self) -> str:
        return str(yaml.safe_load(self.kubeconfig.read_text())["users"][0]["user"]["token"])

    @property
    def certificate_authority(self) -> bytes:
        return base64.b64decode(
            yaml.safe_load(self.kubeconfig.read_text())["clusters"][0]["cluster"]["certificate-authority-data"]
        )

    def result(self, *command: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command,
            env=self.environment,
            input=stdin,
            text=True,
            capture_output=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )

    def run(self, *command: str, stdin: str | None = None) -> str:
        """Runs a command and returns its standard output. Raises AssertionError if it fails."""
        done = self.result(*command, stdin=stdin)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
        return done.stdout

    def fails(self, *command: str) -> str:
        """Runs a command that must fail. Returns its error output."""
        done = self.result(*command)
        assert done.returncode != 0, f"{' '.join(command)} succeeded: {done.stdout}"
        return done.stderr


@contextmanager
def kfs_up(home: Path, *argv: str) -> Iterator[Up]:
    """Runs `kfs up` while the block runs, and ends it with SIGINT. Checks that it exits with 0 and has logged no
    traceback.
    """
    log = home / "kfs.log"
    with log.open("wb") as errors:
        process = subprocess.Popen(
            [sys.executable, "-m", "k8sfromscratch.cli", "up", *argv], stdout=subprocess.PIPE, stderr=errors, text=True
        )
    assert process.stdout is not None
    try:
        ready = re.match(r"ready in ([\d.]+) s: (\S+)", process.stdout.readline())
        assert ready, log.read_text()
        exported = re.match(r"export KUBECONFIG=(\S+)", process.stdout.readline())
        assert exported
        yield Up(process, ready[2], Path(exported[1]), home, log)
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=STOP_TIMEOUT_S)
    said = log.read_text()
    assert process.returncode == 0, said
    assert "Traceback" not in said, said
