"""A metrics server for autoscalers. It answers with the `usage` and `external` values of a scenario."""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import API_SERVICES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, json_response
from tests.support.oracle.world import Space

VERSION = "v1beta1"
GROUPS = {"metrics.k8s.io": ("pods", "PodMetrics"), "external.metrics.k8s.io": ("queue", "ExternalMetricValueList")}
"""The resource and the kind of each group."""


async def register(client: Client, service: Object) -> None:
    """Creates the APIServices that lead to `service`."""
    for group in GROUPS:
        spec = {"group": group, "version": VERSION, "service": service, "insecureSkipTLSVerify": True}
        spec |= {"groupPriorityMinimum": 100, "versionPriority": 100}
        head = {"apiVersion": API_SERVICES.api_version, "kind": API_SERVICES.kind}
        await client.create(API_SERVICES, {**head, "metadata": {"name": f"{VERSION}.{group}"}, "spec": spec})


def create_handler(spaces: Mapping[str, Space], clock: Clock) -> Handler:
    async def handle(request: Request) -> Response:
        now = format_time(clock.now())
        match request.path.strip("/").split("/"):
            case ["apis", group, _] if group in GROUPS:
                name, kind = GROUPS[group]
                resources = [{"name": name, "singularName": "", "namespaced": True, "kind": kind, "verbs": ["get"]}]
                head = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": f"{group}/{VERSION}"}
                return json_response({**head, "resources": resources})
            case ["apis", "metrics.k8s.io" as group, _, "namespaces", namespace, "pods"]:
                kind, items = "PodMetricsList", _list_usage(spaces[namespace], now)
            case ["apis", "external.metrics.k8s.io" as group, _, "namespaces", namespace, name]:
                values = spaces[namespace].external.get(name, ())
                kind = "ExternalMetricValueList"
                items = [{"metricName": name, "metricLabels": {}, "timestamp": now, "value": each} for each in values]
            case _:
                return Response(404)
        return json_response({"kind": kind, "apiVersion": f"{group}/{VERSION}", "metadata": {}, "items": items})

    return handle


def _list_usage(space: Space, now: str) -> list[Object]:
    return [
        {
            "metadata": {key: pod["metadata"][key] for key in ("name", "namespace", "labels")},
            "timestamp": now,
            "window": "15s",
            "containers": [{"name": name, "usage": usage} for name, usage in containers.items()],
        }
        for pod in space.objects["pod"].values()
        if (containers := space.usage(pod))
    ]
