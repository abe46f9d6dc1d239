"""Fixtures for all tests with real programs."""

import tempfile

import pytest


@pytest.fixture(scope="session", autouse=True)
def _separate_inner_runs(tmp_path_factory):
    """A pytest that a test starts gets its own folder. It would otherwise delete the files of earlier runs at its end,
    which can take minutes.
    """
    tmp_path_factory.getbasetemp()  # this run keeps the usual place
    with tempfile.TemporaryDirectory(prefix="inner-") as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTEST_DEBUG_TEMPROOT", folder)
        yield
