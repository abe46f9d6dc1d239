"""The user of these tests starts a process for each command."""

import subprocess
from pathlib import Path

import pytest

from tests.support.provisioner.commands.fixtures import User


class ShellUser(User):
    def kfs(self, *words: str, status: int = 0, **options: object) -> subprocess.CompletedProcess[str]:
        return self.run("cluster", *words, status=status, **options)


@pytest.fixture
def user(tmp_path: Path) -> User:
    return ShellUser(tmp_path)
