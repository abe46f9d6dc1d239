"""Runs `kfs cluster watch` for a real cluster."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.core import watch_actions
from tests.support.provisioner.clusters.fixtures import Cluster

DATABASE = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: main, image: IMAGE, imagePullPolicy: Never, command: [sleep, "99999"]}]
"""


@contextmanager
def watching(cluster: Cluster, *words: str) -> Iterator[None]:
    """Ends it with SIGKILL. pytest shows its log after a failure."""
    command = cluster.build_command("watch", *words)
    with subprocess.Popen(command, cwd=cluster.file.parent, env=cluster.environment) as process:
        try:
            yield
            assert process.poll() is None
        finally:
            process.kill()


def list_actions(cluster: Cluster) -> list[str]:
    found = cluster.get(
        "configmaps", "--namespace=kube-system", f"--field-selector=metadata.name={watch_actions.CONFIG_MAP}"
    )
    return [f"{action.name} {action.machine}" for item in found["items"] for action in watch_actions.read_actions(item)]


def find_database(cluster: Cluster) -> str:
    """Returns the node on which the StatefulSet's pod runs, or ""."""
    pods = cluster.get("pods", "--selector=app=db", "--field-selector=status.phase=Running")["items"]
    return pods[0]["spec"]["nodeName"] if pods else ""


def list_ready(cluster: Cluster) -> list[str]:
    return [
        line.split()[0] for line in cluster.kubectl("get", "nodes", "--no-headers").splitlines() if " Ready " in line
    ]
