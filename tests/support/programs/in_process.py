"""Runs a command of the provisioner in the test's process, because a new one needs a second for its imports."""

import io
import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path

import pytest

from k8sfromscratch.provisioning import paths


def run_main(
    main: Callable[[], object], environment: Mapping[str, str], *, cwd: Path, stdin: int | None = None
) -> subprocess.CompletedProcess[str]:
    """Calls `main` with exactly these variables. `stdin` is a file descriptor. The command must not replace its process."""
    stdout = io.StringIO()
    stderr = io.StringIO()
    with (
        pytest.MonkeyPatch.context() as patches,
        open(os.devnull if stdin is None else os.dup(stdin), encoding="utf-8") as keyboard,
        redirect_stdout(stdout),
        redirect_stderr(stderr),
    ):
        for name in os.environ.keys() - environment.keys():
            patches.delenv(name)
        for name, value in environment.items():
            patches.setenv(name, value)
        patches.chdir(cwd)
        patches.setattr(sys, "stdin", keyboard)
        try:
            status = main()
        except SystemExit as ending:
            status = ending.code
    if isinstance(status, str):
        return subprocess.CompletedProcess([], 1, stdout.getvalue(), f"{stderr.getvalue()}{status}\n")
    return subprocess.CompletedProcess(
        [], status if isinstance(status, int) else 0, stdout.getvalue(), stderr.getvalue()
    )


@contextmanager
def using_state_directory(directory: Path) -> Iterator[None]:
    """Redirects the constants that the provisioner's modules derive from the user's home, also of new imports."""
    usual = paths.STATE_DIR
    _redirect(usual, directory)
    try:
        yield
    finally:
        _redirect(directory, usual)


def _redirect(old: Path, new: Path) -> None:
    modules = [module for name, module in sys.modules.items() if name.startswith("k8sfromscratch.provisioning")]
    for module in modules:
        for name, value in list(vars(module).items()):
            if name.endswith("_DIR") and isinstance(value, Path) and value.is_relative_to(old):
                setattr(module, name, new / value.relative_to(old))
