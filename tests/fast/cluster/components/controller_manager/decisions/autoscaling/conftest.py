"""Builders for the objects that an autoscaler reads."""

from collections.abc import Mapping
from typing import Any

import pytest

from k8sfromscratch.api.registry import DEPLOYMENTS
from k8sfromscratch.components.controller_manager.decisions.autoscaling.horizontal import Target

CPU = {"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}


class Autoscaling:
    """Builds objects for a Deployment `web` whose pods request 100m of CPU. Times are relative to `make.now`."""

    def __init__(self, make: Any) -> None:
        self.make, self.now = make, make.now

    def autoscaler(self, *metrics: Mapping[str, Any], status: dict | None = None, **spec: Any) -> dict[str, Any]:
        reference = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        spec = {"minReplicas": 1, "maxReplicas": 10, "scaleTargetRef": reference, "metrics": list(metrics), **spec}
        return {
            "apiVersion": "autoscaling/v2",
            "kind": "HorizontalPodAutoscaler",
            "metadata": self.make.meta("web"),
            "spec": {key: value for key, value in spec.items() if value is not None},
            "status": status or {},
        }

    def target(self, replicas: int, *, running: int | None = None, selector: str = "app=web") -> Target:
        scale = {
            "kind": "Scale",
            "apiVersion": "autoscaling/v1",
            "metadata": {"name": "web", "namespace": "default", "uid": "u", "resourceVersion": "7"},
            "spec": {"replicas": replicas},
            "status": {"replicas": replicas if running is None else running, "selector": selector},
        }
        return Target(DEPLOYMENTS, scale)

    def pod(self, name: str, state: str = "ready", *, request: str | None = "100m", app: str = "web") -> dict[str, Any]:
        """`state` is ready, pending, failed, deleted, new (ready for 5 s), or broken (never ready)."""
        ages = {"new": (20, 5), "broken": (1000, 990), "starting": (20, 20)}
        age_s, unchanged_s = ages.get(state, (1000, 900))
        phase = {"pending": "Pending", "failed": "Failed"}.get(state, "Running")
        pod = self.make.pod(
            name, ready=state in ("ready", "new", "deleted"), phase=phase, ready_s=unchanged_s, labels={"app": app}
        )
        pod["status"]["startTime"] = self.make.at(-age_s)
        if state == "deleted":
            pod["metadata"]["deletionTimestamp"] = self.make.at(0)
        if request is not None:
            pod["spec"]["containers"][0]["resources"] = {"requests": {"cpu": request, "memory": "64Mi"}}
        return pod

    def pods(self, *states: str) -> list[dict[str, Any]]:
        return [self.pod(f"p{number}", state) for number, state in enumerate(states)]

    def usage(self, *cpu_m: int | None, memory: str = "32Mi") -> dict[str, Any]:
        """Returns a PodMetricsList for the pods `p0`, `p1`, … None omits a pod."""
        items = [
            {
                "metadata": {"name": f"p{number}"},
                "timestamp": self.make.at(0),
                "window": "15s",
                "containers": [{"name": "c", "usage": {"cpu": f"{each}m", "memory": memory}}],
            }
            for number, each in enumerate(cpu_m)
            if each is not None
        ]
        return {"kind": "PodMetricsList", "items": items}


@pytest.fixture
def autoscaling(make: Any) -> Autoscaling:
    return Autoscaling(make)


@pytest.fixture
def cpu() -> Mapping[str, Any]:
    """A metric whose target is half of the requests."""
    return CPU
