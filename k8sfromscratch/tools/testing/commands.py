"""Runs `kfs` for one cluster file."""

import os
import subprocess
import sys
from pathlib import Path

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.orphans import PARENT_VARIABLE

KFS = (sys.executable, "-P", "-m", "k8sfromscratch.cli")
"""With -P, no file of the user's project can hide a module."""
END_S = 60
"""An interrupted command has this time to release its locks."""


class Commands:
    """Keeps the present environment, because tests and fixtures change variables such as KUBECONFIG and HOME."""

    def __init__(self, file: Path) -> None:
        self._file = file.absolute()
        self._directory = Path.cwd()
        self._variables = {**os.environ, PARENT_VARIABLE: str(os.getpid())}

    def run(self, command: str, *words: str, timeout_s: float | None = None) -> str:
        """Returns the output of a command such as `cluster check`. Raises CommandFailed with it."""
        status, output = self.attempt(command, *words, timeout_s=timeout_s)
        if status != 0:
            raise CommandFailed(f"`kfs {command}` has ended with {status}:\n{output}")
        return output

    def attempt(
        self, command: str, *words: str, timeout_s: float | None = None, is_shown: bool = False
    ) -> tuple[int, str]:
        """Returns the exit code and the output. With `is_shown`, the output goes to the terminal instead."""
        with subprocess.Popen(
            [*KFS, *command.split(), f"--file={self._file}", *words],
            cwd=self._directory,
            env=self._variables,
            stdin=subprocess.DEVNULL,
            stdout=None if is_shown else subprocess.PIPE,
            stderr=None if is_shown else subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        ) as process:
            try:
                output, _ = process.communicate(timeout=timeout_s)
            except subprocess.TimeoutExpired:
                raise CommandFailed(f"`kfs {command}` has not ended within {timeout_s:g} s") from None
            finally:
                _end(process)
        return process.returncode, output or ""


def _end(process: subprocess.Popen[str]) -> None:
    process.terminate()
    try:
        process.wait(END_S)
    except subprocess.TimeoutExpired:
        process.kill()
