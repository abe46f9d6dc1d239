"""Fixtures for all fast tests of the provisioner."""

import os
from collections.abc import Iterator

import pytest

from k8sfromscratch.provisioning.providers import loader


@pytest.fixture(autouse=True)
def _without_engines() -> Iterator[None]:
    """Keeps a lab without a provider away from the Docker of the developer."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loader, "detect_provider", lambda environ: "")
        yield


@pytest.fixture(autouse=True)
def _without_lab_variables() -> Iterator[None]:
    """The variables with which a developer or CI selects a lab would override the cluster files of the tests."""
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith(("LAB_", "KFS_LAB_"))]:
            patch.delenv(name)
        yield
