"""Helpers that several tests share. Subject: providers, vagrant settings."""

from pathlib import Path

import pytest


@pytest.fixture(autouse=True)
def _no_machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VAGRANT_DOTFILE_PATH", str(tmp_path))
