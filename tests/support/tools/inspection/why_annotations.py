"""Helpers that several tests share. Subject: inspection, why annotations."""

from k8sfromscratch.components.kubelet.simulated.decisions.behavior import PREFIX
from k8sfromscratch.core.pods.needs import NEEDS
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.controller_manager.fixtures import workload


def build(kind: str, name: str, annotations: dict | None = None, **fields: object) -> dict:
    version = "apps/v1" if kind == "Deployment" else "v1"
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "annotations": annotations or {}}, **fields}


def add_service(cluster: BlockingCluster, name: str, needs: str, namespace: str = "default", **behavior: str) -> None:
    """Creates a Deployment with these needs, and its Service."""
    spec = workload(1, app=name)
    spec["template"]["metadata"]["annotations"] = {
        PREFIX + key.replace("_", "-"): text for key, text in behavior.items()
    }
    service = build("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]})
    cluster.apply([build("Deployment", name, {NEEDS: needs}, spec=spec), service], namespace=namespace)
