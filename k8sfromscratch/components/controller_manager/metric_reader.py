"""Reads metrics for HorizontalPodAutoscalers from the three metrics APIs.

    Resource, ContainerResource    metrics.k8s.io            the usage of each pod     metrics-server
    Pods, Object                   custom.metrics.k8s.io     e.g. requests per second  an adapter, e.g. Prometheus'
    External                       external.metrics.k8s.io   e.g. the length of queues an adapter, e.g. KEDA's

The apiserver passes the requests to the server that an APIService names. `decisions.autoscaling.samples` reads the
answers.
"""

import asyncio
from collections.abc import Sequence
from urllib.parse import quote

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.selectors.labels import format_selector
from k8sfromscratch.api.shapes import API_GROUP
from k8sfromscratch.client import Client, TransportError
from k8sfromscratch.client.transport import Query
from k8sfromscratch.components.controller_manager.decisions.autoscaling.proposals import Answer
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import MetricUnavailable
from k8sfromscratch.components.controller_manager.discovery import find_by_kind

CUSTOM_VERSIONS = ("v1beta2", "v1beta1")
"""Both have the same fields, except for the name of the metric, which the controller does not need."""
PARALLEL_READS_MAX = 10
"""Each read needs a connection, and an autoscaler can have thousands of metrics."""


async def read_metrics(client: Client, metrics: Sequence[Object], namespace: str, pod_selector: str) -> list[Answer]:
    """Returns the answer for each entry of `spec.metrics`. One request reads the resources of all containers."""
    keys = [-1 if each.get("type") in ("Resource", "ContainerResource") else at for at, each in enumerate(metrics)]
    distinct = dict(zip(keys, metrics, strict=True))
    wanted, answers = list(distinct.values()), list[Answer]()
    for start in range(0, len(wanted), PARALLEL_READS_MAX):
        batch = wanted[start : start + PARALLEL_READS_MAX]
        answers += await asyncio.gather(*(read_metric(client, each, namespace, pod_selector) for each in batch))
    by_key = dict(zip(distinct, answers, strict=True))
    return [by_key[key] for key in keys]


async def read_metric(client: Client, metric: Object, namespace: str, pod_selector: str) -> Answer:
    """Returns the answer for one entry of `spec.metrics`. `pod_selector` selects the pods of the target."""
    try:
        match metric.get("type"):
            case "Resource" | "ContainerResource":
                path = f"/apis/metrics.k8s.io/v1beta1/namespaces/{namespace}/pods"
                return await _read(client, "resource", path, "pods", [("labelSelector", pod_selector)])
            case "Pods":
                query = [("labelSelector", pod_selector), *_select_metric(metric["pods"], "metricLabelSelector")]
                return await _read_custom(client, namespace, "pods/*", metric["pods"], query)
            case "Object":
                source = metric["object"]
                described = await _find_described(client, source["describedObject"])
                query = _select_metric(source, "metricLabelSelector")
                return await _read_custom(client, namespace, described, source, query)
            case "External":
                source = metric["external"]
                name = quote(source["metric"]["name"], safe="")
                path = f"/apis/external.metrics.k8s.io/v1beta1/namespaces/{namespace}/{name}"
                return await _read(client, "external", path, name, _select_metric(source, "labelSelector"))
    except MetricUnavailable as error:
        return error
    return MetricUnavailable(f"unknown metric source type {metric.get('type')!r}")


async def _read_custom(client: Client, namespace: str, described: str, source: Object, query: Query) -> Object:
    group = "custom.metrics.k8s.io"
    try:
        served = {each["version"] for each in (await client.get_document(f"/apis/{group}", API_GROUP))["versions"]}
    except NotFound:
        served = set()
    except (ApiError, TransportError) as error:
        raise MetricUnavailable(f"unable to fetch metrics from custom metrics API: {error}") from error
    version = next((each for each in CUSTOM_VERSIONS if each in served), None)
    if version is None:
        raise MetricUnavailable(
            f"unable to fetch metrics from custom metrics API: no custom metrics API ({group}) registered"
        )
    name = quote(source["metric"]["name"], safe="")
    path = f"/apis/{group}/{version}/namespaces/{namespace}/{described}/{name}"
    return await _read(client, "custom", path, described.partition("/")[0], query)


async def _read(client: Client, api: str, path: str, resource: str, query: Query) -> Object:
    try:
        return await client.get_document(path, query=query)
    except (ApiError, TransportError) as error:
        group = path.split("/")[2]
        text = f"unable to fetch metrics from {api} metrics API: {error} (get {resource}.{group})"
        raise MetricUnavailable(text) from error


async def _find_described(client: Client, reference: Object) -> str:
    """Returns the path of an object in the custom metrics API: `ingresses.networking.k8s.io/web`.

    The metrics of the namespace itself have the path `metrics`.
    """
    group, kind = reference.get("apiVersion", "").rpartition("/")[0], reference["kind"]
    if (group, kind) == ("", "Namespace"):
        return "metrics"
    try:
        resource = await find_by_kind(client, group, kind)
    except (ApiError, TransportError) as error:
        raise MetricUnavailable(f"unable to find the kind {kind}: {error}") from error
    if resource is None:
        raise MetricUnavailable(f'no matches for kind "{kind}" in group "{group}"')
    return f"{resource.group_resource}/{quote(reference['name'], safe='')}"


def _select_metric(source: Object, parameter: str) -> list[tuple[str, str]]:
    selector = source["metric"].get("selector")
    return [(parameter, format_selector(selector))] if selector else []
