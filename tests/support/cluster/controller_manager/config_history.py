"""Helpers that several tests share. Subject: controller manager, config history."""

import asyncio
import base64

import pytest

from k8sfromscratch.api.registry import (
    CONFIG_MAPS,
    CONTROLLER_REVISIONS,
    DAEMON_SETS,
    DEPLOYMENTS,
    REPLICA_SETS,
    STATEFUL_SETS,
)
from k8sfromscratch.components.controller_manager.decisions.workloads import config_history
from k8sfromscratch.core.deployments.deployment_revisions import normalize_template
from k8sfromscratch.core.pods.config_copies import CONFIG_HISTORY, COPY_FOR
from k8sfromscratch.core.pods.references import list_config_references
from tests.support.cluster.controller_manager.fixtures import Cluster, select_controllers, workload

CONTROLLERS = select_controllers(
    "config-history-controller", "deployment", "replicaset", "statefulset", "daemonset", "nodelifecycle"
)
ENABLED = {"annotations": {CONFIG_HISTORY: "true"}}
SETTLED_S = 10
"""Virtual time after which every rollout of these tests has ended."""
KINDS = [DEPLOYMENTS, STATEFUL_SETS, DAEMON_SETS]
ALL_KINDS = pytest.mark.parametrize("resource", KINDS, ids=lambda resource: resource.kind)


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def reading(*sources: dict, **spec: object) -> dict:
    """Returns the spec of a workload that reads the ConfigMap `web`, or these sources of `envFrom`."""
    result = workload(**spec)
    container = result["template"]["spec"]["containers"][0]
    container |= {"envFrom": list(sources) or [{"configMapRef": {"name": "web"}}], "ports": [{"containerPort": 80}]}
    return result


async def start(cluster: Cluster, resource=DEPLOYMENTS, spec: dict | None = None) -> None:
    await cluster.apply(CONFIG_MAPS, "web", data={"color": "red"})
    await cluster.apply(resource, "web", spec or reading(), metadata=ENABLED)
    await asyncio.sleep(SETTLED_S)


async def change(cluster: Cluster, resource, patch: dict, name: str = "web") -> None:
    await cluster.client.patch(resource, name, patch, "default")
    await asyncio.sleep(SETTLED_S)


async def read_values(cluster: Cluster) -> set[str]:
    """Returns all values that the ready pods would read at a restart."""
    values = set()
    for pod in await cluster.ready_pods():
        for resource, reference, field in list_config_references(pod["spec"]):
            if reference[field] != "kube-root-ca.crt":
                values |= set((await cluster.get(resource, reference[field]) or {}).get("data", {}).values())
    return values


async def list_revisions(cluster: Cluster, resource=DEPLOYMENTS) -> list[dict]:
    listed = REPLICA_SETS if resource == DEPLOYMENTS else CONTROLLER_REVISIONS
    return sorted(
        ({**each, "kind": listed.kind} for each in await cluster.every(listed)), key=config_history.read_number
    )


async def undo(cluster: Cluster, resource=DEPLOYMENTS) -> None:
    template = config_history.read_template((await list_revisions(cluster, resource))[-2])
    patch = {"spec": {"template": {**normalize_template(template), "$patch": "replace"}}}
    await cluster.client.patch(resource, "web", patch, "default", patch_type="strategic")
    await asyncio.sleep(SETTLED_S)


async def list_copies(cluster: Cluster) -> list[str]:
    return sorted(copy["data"]["color"] for copy in await cluster.every(CONFIG_MAPS, labels=COPY_FOR))
