"""Helpers that several tests share. Subject: controller manager, workload controllers."""

from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
)
from tests.support.cluster.controller_manager.fixtures import select_controllers

CONTROLLERS = select_controllers("deployment", "replicaset", "nodelifecycle")


async def rolled_out(cluster, name="web"):
    d = await cluster.get(DEPLOYMENTS, name)
    status, wanted = d["status"], d["spec"]["replicas"]
    done = all(status.get(field, 0) == wanted for field in ("replicas", "updatedReplicas", "availableReplicas"))
    return d if done and status.get("observedGeneration") == d["metadata"]["generation"] else None
