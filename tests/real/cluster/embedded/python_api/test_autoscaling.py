"""HorizontalPodAutoscalers in a test cluster, with simulated load."""

from collections.abc import Iterator

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.embedded.python_api import BlockingCluster

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: {k8sfromscratch.io/simulated-load-cpu: LOAD}}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: nginx, resources: {requests: {cpu: 200m}}}]
"""
AUTOSCALER = """
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 8
  metrics:
  - type: Resource
    resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=2) as running:
        yield running


@pytest.fixture
def namespace(cluster: BlockingCluster) -> Iterator[str]:
    (made,) = cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"generateName": "load-"}})
    yield made["metadata"]["name"]
    cluster.delete(f"namespace/{made['metadata']['name']}")


def test_a_deployment_follows_its_load(cluster: BlockingCluster, namespace: str) -> None:
    """500m are 5 pods that each use half of their 200m."""

    def replicas() -> int:
        return int(cluster.get("deployment/web", namespace=namespace)["status"].get("readyReplicas", 0))

    def set_load(cpu: str) -> None:
        cluster.apply(DEPLOYMENT.replace("LOAD", cpu), namespace=namespace)

    set_load("100m")
    cluster.apply(AUTOSCALER, namespace=namespace)
    cluster.advance(minutes=10)
    assert replicas() == 1

    set_load("500m")
    cluster.advance(minutes=1)
    assert replicas() == 5
    autoscaler = cluster.get("horizontalpodautoscaler/web", namespace=namespace)
    assert (autoscaler["status"]["currentReplicas"], autoscaler["status"]["desiredReplicas"]) == (5, 5)
    active = condition_of(autoscaler, "ScalingActive")
    assert active is not None and active["reason"] == "ValidMetricFound"

    set_load("100m")
    cluster.advance(minutes=4)
    assert replicas() == 5
    cluster.advance(minutes=3)
    assert replicas() == 1
    events = cluster.list("events", namespace=namespace)
    sizes = [event["message"].partition(";")[0] for event in events if event["reason"] == "SuccessfulRescale"]
    assert "New size: 5" in sizes and "New size: 1" in sizes
