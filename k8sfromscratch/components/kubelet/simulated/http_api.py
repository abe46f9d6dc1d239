"""The kubelet's HTTPS API for all simulated nodes: logs and exec with the answers that annotations set.

    apiserver ──TLS──► SimulatedKubelet ──► the pod's object ──► simulated.decisions.behavior

One server answers for all nodes. It has no state, because the pod's status says when its containers have run. Only the
apiserver has access. Simulated pods open no ports, so port-forward fails.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Container
from contextlib import aclosing

from k8sfromscratch.api.errors import ApiError, BadRequest, Forbidden, MethodNotAllowed, NotFound, ServiceUnavailable
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.client import Client
from k8sfromscratch.client.observe import observe
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Connection, Request, Response, Upgrade
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.components.kubelet.decisions.logs import LogFilter, tail_offset
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status, waiting_reason
from k8sfromscratch.components.kubelet.server.request_options import log_options, streams
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import (
    PREFIX,
    Behavior,
    ExecAnswer,
    InvalidBehavior,
    behavior_of,
)
from k8sfromscratch.components.kubelet.simulated.decisions.logs import read_run
from k8sfromscratch.core.protocols.streams.command_server import CommandServer
from k8sfromscratch.core.protocols.streams.remotecommand import ERROR, SPDY_PROTOCOL, STDERR, STDOUT, RequestedStreams
from k8sfromscratch.core.protocols.streams.spdy import SpdyError

log = logging.getLogger(__name__)

Output = tuple[int, bytes]
"""A channel and its data.  On the channel ERROR, the data is the exit code."""

TEXT = "text/plain; charset=utf-8"
CHUNK_BYTES = 64 * 1024
COMMAND_NOT_FOUND = 127
"""Exit code of shells for an unknown command."""

_SWITCHING = (
    "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1\r\n"
    f"X-Stream-Protocol-Version: {SPDY_PROTOCOL}\r\n\r\n"
).encode()


class SimulatedKubelet:
    """Handles requests to the kubelets of all simulated nodes.

    `apiserver_certificate` is the only client certificate (DER) that it accepts.
    """

    def __init__(
        self, client: Client, env: Env, apiserver_certificate: bytes, disconnected: Container[str] = ()
    ) -> None:
        self._client, self._env, self._apiserver_certificate = client, env, apiserver_certificate
        self._disconnected = disconnected

    async def handle(self, request: Request) -> Response | Upgrade:
        try:
            if request.peer_certificate != self._apiserver_certificate:
                raise Forbidden("only the apiserver has access to simulated kubelets")
            return await self._handle(request)
        except ApiError as error:
            return Response(error.http_code, f"{error.message}\n".encode(), TEXT)

    async def _handle(self, request: Request) -> Response | Upgrade:
        first, *rest = request.path.strip("/").split("/")
        if first == "containerLogs" and len(rest) == 3:
            if request.method != "GET":
                raise MethodNotAllowed(f"{request.method} is not allowed on /{first}")
            return await self._logs(request, *rest)
        if first in ("exec", "attach") and len(rest) == 3:
            return await self._command(request, first, *rest)
        if first == "portForward":
            raise BadRequest("simulated pods accept no connections")
        raise NotFound("404 page not found: simulated nodes serve only logs, exec and attach")

    async def _logs(self, request: Request, namespace: str, name: str, container: str) -> Response:
        pod = await self._get_pod(name, namespace)
        options = log_options(request, self._env)
        is_previous = request.arg("previous") in ("true", "1")
        log = read_run(pod, container, _behavior(pod, container), is_previous=is_previous)
        if log is None and is_previous:
            raise BadRequest(f'previous terminated container "{container}" in pod "{name}" not found')
        if log is None:
            reason = waiting_reason(pod, container)
            raise BadRequest(f'container "{container}" in pod "{name}" is waiting to start: {reason}')
        printed = LogFilter.of(options)
        start = 0 if options.tail_lines is None else tail_offset(log, options.tail_lines)
        if not options.follow or is_previous:
            return Response(200, printed.feed(log[start:]), TEXT)
        return Response(200, self._follow(pod, container, printed, log[:start].count(b"\n")), TEXT)

    async def _get_pod(self, name: str, namespace: str) -> Object:
        pod = await self._client.get(PODS, name, namespace)
        node = pod["spec"].get("nodeName", "")
        if node in self._disconnected:
            raise ServiceUnavailable(f'the node "{node}" is disconnected')
        return pod

    async def _follow(self, pod: Object, container: str, printed: LogFilter, skipped: int) -> AsyncIterator[bytes]:
        """Yields the log after `skipped` lines, and the lines that a changed annotation adds, until the run ends."""
        meta, attempt = pod["metadata"], find_container_status(pod, container).get("restartCount")
        async with aclosing(observe(self._client, PODS, meta["name"], meta["namespace"])) as states:
            async for present in states:
                if present is None or present["metadata"]["uid"] != meta["uid"]:
                    return
                status = find_container_status(present, container)
                if status.get("restartCount") != attempt:
                    return
                log = read_run(present, container, _behavior(present, container)) or b""
                lines = log.splitlines(keepends=True)
                if out := printed.feed(b"".join(lines[skipped:])):
                    yield out
                skipped = max(skipped, len(lines))
                if printed.exhausted or "running" not in status["state"]:
                    return

    async def _command(self, request: Request, kind: str, namespace: str, name: str, container: str) -> Upgrade:
        pod = await self._get_pod(name, namespace)
        if "running" not in (find_container_status(pod, container).get("state") or {}):
            raise NotFound(f'container "{container}" of pod "{namespace}/{name}" is not running')
        wanted = RequestedStreams(**streams(request))
        if SPDY_PROTOCOL not in request.headers.get("x-stream-protocol-version", ""):
            raise Forbidden(f"unable to upgrade: the only supported protocol is {SPDY_PROTOCOL}")
        if kind == "attach":
            return Upgrade(lambda connection: _serve(connection, wanted, self._attached(pod, container)))
        words = request.query.get("command") or []
        answer = _behavior(pod, container).answer(words) or ExecAnswer(
            stderr=f"This container is simulated. The annotation {PREFIX}exec sets answers to commands.\n",
            exit_code=COMMAND_NOT_FOUND,
        )
        return Upgrade(lambda connection: _serve(connection, wanted, _answered(answer)))

    async def _attached(self, pod: Object, container: str) -> AsyncIterator[Output]:
        async for chunk in self._follow(pod, container, LogFilter(), 0):
            yield STDOUT, chunk


async def _answered(answer: ExecAnswer) -> AsyncIterator[Output]:
    yield STDOUT, answer.stdout.encode()
    yield STDERR, answer.stderr.encode()
    yield ERROR, str(answer.exit_code).encode()


def _behavior(pod: Object, name: str) -> Behavior:
    """Returns the behavior that the annotations define for a container.

    Raises NotFound if the pod has no such container, and BadRequest if an annotation is invalid.
    """
    container = spec.find_container(pod, name)
    if container is None:
        raise NotFound(f'container "{name}" not found in pod "{pod["metadata"]["name"]}"')
    try:
        return behavior_of(pod, container)
    except InvalidBehavior as error:
        raise BadRequest(str(error)) from error


async def _serve(connection: Connection, wanted: RequestedStreams, outputs: AsyncIterator[Output]) -> None:
    """Sends the outputs after the client has opened its streams. Ends early if the client closes the connection."""
    reader, writer = connection.reader, connection.writer
    server, is_ready = CommandServer(wanted), asyncio.Event()

    async def receive() -> None:
        data = connection.initial or await reader.read(CHUNK_BYTES)
        while data:
            server.receive(data)
            writer.write(server.take())
            if server.is_ready:
                is_ready.set()
            data = await reader.read(CHUNK_BYTES)

    async def send() -> None:
        await is_ready.wait()
        exit_code = 0
        async for channel, data in outputs:
            if channel == ERROR:
                exit_code = int(data)
            else:
                if wanted.tty:  # a terminal has one output, and expects carriage returns
                    server.write(STDOUT, data.replace(b"\n", b"\r\n"))
                else:
                    server.write(channel, data)
                writer.write(server.take())
                await writer.drain()
        server.finish(exit_code)
        writer.write(server.take())

    writer.write(_SWITCHING)
    try:
        await run_until_first(receive(), send())
    except SpdyError as error:
        log.debug("exec: %s", error)
