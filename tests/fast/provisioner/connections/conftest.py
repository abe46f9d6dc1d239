"""A machine in a folder, for the real scripts."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.folder_machine.machine import FolderMachine, create_machine


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[FolderMachine]:
    with create_machine(tmp_path / "machine") as created:
        yield created
