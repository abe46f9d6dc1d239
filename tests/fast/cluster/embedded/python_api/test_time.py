"""`advance`: what becomes due in the cluster happens, and everything else continues undisturbed."""

import json
import ssl
import urllib.error
import urllib.request
from datetime import timedelta
from typing import Any

import pytest

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.cluster.embedded.time import TOKEN, cluster, namespace
from tests.support.effort import choose

__all__ = ["cluster", "namespace"]


DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 4
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: nginx}]}
"""


def read(cluster: BlockingCluster, path: str, *, token: str = TOKEN, body: Any = None) -> Any:
    """Opens the path as an HTTPS client does."""
    context = ssl.create_default_context(cafile=str(cluster.kubeconfig.parent / "pki" / "ca.crt"))
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    return urllib.request.urlopen(
        urllib.request.Request(cluster.server + path, data, headers), context=context, timeout=30
    )


def test_a_token_expires(cluster: BlockingCluster, namespace: str) -> None:
    cluster.wait_for("serviceaccount/default", namespace=namespace)
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/default/token"
    with read(cluster, path, body={"spec": {"expirationSeconds": 3600}}) as reply:
        token = json.load(reply)["status"]["token"]
    read(cluster, "/version", token=token).close()
    cluster.advance(minutes=61)
    with pytest.raises(urllib.error.HTTPError) as caught:
        read(cluster, "/api", token=token)
    caught.value.close()
    assert caught.value.code == 401


def test_an_open_watch_continues(cluster: BlockingCluster, namespace: str) -> None:
    with read(cluster, f"/api/v1/namespaces/{namespace}/configmaps?watch=1&fieldSelector=metadata.name%3Dc") as events:
        cluster.advance(days=2)
        cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}}, namespace=namespace)
        assert json.loads(events.readline())["type"] == "ADDED"


def test_a_lost_node_is_replaced_and_healthy_ones_stay_ready(cluster: BlockingCluster, namespace: str) -> None:
    def nodes_of_pods() -> set[str]:
        return {pod["spec"]["nodeName"] for pod in cluster.list("pods", namespace=namespace, selector="app=web")}

    cluster.apply(DEPLOYMENT, namespace=namespace)
    cluster.wait_for("deployment/web", "Available", namespace=namespace)
    assert "node-2" in nodes_of_pods()
    cluster.disconnect_node("node-2")
    lost_at = cluster.advance(seconds=0)
    cluster.advance(seconds=40)
    assert condition_of(cluster.get("node/node-2"), "Ready")["status"] == "True"
    cluster.advance(hours=1)
    ready = condition_of(cluster.get("node/node-2"), "Ready")
    assert ready["status"] == "Unknown"
    assert timedelta(seconds=40) < parse_time(ready["lastTransitionTime"]) - lost_at < timedelta(seconds=65)
    web = cluster.get("deployment/web", namespace=namespace)
    assert web["status"]["readyReplicas"] == 4
    terminating = [pod for pod in cluster.list("pods", namespace=namespace) if pod["spec"]["nodeName"] == "node-2"]
    assert terminating
    for pod in terminating:
        waited = parse_time(pod["metadata"]["deletionTimestamp"]) - lost_at
        assert timedelta(minutes=5, seconds=40) < waited < timedelta(minutes=7)
    for name in ("node/node-1", "node/node-3"):
        assert condition_of(cluster.get(name), "Ready")["status"] == "True"

    cluster.reconnect_node("node-2")
    cluster.wait_for("node/node-2", "Ready")
    cluster.advance(minutes=1)
    assert "node-2" not in nodes_of_pods()


def test_healthy_nodes_stay_ready_in_a_long_time(cluster: BlockingCluster) -> None:
    before = [condition_of(node, "Ready") for node in cluster.list("nodes", namespace=None)]
    for _ in range(choose(4, search=20)):
        cluster.advance(hours=5)
    assert [condition_of(node, "Ready") for node in cluster.list("nodes", namespace=None)] == before


def test_the_clock_cannot_go_back(cluster: BlockingCluster) -> None:
    with pytest.raises(ValueError, match="go back"):
        cluster.advance(hours=-1)
