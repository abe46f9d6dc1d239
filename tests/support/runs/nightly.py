"""Helpers that several tests share. Subject: runs, nightly."""

import os
import select
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import open_pidfd
from tests.runners.steps import Runner, Step


def write_mark(name: str, role: str = "test", code: int = 0) -> Step:
    """Returns a step that appends its name to the file `marks`."""
    return Step(name, ("sh", "-c", f"echo {name} >>marks; exit {code}"), 1, role)


def read_marks(folder: Path) -> list[str]:
    return (folder / "marks").read_text().split()


def has_ended(pid: int) -> bool:
    try:
        process = open_pidfd(pid)
    except ProcessLookupError:
        return True
    try:
        return bool(select.select([process], [], [], 120)[0])
    finally:
        os.close(process)


@pytest.fixture
def runner(tmp_path: Path) -> Runner:
    return Runner(tmp_path, tmp_path / "logs", os.environ)
