"""kubectl reaches a cluster of the public Python API."""

import subprocess
import sys
from collections.abc import Callable

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.embedded import cluster as cluster_helpers


def test_a_start_prints_no_warnings() -> None:
    program = (
        "from k8sfromscratch import Cluster\nwith Cluster() as c: c.wait_for('node/node-1', 'Ready', timeout_s=60)"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


cluster = cluster_helpers.cluster


def test_kubectl_uses_the_kubeconfig(cluster: BlockingCluster, needs: Callable[..., None]) -> None:
    needs("kubectl")
    command = ["kubectl", f"--kubeconfig={cluster.kubeconfig}", "get", "nodes", "--output=name"]
    cluster.wait_for("node/node-1", "Ready")
    assert subprocess.run(command, check=True, capture_output=True, text=True).stdout == "node/node-1\n"
