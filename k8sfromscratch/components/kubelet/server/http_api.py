"""HTTPS API of the kubelet for the apiserver (logs, exec, attach, port-forward) and for monitoring (metrics, stats).

`AccessControl` checks every request. Paths and parameters are upstream's. The apiserver's clients use the parameters
`stdin`, `stdout` and `stderr`, the kubelet's API `input`, `output` and `error`. Both forms work.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.errors import ApiError, BadRequest, InternalError, MethodNotAllowed, NotFound
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade, json_response
from k8sfromscratch.component_base.long_work import set_owner
from k8sfromscratch.component_base.telemetry import health
from k8sfromscratch.components.kubelet.log_files import open_log, read_log
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pods.pod_worker import PodWorker
from k8sfromscratch.components.kubelet.server.authentication import AccessControl
from k8sfromscratch.components.kubelet.server.node_logs import NodeLogs
from k8sfromscratch.components.kubelet.server.request_options import log_options, number, streams
from k8sfromscratch.components.kubelet.server.resource_metrics import render_probe_metrics
from k8sfromscratch.components.kubelet.server.stats import Stats
from k8sfromscratch.components.kubelet.server.streaming import tunnel
from k8sfromscratch.core.kubelet.lifecycle.container_status import waiting_reason
from k8sfromscratch.core.kubelet.logs import LogOptions, MalformedLog
from k8sfromscratch.core.kubelet.runtime_state import Container, ContainerState
from k8sfromscratch.core.telemetry.metrics.exposition import CONTENT_TYPE
from k8sfromscratch.node_interfaces.cri.interface import NotInRuntime, Runtime, RuntimeFailure

Route = Callable[[Request, list[str]], Awaitable[Response | Upgrade]]

RUN_TIMEOUT_S = 120.0
TEXT = "text/plain; charset=utf-8"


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
        self._routes: dict[str, tuple[tuple[str, ...], Route]] = {
            "healthz": (("GET", "HEAD"), self._healthz),
            "configz": (("GET",), self._configz),
            "pods": (("GET",), self._list_pods),
            "metrics": (("GET",), self._metrics),
            "stats": (("GET",), self._summary),
            "logs": (("GET",), self._serve_node_logs),
            "containerLogs": (("GET",), self._logs),
            "exec": (("GET", "POST"), self._exec),
            "attach": (("GET", "POST"), self._attach),
            "portForward": (("GET", "POST"), self._port_forward),
            "run": (("POST",), self._run),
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
        first, *rest = request.path.strip("/").split("/")
        await self._access.check(request)
        if first not in self._routes:
            raise NotFound("404 page not found")
        methods, route = self._routes[first]
        if request.method not in methods:
            raise MethodNotAllowed(f"{request.method} is not allowed on /{first}")
        return await route(request, rest)

    async def _healthz(self, request: Request, rest: list[str]) -> Response:
        return health.report(request, health.task_check(self._env))

    async def _configz(self, request: Request, rest: list[str]) -> Response:
        return json_response({"kubeletconfig": dict(self._configuration)})

    async def _list_pods(self, request: Request, rest: list[str]) -> Response:
        return json_response({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": self._pods.objects()})

    async def _metrics(self, request: Request, rest: list[str]) -> Response:
        match rest:
            case []:
                return health.metrics(self._registry)
            case ["resource"]:
                return Response(200, (await self._stats.resource_metrics()).encode(), CONTENT_TYPE)
            case ["cadvisor"]:
                return Response(200, (await self._stats.cadvisor_metrics()).encode(), CONTENT_TYPE)
            case ["probes"]:
                return Response(200, render_probe_metrics(self._pods.probe_results()).encode(), CONTENT_TYPE)
        raise NotFound("404 page not found")

    async def _summary(self, request: Request, rest: list[str]) -> Response:
        if rest != ["summary"]:
            raise NotFound("404 page not found")
        is_short = request.query.get("only_cpu_and_memory", [""])[-1] == "true"
        return json_response(await self._stats.summary(only_cpu_and_memory=is_short))

    # Logs

    async def _serve_node_logs(self, request: Request, rest: list[str]) -> Response:
        return await self._node_logs.answer(request, "/".join(rest))

    async def _logs(self, request: Request, rest: list[str]) -> Response:
        if len(rest) != 3:
            raise NotFound("404 page not found")
        namespace, name, container_name = rest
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

    async def _exec(self, request: Request, rest: list[str]) -> Upgrade:
        container = self._running_container(rest)
        command = request.query.get("command") or []
        if not command:
            raise BadRequest("you must specify at least one command for the container")
        return tunnel(request, await self._runtime.exec_url(container.id, command, **streams(request)))

    async def _attach(self, request: Request, rest: list[str]) -> Upgrade:
        container = self._running_container(rest)
        return tunnel(request, await self._runtime.attach_url(container.id, **streams(request)))

    async def _port_forward(self, request: Request, rest: list[str]) -> Upgrade:
        if len(rest) not in (2, 3):
            raise NotFound("404 page not found")
        sandbox = self._worker(rest[0], rest[1]).runtime.sandbox
        if sandbox is None or not sandbox.ready:
            raise BadRequest(f"pod {rest[0]}/{rest[1]} is not running")
        ports = [number("port", text) for value in request.query.get("port", []) for text in value.split(",")]
        return tunnel(request, await self._runtime.port_forward_url(sandbox.id, ports))

    async def _run(self, request: Request, rest: list[str]) -> Response:
        container = self._running_container(rest)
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

    def _running_container(self, rest: list[str]) -> Container:
        """Returns the container for the path NAMESPACE/POD[/UID]/CONTAINER. Raises NotFound if it does not run."""
        if len(rest) not in (3, 4):
            raise NotFound("404 page not found")
        namespace, pod, name = rest[0], rest[1], rest[-1]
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
