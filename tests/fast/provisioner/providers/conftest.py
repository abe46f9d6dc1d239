"""Fixtures for the tests of the lab."""

from pathlib import Path

import pytest

from k8sfromscratch.provisioning.cluster.home import ClusterHome


@pytest.fixture
def home(tmp_path: Path) -> ClusterHome:
    return ClusterHome(tmp_path)
