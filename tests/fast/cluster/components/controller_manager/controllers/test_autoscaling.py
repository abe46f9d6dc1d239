"""The HorizontalPodAutoscaler controller with the real apiserver, its default role, and simulated pods and metrics."""

import asyncio
from typing import Any

import orjson

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.registry import (
    CUSTOM_RESOURCE_DEFINITIONS,
    DEPLOYMENTS,
    HORIZONTAL_POD_AUTOSCALERS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.controller_manager.metric_reader import read_metrics
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.cluster.controller_manager.autoscaling import LOAD, OPTIONS, WEB, busy, reasons, serve_metrics

FARMS = Resource("example.com", "v1", "Farm", "farms")


def test_a_custom_resource_is_scaled(play: Any, make_workload: Any) -> None:
    """The custom resource `farms/web` has a selector for the pods of a Deployment."""
    count = {"type": "object", "properties": {"count": {"type": "integer"}, "selector": {"type": "string"}}}
    paths = {
        "specReplicasPath": ".spec.count",
        "statusReplicasPath": ".status.count",
        "labelSelectorPath": ".status.selector",
    }
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": count, "status": count}}},
        "subresources": {"status": {}, "scale": paths},
    }
    names = {"kind": "Farm", "plural": "farms", "singular": "farm"}
    definition = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}

    async def story(cluster: Any) -> None:
        await serve_metrics(cluster)
        await cluster.apply(CUSTOM_RESOURCE_DEFINITIONS, "farms.example.com", definition, None)
        farm = await cluster.until(lambda: create_farm(cluster))
        farm["status"] = {"count": 2, "selector": "app=web"}
        await cluster.client.update(FARMS, farm, subresource="status")
        await cluster.apply(DEPLOYMENTS, "web", busy(make_workload, replicas=2), metadata={"annotations": {LOAD: "1"}})
        target = {"apiVersion": "example.com/v1", "kind": "Farm", "name": "web"}
        await cluster.apply(HORIZONTAL_POD_AUTOSCALERS, "web", {"maxReplicas": 5, "scaleTargetRef": target})
        await cluster.until(lambda: has_count(cluster, 4))
        await cluster.until(lambda: has_count(cluster, 5))
        assert (await reasons(cluster))["ScalingLimited"] == "TooManyReplicas"

    async def create_farm(cluster: Any) -> Any:
        try:
            return await cluster.apply(FARMS, "web", {"count": 2})
        except NotFound:
            return None  # the definition is not established yet

    async def has_count(cluster: Any, count: int) -> bool:
        return (await cluster.get(FARMS, "web"))["spec"]["count"] == count

    play(story, options=OPTIONS)


def test_one_request_reads_all_metrics_of_resources() -> None:
    paths: list[str] = []

    async def answer(request: Request) -> Response:
        paths.append(request.path)
        return Response(200, b'{"items": []}')

    metrics = [{"type": "Resource"}, {"type": "Other"}, {"type": "ContainerResource"}]
    first, other, last = asyncio.run(read_metrics(Client(DirectTransport(answer, LOOPBACK)), metrics, "a", ""))
    assert len(paths) == 1 and first == last == {"items": []} and isinstance(other, Exception)


def test_custom_and_external_metrics_start_and_stop_a_workload(play: Any, make_workload: Any) -> None:
    """A queue of 30 messages needs 3 pods, and an empty one none. Each pod has 1 connection, and should have 1."""
    queue, asked = ["30"], set()

    async def answer(request: Request) -> Response:
        if "/namespaces/" not in request.path:
            group_version = request.path.removeprefix("/apis/").strip("/")
            document = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": []}
            return Response(200, orjson.dumps(document))
        query = "&".join(f"{name}={value}" for name, (value,) in sorted(request.query.items()))
        asked.add(f"{request.path.removeprefix('/apis/')}?{query}")
        value = queue[0] if request.path.endswith("/length") else "1"
        pods = [{"describedObject": {"name": name}} for name in names] if "/pods/" in request.path else [{}]
        items = [{"timestamp": "2026-01-01T00:00:00Z", "value": value, **item} for item in pods]
        return Response(200, orjson.dumps({"kind": "MetricValueList", "items": items}))

    names: list[str] = []
    metrics = [
        {
            "type": "External",
            "external": {
                "metric": {"name": "length", "selector": {"matchLabels": {"queue": "a"}}},
                "target": {"type": "AverageValue", "averageValue": "10"},
            },
        },
        {
            "type": "Pods",
            "pods": {"metric": {"name": "connections"}, "target": {"type": "AverageValue", "averageValue": "1"}},
        },
        {
            "type": "Object",
            "object": {
                "metric": {"name": "errors"},
                "describedObject": {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "web"},
                "target": {"type": "AverageValue", "averageValue": "1"},
            },
        },
    ]

    async def story(cluster: Any) -> None:
        await serve_metrics(cluster, "external.metrics.k8s.io")
        await serve_metrics(cluster, "custom.metrics.k8s.io", "v1beta2")
        await cluster.apply(DEPLOYMENTS, "web", make_workload(1))
        spec = {"minReplicas": 0, "maxReplicas": 5, "scaleTargetRef": WEB, "metrics": metrics}
        await cluster.apply(HORIZONTAL_POD_AUTOSCALERS, "web", spec)
        await cluster.until(lambda: has_size(cluster, 3))
        only_queue = {"spec": {"metrics": metrics[:1]}}
        await cluster.client.patch(HORIZONTAL_POD_AUTOSCALERS, "web", only_queue, "default")
        queue[0] = "0"
        await cluster.until(lambda: has_size(cluster, 0), timeout_s=400)
        assert (await reasons(cluster))["ScaledToZero"] == "ScaledToZero"
        await asyncio.sleep(60)
        queue[0] = "11"
        await cluster.until(lambda: has_size(cluster, 2))

    async def has_size(cluster: Any, size: int) -> bool:
        names[:] = [pod["metadata"]["name"] for pod in await cluster.ready_pods()]
        return len(names) == size

    groups = ("v1beta1.external.metrics.k8s.io", "v1beta2.custom.metrics.k8s.io")
    play(story, options=OPTIONS, extensions=dict.fromkeys(groups, answer))
    default = "namespaces/default"
    assert asked == {
        f"external.metrics.k8s.io/v1beta1/{default}/length?labelSelector=queue=a",
        f"custom.metrics.k8s.io/v1beta2/{default}/pods/*/connections?labelSelector=app=web",
        f"custom.metrics.k8s.io/v1beta2/{default}/ingresses.networking.k8s.io/web/errors?",
    }
