"""Builders for nodes and pods in tests: `objects.pod("a", cpu="1", app="web", priority=5)`."""

from typing import Any

import pytest

from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod


class Objects:
    def node(
        self, name: str, cpu: str = "4", pods: str = "110", zone: str = "", labels: dict | None = None, **spec: Any
    ) -> dict:
        zones = {"topology.kubernetes.io/zone": zone} if zone else {}
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, **zones, **(labels or {})}}
        return {
            "metadata": metadata,
            "spec": spec,
            "status": {"allocatable": {"cpu": cpu, "memory": "64Gi", "pods": pods}},
        }

    def cluster(self, *nodes: dict) -> ClusterState:
        cluster = ClusterState()
        for each in nodes:
            cluster.set_node(each)
        return cluster

    def pod(self, name: str, cpu: str = "", *, app: str = "", memory: str = "", **spec: Any) -> PodInfo:
        requests = {resource: amount for resource, amount in (("cpu", cpu), ("memory", memory)) if amount}
        labels = {"app": app} if app else {}
        containers = [{"name": "c", "image": "app:v1", "resources": {"requests": requests}}]
        return read_pod(
            {
                "metadata": {"name": name, "namespace": "default", "uid": name, "labels": labels},
                "spec": {"containers": containers, **spec},
            }
        )

    def near(self, app: str, key: str = "topology.kubernetes.io/zone") -> dict:
        return {"podAffinity": self._required(app, key)}

    def apart(self, app: str, key: str = "kubernetes.io/hostname") -> dict:
        return {"podAntiAffinity": self._required(app, key)}

    def spread(self, app: str, when: str = "DoNotSchedule", key: str = "topology.kubernetes.io/zone") -> dict:
        return {
            "maxSkew": 1,
            "topologyKey": key,
            "whenUnsatisfiable": when,
            "labelSelector": {"matchLabels": {"app": app}},
        }

    def _required(self, app: str, key: str) -> dict:
        return {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}
            ]
        }


@pytest.fixture(scope="session")
def objects() -> Objects:
    return Objects()
