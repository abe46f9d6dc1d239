"""Claims and pods for the tests of the class `shared`."""

import json
from typing import Any

from tests.support.provisioner.clusters.fixtures import Cluster
from tests.support.provisioner.clusters.waiting import wait_until

LABEL = "k8sfromscratch.io/shared-storage"
IDLE = "trap exit TERM; sleep 99999 & wait"


def create_claim(
    cluster: Cluster, name: str, mode: str = "ReadWriteMany", storage_class: str | None = "shared"
) -> None:
    spec = {"accessModes": [mode], "storageClassName": storage_class, "resources": {"requests": {"storage": "100Mi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}
    cluster.kubectl("apply", "--filename=-", stdin=json.dumps(claim))


def create_user(cluster: Cluster, name: str, claim: str, node: str = "", script: str = IDLE, **mount: str) -> None:
    """Creates a Deployment whose pod has the claim at /data."""
    container = {
        "name": "main",
        "image": cluster.busybox,
        "imagePullPolicy": "Never",
        "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "data", "mountPath": "/data", **mount}],
    }
    pod: dict[str, Any] = {
        "terminationGracePeriodSeconds": 1,
        "nodeSelector": {"kubernetes.io/hostname": node} if node else {},
        "containers": [container],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
    }
    labels = {"app": name}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}
    cluster.kubectl("apply", "--filename=-", stdin=json.dumps(deployment))


def run_in(cluster: Cluster, name: str, script: str, timeout_s: float = 180) -> str:
    """Waits until a pod of the Deployment has run the script. Returns its output."""
    words = ("exec", f"deployment/{name}", "--", "sh", "-c", f"{script} && echo .")
    outputs = [""]

    def attempt() -> bool:
        outputs.append(cluster.kubectl(*words, status=None))
        return outputs[-1].endswith(".\n")

    wait_until(attempt, timeout_s)
    return outputs[-1].removesuffix(".\n").strip()


def list_pods(cluster: Cluster, name: str) -> list[Any]:
    return list(cluster.get("pods", f"--selector=app={name}")["items"])


def list_connected(cluster: Cluster) -> list[str]:
    return cluster.kubectl("get", "nodes", f"--selector={LABEL}", "--output=jsonpath={.items[*].metadata.name}").split()


def wait_for_event(cluster: Cluster, text: str) -> None:
    wait_until(lambda: text in cluster.kubectl("get", "events", "--output=jsonpath={.items[*].message}"), 180)


def remove_all(cluster: Cluster) -> None:
    cluster.kubectl("delete", "deployments,persistentvolumeclaims", "--all")
    wait_until(lambda: not cluster.get("persistentvolumes")["items"], 120)
