"""HTTPS API of the kubelet for the apiserver (logs, exec, attach, port-forward) and for monitoring (metrics, stats).

One table contains the handler of each path, and the right that `AccessControl` requires for it.

Paths and parameters are upstream's. The apiserver's clients use the parameters
`stdin`, `stdout` and `stderr`, the kubelet's API `input`, `output` and `error`. Both forms work.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import ApiError, BadRequest, InternalError, MethodNotAllowed, NotFound
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade, json_response
from k8sfromscratch.component_base.http.routing import find_route
from k8sfromscratch.component_base.long_work import set_owner
from k8sfromscratch.component_base.telemetry import health
from k8sfromscratch.components.kubelet.decisions.logs import LogOptions, MalformedLog
from k8sfromscratch.components.kubelet.log_files import open_log, read_log
from k8sfromscratch.components.kubelet.pods.decisions.container_status import waiting_reason
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pods.pod_worker import PodWorker
from k8sfromscratch.components.kubelet.server.authentication import AccessControl
from k8sfromscratch.components.kubelet.server.node_logs import NodeLogs
from k8sfromscratch.components.kubelet.server.request_options import log_options, number, streams
from k8sfromscratch.components.kubelet.server.resource_metrics import render_probe_metrics
from k8sfromscratch.components.kubelet.server.running_pods import list_running_pods
from k8sfromscratch.components.kubelet.server.stats import Stats
from k8sfromscratch.components.kubelet.server.streaming import tunnel
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState
from k8sfromscratch.core.telemetry.metrics.exposition import CONTENT_TYPE
from k8sfromscratch.node_interfaces.cri.interface import NotInRuntime, Runtime, RuntimeFailure

Names = Mapping[str, str]
"""The variable segments of a path."""

RUN_TIMEOUT_S = 120.0
TEXT = "text/plain; charset=utf-8"


_POD_LIST: dict[str, Any] = {"kind": "PodList", "apiVersion": "v1", "metadata": {}}
_GET, _STREAM, _PROXY = ("GET",), ("GET", "POST"), ("proxy",)


class Route(NamedTuple):
    methods: tuple[str, ...]
    subresources: tuple[str, ...]
    """A permission for one of these subresources of `nodes` is sufficient."""
    answer: Callable[[Request, Names], Awaitable[Response | Upgrade]]


class KubeletApi:
    """Routes requests to the pods, the runtime and the statistics."""

    def __init__(
        self,
        pods: Pods,
        runtime: Runtime,
        stats: Stats,
        gate: AccessControl,
        env: Env,
        registry: CollectorRegistry,
        configuration: Mapping[str, Any],
        node_logs: NodeLogs,
    ) -> None:
        self._pods = pods
        self._runtime = runtime
        self._stats = stats
        self._access = gate
        self._env = env
        self._registry = registry
        self._configuration = configuration
        self._node_logs = node_logs
        self._routes = {
            "/healthz/{check...}": Route(("GET", "HEAD"), ("healthz", "proxy"), self._healthz),
            "/configz": Route(_GET, ("configz", "proxy"), self._configz),
            "/pods": Route(_GET, ("pods", "proxy"), self._list_pods),
            "/runningpods": Route(_GET, ("pods", "proxy"), self._list_running_pods),
            "/metrics/{source...}": Route(_GET, ("metrics",), self._metrics),
            "/stats/summary": Route(_GET, ("stats",), self._summary),
            "/logs/{path...}": Route(_GET, ("log",), self._serve_node_logs),
            "/containerLogs/{namespace}/{pod}/{container}": Route(_GET, _PROXY, self._logs),
        }
        for pod in ("{namespace}/{pod}", "{namespace}/{pod}/{uid}"):
            self._routes |= {
                f"/exec/{pod}/{{container}}": Route(_STREAM, _PROXY, self._exec),
                f"/attach/{pod}/{{container}}": Route(_STREAM, _PROXY, self._attach),
                f"/portForward/{pod}": Route(_STREAM, _PROXY, self._port_forward),
                f"/run/{pod}/{{container}}": Route(("POST",), _PROXY, self._run),
            }

    async def handle(self, request: Request) -> Response | Upgrade:
        """Handles a request. Sends errors as plain text, like upstream's kubelet."""
        try:
            return await self._handle(request)
        except ApiError as error:
            return Response(error.http_code, f"{error.message}\n".encode(), TEXT)
        except NotInRuntime as error:
            return Response(404, f"{error}\n".encode(), TEXT)
        except RuntimeFailure as error:
            return Response(500, f"{error}\n".encode(), TEXT)

    async def _handle(self, request: Request) -> Response | Upgrade:
        route, names = find_route(self._routes, request.path)
        await self._access.check(request, _PROXY if route is None else route.subresources)
        if route is None:
            raise NotFound("404 page not found")
        if request.method not in route.methods:
            raise MethodNotAllowed(f"{request.method} is not allowed on {request.path}")
        return await route.answer(request, names)

    async def _healthz(self, request: Request, names: Names) -> Response:
        return health.report(request, health.task_check(self._env))

    async def _configz(self, request: Request, names: Names) -> Response:
        return json_response({"kubeletconfig": dict(self._configuration)})

    async def _list_pods(self, request: Request, names: Names) -> Response:
        return json_response(_POD_LIST | {"items": self._pods.objects()})

    async def _list_running_pods(self, request: Request, names: Names) -> Response:
        pods = list_running_pods(await self._runtime.list_sandboxes(), await self._runtime.list_containers())
        return json_response(_POD_LIST | {"items": pods})

    async def _metrics(self, request: Request, names: Names) -> Response:
        match names["source"]:
            case "":
                return health.metrics(self._registry)
            case "resource":
                return Response(200, (await self._stats.resource_metrics()).encode(), CONTENT_TYPE)
            case "cadvisor":
                return Response(200, (await self._stats.cadvisor_metrics()).encode(), CONTENT_TYPE)
            case "probes":
                return Response(200, render_probe_metrics(self._pods.probe_results()).encode(), CONTENT_TYPE)
        raise NotFound("404 page not found")

    async def _summary(self, request: Request, names: Names) -> Response:
        is_short = request.arg("only_cpu_and_memory") == "true"
        return json_response(await self._stats.summary(only_cpu_and_memory=is_short))

    # Logs

    async def _serve_node_logs(self, request: Request, names: Names) -> Response:
        return await self._node_logs.answer(request, names["path"])

    async def _logs(self, request: Request, names: Names) -> Response:
        namespace, name, container_name = names["namespace"], names["pod"], names["container"]
        worker = self._worker(namespace, name)
        container = await self._logged_container(worker, container_name, request.arg("previous") in ("true", "1"))
        options = log_options(request, self._env)
        set_owner(namespace)
        path = Path(container.log_path)
        try:
            open_log(path).close()
        except OSError as error:
            raise NotFound(f"container {container_name!r} of pod {name!r} has no log file: {error.strerror}") from error

        def running() -> bool:
            latest = next((c for c in worker.runtime.containers if c.id == container.id), None)
            return not worker.finished and latest is not None and latest.state is ContainerState.RUNNING

        return Response(200, _chunks(path, options, running), TEXT)

    async def _logged_container(self, worker: PodWorker, name: str, previous: bool) -> Container:
        history = worker.runtime.history(name)
        position = 1 if previous else 0
        if len(history) <= position:
            pod = worker.pod["metadata"]["name"]
            raise BadRequest(
                f'previous terminated container "{name}" in pod "{pod}" not found'
                if previous
                else f'container "{name}" in pod "{pod}" is waiting to start: {waiting_reason(worker.pod, name)}'
            )
        found = history[position]
        return found if found.log_path else await self._runtime.container(found.id)

    # Streams

    async def _exec(self, request: Request, names: Names) -> Upgrade:
        container = self._running_container(names)
        command = request.query.get("command") or []
        if not command:
            raise BadRequest("you must specify at least one command for the container")
        return tunnel(request, await self._runtime.exec_url(container.id, command, **streams(request)))

    async def _attach(self, request: Request, names: Names) -> Upgrade:
        container = self._running_container(names)
        return tunnel(request, await self._runtime.attach_url(container.id, **streams(request)))

    async def _port_forward(self, request: Request, names: Names) -> Upgrade:
        sandbox = self._worker(names["namespace"], names["pod"]).runtime.sandbox
        if sandbox is None or not sandbox.ready:
            raise BadRequest(f"pod {names['namespace']}/{names['pod']} is not running")
        ports = [number("port", text) for value in request.query.get("port", []) for text in value.split(",")]
        return tunnel(request, await self._runtime.port_forward_url(sandbox.id, ports))

    async def _run(self, request: Request, names: Names) -> Response:
        container = self._running_container(names)
        command = request.arg("cmd").split()
        if not command:
            raise BadRequest("cmd is required")
        result = await self._runtime.exec_sync(container.id, command, RUN_TIMEOUT_S)
        output = result.stdout + result.stderr
        if result.exit_code != 0:
            raise InternalError(f"command {command} exited with {result.exit_code}: {output.decode(errors='replace')}")
        return Response(200, output, TEXT)

    def _worker(self, namespace: str, name: str) -> PodWorker:
        worker = self._pods.find(namespace, name)
        if worker is None:
            raise NotFound(f'pod "{namespace}/{name}" does not exist on this node')
        return worker

    def _running_container(self, names: Names) -> Container:
        """Returns the container that a path names. Raises NotFound if it does not run."""
        namespace, pod, name = names["namespace"], names["pod"], names["container"]
        container = self._worker(namespace, pod).runtime.latest(name)
        if container is None or container.state is not ContainerState.RUNNING:
            raise NotFound(f'container "{name}" of pod "{namespace}/{pod}" is not running')
        return container


async def _chunks(path: Path, options: LogOptions, running: Callable[[], bool]) -> AsyncIterator[bytes]:
    try:
        async for chunk in read_log(path, options, running):
            yield chunk
    except MalformedLog as error:
        yield f"failed to get parse function: {error}\n".encode()
    except OSError as error:
        yield f"failed to read the log: {error.strerror}\n".encode()
