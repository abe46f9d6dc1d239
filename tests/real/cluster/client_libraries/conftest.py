"""Fixtures for tests with the programs of users: client libraries, an operator and Helm.

They use a cluster of `kfs up`.
"""

import uuid
from collections.abc import Callable, Iterator

import pytest

from tests.support.programs.kfs_process import Up, kfs_up


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Up]:
    """A cluster for all tests of this folder. Each test has its own namespace."""
    with kfs_up(tmp_path_factory.mktemp("home"), "--nodes", "2") as up:
        yield up


@pytest.fixture
def namespace(cluster: Up, needs: Callable[..., None]) -> Iterator[str]:
    needs("kubectl")
    name = f"clients-{uuid.uuid4().hex[:8]}"
    cluster.run("kubectl", "create", "namespace", name)
    cluster.run("kubectl", "wait", "--for=create", "serviceaccount/default", f"--namespace={name}", "--timeout=60s")
    yield name
    cluster.run("kubectl", "delete", "namespace", name, "--wait=false")
