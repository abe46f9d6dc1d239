"""The API metrics.k8s.io, which `kubectl top` and autoscalers use. The apiserver answers it itself.

    APIService v1beta1.metrics.k8s.io
        service default/kubernetes      `MetricsApi` in this process
        another Service                 the metrics server that the user has installed, unless its pods are simulated

The usage comes from the kubelets (`node_usage`), or is computed for simulated nodes. A separate server needs 45 MB,
and its own cache of pods and connections to the kubelets. So only clusters with upstream's apiserver run `metrics_server`.
"""

from collections.abc import Awaitable, Callable

from k8sfromscratch.api.errors import MethodNotAllowed, NotFound, not_found
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.http.messages import Request, Response, json_response
from k8sfromscratch.components.apiserver.requests.info import RequestInfo, parse
from k8sfromscratch.core.telemetry.metrics import objects
from k8sfromscratch.core.telemetry.metrics.usage import ClusterUsage

ReadUsage = Callable[[], Awaitable[ClusterUsage]]


class MetricsApi:
    """Answers authorized requests below /apis/metrics.k8s.io."""

    def __init__(self, client: Client, read_usage: ReadUsage) -> None:
        """`client` needs the permission to list nodes and pods."""
        self._client, self._read_usage = client.for_metadata(), read_usage

    async def handle(self, request: Request) -> Response:
        """Answers a request. Raises ApiError."""
        info = parse(request)
        if request.method != "GET" or info.verb == "watch":
            raise MethodNotAllowed("metrics support only get and list")
        version, namespace, name = info.version, info.namespace, info.name
        match info.form.replace("RESOURCE", info.resource, 1), info.verb:
            case "", _ if info.path.startswith("/apis/"):
                return json_response(objects.build_resource_list(info.path.split("/")[3]))
            case "nodes", "list":
                return json_response(objects.build_list("NodeMetrics", await self._list_nodes(request, info), version))
            case "nodes/NAME", "get":
                node = await self._client.get(NODES, name)
                usage = (await self._read_usage()).nodes.get(name)
                if usage is None:
                    raise not_found("nodemetrics", name, objects.GROUP)
                return json_response(objects.build_node_metrics(node, usage, version))
            case "pods" | "namespaces/NAMESPACE/pods", "list":
                found = await self._list_pods(request, info)
                return json_response(objects.build_list("PodMetrics", found, version))
            case "namespaces/NAMESPACE/pods/NAME", "get":
                pod = await self._client.get(PODS, name, namespace)
                containers = (await self._read_usage()).pods.get((namespace, name))
                if not containers:
                    raise not_found("podmetrics", f"{namespace}/{name}", objects.GROUP)
                return json_response(objects.build_pod_metrics(pod, containers, version))
        raise NotFound("the server could not find the requested resource")

    async def _list_nodes(self, request: Request, info: RequestInfo) -> list[Object]:
        usages = (await self._read_usage()).nodes
        nodes = await self._client.list(
            NODES, label_selector=request.arg("labelSelector"), field_selector=info.field_selector
        )
        return [
            objects.build_node_metrics(node, usages[name], info.version)
            for node in nodes["items"]
            if (name := node["metadata"]["name"]) in usages
        ]

    async def _list_pods(self, request: Request, info: RequestInfo) -> list[Object]:
        usages = (await self._read_usage()).pods
        label_selector, field_selector = request.arg("labelSelector"), info.field_selector
        pods = await self._client.list(
            PODS, info.namespace or None, label_selector=label_selector, field_selector=field_selector
        )
        return [
            objects.build_pod_metrics(pod, containers, info.version)
            for pod in pods["items"]
            if (containers := usages.get((pod["metadata"]["namespace"], pod["metadata"]["name"])))
        ]
