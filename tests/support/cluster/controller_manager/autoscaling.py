"""Helpers that several tests share. Subject: controller manager, autoscaling."""

from typing import Any

from k8sfromscratch.api.conditions import conditions_of
from k8sfromscratch.api.registry import (
    API_SERVICES,
    HORIZONTAL_POD_AUTOSCALERS,
)
from tests.support.cluster.controller_manager.fixtures import select_controllers

LOAD = "k8sfromscratch.io/simulated-load-cpu"
OPTIONS = select_controllers("horizontalpodautoscaling", "deployment", "replicaset", "nodelifecycle")
WEB = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}


async def serve_metrics(cluster: Any, group: str = "metrics.k8s.io", version: str = "v1beta1") -> None:
    """Registers a group that the apiserver answers itself."""
    spec = {
        "group": group,
        "version": version,
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
        "service": {"name": "kubernetes", "namespace": "default"},
    }
    await cluster.apply(API_SERVICES, f"{version}.{group}", spec)


def busy(make_workload: Any, **spec: Any) -> dict[str, Any]:
    container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": "100m"}}}
    return make_workload(pod_spec={"containers": [container]}, **spec)


async def reasons(cluster: Any, name: str = "web") -> dict[str, str]:
    autoscaler = await cluster.get(HORIZONTAL_POD_AUTOSCALERS, name)
    return {condition["type"]: condition["reason"] for condition in conditions_of(autoscaler)}
