"""Helpers that several tests share. Subject: inspection, why."""

from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.cli.main import main
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.tools.inspection.fixtures import start_cluster

CONTAINER = "{name: app, image: nginx}"


def pod(name: str = "web", spec: str = f"containers: [{CONTAINER}]", metadata: str = "") -> str:
    return f"{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, {metadata}}}, spec: {{{spec}}}}}"


Why = Callable[..., list[str]]
Capture = pytest.CaptureFixture[str]


def make_why(cluster: BlockingCluster, capsys: Capture) -> Why:
    """Returns a function that runs the command and returns the lines of its answer."""

    def ask(target: str, namespace: str = "default") -> list[str]:
        assert main(["why", target, f"--namespace={namespace}", f"--kubeconfig={cluster.kubeconfig}"]) == 0
        return capsys.readouterr().out.splitlines()

    return ask


@pytest.fixture
def own_cluster() -> Iterator[BlockingCluster]:
    """For tests that change nodes or the time, which would change the prepared situations."""
    with start_cluster() as running:
        yield running
