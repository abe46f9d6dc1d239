"""Helpers that several tests share. Subject: embedded, time."""

from collections.abc import Iterator

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api import BlockingCluster

TOKEN = "administrator"


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=3, token=TOKEN) as running:
        for number in (1, 2, 3):
            running.wait_for(f"node/node-{number}", "Ready")
        yield running


@pytest.fixture
def namespace(cluster: BlockingCluster) -> Iterator[str]:
    (made,) = cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"generateName": "time-"}})
    yield made["metadata"]["name"]
    cluster.delete(f"namespace/{made['metadata']['name']}")
