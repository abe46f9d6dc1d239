"""The public Python API."""

import asyncio
import threading
from pathlib import Path

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.errors import Invalid, NotFound
from k8sfromscratch.embedded.python_api import BlockingCluster, ClusterEnded, NotInTime, UnknownResource
from tests.support.cluster.embedded.cluster import cluster

__all__ = ["cluster"]


DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""
DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boats.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Boat, plural: boats, singular: boat, shortNames: [bt]}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: example.com/v1
kind: Boat
metadata: {name: ada}
spec: {text: "a\\n---\\nb"}
"""


def test_a_deployment_from_a_file_becomes_available(cluster: BlockingCluster, tmp_path: Path) -> None:
    (tmp_path / "web.yaml").write_text(DEPLOYMENT)
    (stored,) = cluster.apply(tmp_path / "web.yaml")
    assert stored["metadata"]["namespace"] == "default"
    assert cluster.wait_for("deployment/web", "Available")["status"]["readyReplicas"] == 2
    assert len(cluster.list("pods", selector="app=web")) == 2
    cluster.delete("deploy/web")
    cluster.wait_for("deployment/web", "deleted")


def test_a_load_balancer_gets_an_address(cluster: BlockingCluster) -> None:
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
    cluster.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "balanced"}, "spec": spec})
    found = cluster.wait_for("service/balanced", lambda obj: bool(obj["status"]["loadBalancer"].get("ingress")))
    assert found["status"]["loadBalancer"]["ingress"][0]["ip"].startswith("198.51.100.")


def test_a_custom_object_can_follow_its_definition(cluster: BlockingCluster) -> None:
    _, boat = cluster.apply(DEFINITION)
    assert boat["spec"] == {"text": "a\n---\nb"}
    assert cluster.get("bt/ada") == boat == cluster.get("boats.example.com/ada")


def test_a_function_can_be_the_condition(cluster: BlockingCluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"a": "1"}})
    assert cluster.wait_for("cm/c", lambda obj: obj["data"]["a"] == "1")["kind"] == "ConfigMap"


def test_a_wait_that_fails_explains_the_object(cluster: BlockingCluster) -> None:
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "big"}}
    cluster.apply(
        {**pod, "spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "9k"}}}]}}
    )
    # The first attempt can fail for another reason, because a new node has the taint `not-ready`.
    cluster.wait_for("pod/big", lambda found: "Insufficient cpu" in str(found["status"]))
    while not any(event["involvedObject"]["name"] == "big" for event in cluster.list("events")):
        threading.Event().wait(0.02)
    with pytest.raises(NotInTime, match="Insufficient cpu") as caught:
        cluster.wait_for("pod/big", "Ready", timeout_s=0.1)
    assert isinstance(caught.value, TimeoutError) and "FailedScheduling" in str(caught.value)
    report = str(caught.getrepr())
    assert "operations.py" not in report and "threaded.py" not in report and "CancelledError" not in report
    with pytest.raises(NotInTime, match=r"^configmap/none does not exist after"):
        cluster.wait_for("configmap/none", timeout_s=0.1)


def test_the_description_has_each_object_once(cluster: BlockingCluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "described"}})
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "plain"}}, namespace="described")
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "maxReplicas": 2}
    kind = {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler"}
    cluster.apply({**kind, "metadata": {"name": "two-versions"}, "spec": spec}, namespace="described")
    lines = cluster.describe("described").splitlines()
    assert (lines.count("ConfigMap plain"), lines.count("HorizontalPodAutoscaler two-versions")) == (1, 1)


@pytest.mark.parametrize(
    ("use", "error", "text"),
    [
        (lambda c: c.get("pod/none"), NotFound, "none"),
        (lambda c: c.get("ships/ada"), UnknownResource, "ships"),
        (lambda c: c.get("pods"), ValueError, "RESOURCE/NAME"),
        (lambda c: c.apply("missing.yaml"), FileNotFoundError, "missing.yaml"),
        (lambda c: c.apply("a: 1"), ValueError, "apiVersion and kind"),
        (lambda c: c.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}}), Invalid, "containers"),
        (lambda c: c.apply({"apiVersion": "v1", "kind": "Pod"}), ValueError, "metadata.name"),
    ],
)
def test_errors_name_their_cause(cluster: BlockingCluster, use, error: type[Exception], text: str) -> None:
    with pytest.raises(error, match=text):
        use(cluster)


def test_an_error_in_an_async_block_arrives_unchanged() -> None:
    async def run() -> None:
        async with Cluster(nodes=0) as cluster:
            await cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "n"}})
            raise KeyError("mine")

    with pytest.raises(KeyError, match="mine"):
        asyncio.run(run())


def test_data_is_kept_in_a_data_directory(tmp_path: Path) -> None:
    made = Cluster(nodes=0, data_dir=tmp_path)
    with made as cluster:
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kept"}})
    with made as cluster:
        assert cluster.get("configmap/kept")["metadata"]["name"] == "kept"
    assert not cluster.kubeconfig.with_name("other").exists()
    with pytest.raises(ClusterEnded):
        cluster.get("configmap/kept")


def test_a_port_in_use_is_an_os_error(cluster: BlockingCluster) -> None:
    port = int(cluster.server.rpartition(":")[2])
    with pytest.raises(OSError, match="in use"), Cluster(port=port, nodes=0):
        pass


def test_a_cluster_cannot_be_entered_twice() -> None:
    made = Cluster(nodes=0)
    with made, pytest.raises(RuntimeError, match="already running"), made:
        pass
