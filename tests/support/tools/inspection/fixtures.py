"""A cluster for the tests of each inspection command."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.embedded.python_api import BlockingCluster


@contextmanager
def start_cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=2) as running:
        for node in ("node-1", "node-2"):
            running.wait_for(f"node/{node}", "Ready")
        running.wait_for("serviceaccount/default")
        yield running


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with start_cluster() as running:
        yield running
