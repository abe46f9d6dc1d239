"""A machine in a folder, and a cluster that the tests of one file share."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api.threaded import BlockingCluster
from k8sfromscratch.machine_tool.api import Api
from tests.support.folder_machine.machine import FolderMachine, create_machine
from tests.support.folder_machine.master import join_cluster


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[FolderMachine]:
    with create_machine(tmp_path / "machine") as created:
        yield created


@pytest.fixture(scope="module")
def cluster_directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("cluster")


@pytest.fixture(scope="module")
def shared_cluster(cluster_directory: Path) -> Iterator[BlockingCluster]:
    with Cluster(nodes=2, data_dir=cluster_directory) as cluster:
        yield cluster


@pytest.fixture
def api(shared_cluster: BlockingCluster) -> Api:
    return Api(Path(shared_cluster.kubeconfig))


@pytest.fixture
def master(machine: FolderMachine, shared_cluster: BlockingCluster) -> FolderMachine:
    """A machine whose tool reaches the apiserver of the shared cluster."""
    join_cluster(machine, shared_cluster)
    return machine
