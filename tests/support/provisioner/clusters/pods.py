"""Pods with the busybox image that every machine has."""

import json

from tests.support.provisioner.clusters.fixtures import Cluster


def start_pod(cluster: Cluster, name: str, node: str, script: str, *options: str) -> None:
    placed = json.dumps({"spec": {"nodeName": node}})
    image = (f"--image={cluster.busybox}", "--image-pull-policy=Never", "--restart=Never")
    cluster.kubectl("run", name, *image, f"--overrides={placed}", *options, "--", "sh", "-c", script)


def run_pod(cluster: Cluster, name: str, node: str, script: str, *options: str) -> str:
    """Returns the output of a script, which must succeed."""
    start_pod(cluster, name, node, script, *options)
    cluster.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=180s")
    return cluster.kubectl("logs", name)
