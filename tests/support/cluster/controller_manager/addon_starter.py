"""Helpers that several tests share. Subject: controller manager, addon starter."""

import asyncio

from k8sfromscratch.api.registry import (
    DAEMON_SETS,
    DEPLOYMENTS,
    PODS,
    find_kind,
)
from k8sfromscratch.core.on_demand import build_waiting
from k8sfromscratch.machine_tool.api import read_manifests
from k8sfromscratch.provisioning.files import render
from tests.support.cluster.controller_manager.fixtures import Cluster, ready, select_controllers

CONTROLLERS = select_controllers(
    "addon-starter-controller", "deployment", "replicaset", "daemonset", "nodelifecycle", "persistentvolume-binder"
)
INGRESS, PROVISIONER = "ingress-nginx-controller", "local-path-provisioner"
BACKEND = {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}
SETTLED_S = 5


async def install(cluster: Cluster) -> None:
    texts = [render(f"manifests/{name}.yaml.j2", image="i") for name in ("ingress", "local-path")]
    for manifest in read_manifests("\n---\n".join((render("manifests/addon-starter.yaml"), *texts))):
        resource = find_kind(manifest["apiVersion"], manifest["kind"])
        if not manifest["metadata"]["name"].startswith(("ingress-nginx-", "local-path-provisioner-")):
            await cluster.client.create(resource, build_waiting(manifest) if resource is DAEMON_SETS else manifest)
        elif resource is DEPLOYMENTS:
            await cluster.client.create(resource, build_waiting(manifest))


async def list_running(cluster: Cluster, name: str = "") -> list[str]:
    """Returns the nodes of the ready pods."""
    await asyncio.sleep(SETTLED_S)
    pods = await cluster.every(PODS, "kube-system")
    return sorted(pod["spec"]["nodeName"] for pod in pods if ready(pod) and pod["metadata"]["name"].startswith(name))
