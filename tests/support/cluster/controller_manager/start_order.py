"""Helpers that several tests share. Subject: controller manager, start order."""

import asyncio

from k8sfromscratch.api.registry import (
    EVENTS,
    PODS,
    ROLE_BINDINGS,
    ROLES,
    SERVICES,
)
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.pods.needs import NEEDS
from tests.support.cluster.controller_manager.fixtures import Cluster, select_controllers, workload

CONTROLLERS = select_controllers(
    "statefulset",
    "start-order-controller",
    "deployment",
    "replicaset",
    "job",
    "endpoint",
    "endpointslice",
    "endpointslicemirroring",
    "nodelifecycle",
)


def needing(text: str | None) -> dict:
    return {"annotations": {NEEDS: text}}


async def add_service(cluster: Cluster, name: str, **spec: object) -> None:
    await cluster.apply(SERVICES, name, {"selector": {"app": name}, "ports": [{"port": 80}], **spec})


async def add_pod(cluster: Cluster, name: str, needs: str = "", **spec: object) -> None:
    metadata = {"labels": {"app": name}, **needing(needs)}
    await cluster.apply(PODS, name, workload(pod_spec=spec)["template"]["spec"], metadata=metadata)


async def wait_for_event(cluster: Cluster, reason: str, text: str) -> None:
    async def is_reported() -> bool:
        return any(event["reason"] == reason and text in event["message"] for event in await cluster.every(EVENTS))

    await cluster.until(is_reported)


async def list_placed(cluster: Cluster) -> set[str]:
    return {pod["metadata"]["labels"]["app"] for pod in await cluster.every(PODS) if pod["spec"].get("nodeName")}


async def grant(cluster: Cluster, *rules: dict):
    """Returns a client of a user with these rules in the namespace `default`."""
    await cluster.apply(ROLES, "ann", rules=list(rules))
    reference = {"apiGroup": ROLES.group, "kind": "Role", "name": "ann"}
    await cluster.apply(ROLE_BINDINGS, "ann", roleRef=reference, subjects=[{"kind": "User", "name": "ann"}])
    await asyncio.sleep(1)
    return cluster.acting_as(UserInfo("ann", ("system:authenticated",)))
