"""Fixtures for the tests of the lab."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.state_directory import StateDirectory


@pytest.fixture
def state_directory(tmp_path: Path) -> StateDirectory:
    return StateDirectory(tmp_path)
