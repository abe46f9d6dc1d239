"""kubectl reaches a cluster of the public Python API."""

import subprocess
from collections.abc import Callable

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.fast.cluster.embedded.python_api import test_cluster as fast_tests

cluster = fast_tests.cluster


def test_kubectl_uses_the_kubeconfig(cluster: BlockingCluster, needs: Callable[..., None]) -> None:
    needs("kubectl")
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", "get", "nodes", "--output=name"]
    cluster.wait_for("node/node-1", "Ready")
    assert subprocess.run(command, check=True, capture_output=True, text=True).stdout == "node/node-1\n"
