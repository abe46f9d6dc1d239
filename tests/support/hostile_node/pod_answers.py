"""The answers of a hostile tenant's pods to the kubelet's probes and hooks, to ServiceSLAs, and to the apiserver's proxy."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from logging.handlers import BufferingHandler
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import grpc
import grpc.aio
import orjson

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.components.apiserver.nodes.kubelet import Endpoint
from k8sfromscratch.components.apiserver.nodes.proxy import forward
from k8sfromscratch.components.controller_manager.http_probe import probe_pod
from k8sfromscratch.components.kubelet.probes.handlers import HandlerResult, Handlers, Target
from k8sfromscratch.core.protocols.streams.remotecommand import STDERR, STDOUT
from k8sfromscratch.core.sla import service, terms
from k8sfromscratch.node_interfaces.cri.interface import ExecResult
from k8sfromscratch.node_interfaces.cri.streaming import collect_output
from tests.support.hostile_node.cases import ENDLESS_FACTOR, Case, Work, repeat
from tests.support.hostile_node.servers import PAGE_SHAPES, SHAPES, SLOW_SHAPES, Shape, exchange, serve_answers

LONG_S, SHORT_S = 600.0, 0.05
"""The timeouts of probes. The tenant chooses them. Only slow answers get the short one, and never arrive."""
MESSAGE_BYTES_MAX = 64 * 1024
_TARGET = Target({"name": "app"}, "1", "127.0.0.1")
_PREFIX = f"/api/v1/namespaces/{'n' * 63}/pods/{'p' * 253}/proxy"


def _check_result(result: HandlerResult | None) -> None:
    """The kubelet keeps the texts, and sends them in events and in the pod's status."""
    assert result is not None
    assert len(orjson.dumps([result.message, result.warning])) <= MESSAGE_BYTES_MAX, "the message is too long"


@asynccontextmanager
async def _prepare_handler(
    handler: str, action: dict[str, Any], timeout_s: float, runtime: Any = None, *, is_hook: bool = False
) -> AsyncIterator[Work]:
    handlers = Handlers(runtime)

    async def work() -> None:
        _check_result(await handlers.run(handler, action, _TARGET, timeout_s, is_hook=is_hook))

    yield work


@asynccontextmanager
async def _prepare_sla(port: int, timeout_s: float) -> AsyncIterator[Work]:
    target = service.Target({"metadata": {}, "status": {"podIP": "127.0.0.1"}}, port)
    yield partial(probe_pod, target, terms.Probe("/", port, "http", 1.0, timeout_s))


@contextmanager
def reject_logged_errors() -> Iterator[None]:
    """Fails if a server logs an exception that it has not expected."""
    handler = BufferingHandler(100)
    handler.setLevel(logging.ERROR)
    logging.getLogger().addHandler(handler)
    try:
        yield
    finally:
        logging.getLogger().removeHandler(handler)
    assert not handler.buffer, f"{handler.buffer[0].getMessage()}: {handler.buffer[0].exc_info!r:.300}"


@asynccontextmanager
async def _prepare_proxy(port: int, timeout_s: float) -> AsyncIterator[Work]:
    async def handle(request: Request) -> Response:
        return await forward(request, Endpoint("127.0.0.1", port, None), _PREFIX, "/")

    async def work() -> None:
        request = b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
        with reject_logged_errors():
            start = await asyncio.to_thread(exchange, server.port, request)
        assert start.startswith(b"HTTP/1.1 "), "the client gets no answer"

    server = await serve(handle, host="127.0.0.1", port=0)
    try:
        yield work
    finally:
        await server.close(0)


_HTTP_CLIENTS: dict[str, Callable[[int, float], Any]] = {
    "probe": lambda port, timeout_s: _prepare_handler("httpGet", {"port": port}, timeout_s),
    "hook": lambda port, timeout_s: _prepare_handler("httpGet", {"port": port}, timeout_s, is_hook=True),
    "sla": _prepare_sla,
    "proxy": _prepare_proxy,
}


@asynccontextmanager
async def _prepare_http(client: str, shape: Shape, timeout_s: float, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    answer = shape(size_bytes)
    with serve_answers(lambda path: answer) as port:
        async with _HTTP_CLIENTS[client](port, timeout_s) as work:
            yield work


_GRPC_ANSWERS: dict[str, Callable[[int], bytes | str | None]] = {
    "many fields": lambda n: repeat(b"\x10\x01", n),
    "large field": lambda n: repeat(b"\x12\x7f" + b"a" * 127, n),
    "nested groups": lambda n: repeat(b"\x13", n),
    "damaged message": lambda n: repeat(b"\xff", n),
    "negative status": lambda n: b"\x08" + b"\xff" * 9 + b"\x01",
    "long error": lambda n: "é" * n,
    "silence": lambda n: None,
}
"""The message, the text of an error, or None for no answer."""


@asynccontextmanager
async def _prepare_grpc(shape: str, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    answer = _GRPC_ANSWERS[shape](size_bytes)

    async def check(request: bytes, context: Any) -> object:
        if isinstance(answer, str):
            await context.abort(grpc.StatusCode.INTERNAL, answer)
        return await asyncio.Event().wait() if answer is None else answer

    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    try:
        async with _prepare_handler("grpc", {"port": port}, SHORT_S if answer is None else LONG_S) as work:
            yield work
    finally:
        await server.stop(None)


_OUTPUTS: dict[str, Callable[[int], list[bytes]]] = {
    "no UTF-8": lambda n: [b"\xff" * n],
    "control characters": lambda n: [b"\0" * n],
    "many writes": lambda n: [b"a"] * (n // 64),
    "endless": lambda n: [b"a" * n] * ENDLESS_FACTOR,
}


@asynccontextmanager
async def _prepare_exec(shape: str, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    """The runtime collects the output, and the kubelet describes the failure."""
    parts = _OUTPUTS[shape](size_bytes)

    async def output() -> AsyncIterator[tuple[int, bytes]]:
        for number, part in enumerate(parts):
            await asyncio.sleep(0)
            yield (STDOUT, STDERR)[number % 2], part

    async def exec_sync(*_: object) -> ExecResult:
        session: Any = SimpleNamespace(output=output)
        return ExecResult(*await collect_output(session), 1)

    async with _prepare_handler("exec", {"command": ["a"]}, LONG_S, SimpleNamespace(exec_sync=exec_sync)) as work:
        yield work


def generate_cases() -> Iterator[Case]:
    for client in _HTTP_CLIENTS:
        # The proxy has no timeout. It waits as long as its own client.
        for name, shape in (SHAPES | (PAGE_SHAPES if client == "proxy" else SLOW_SHAPES)).items():
            timeout_s = SHORT_S if name in SLOW_SHAPES else LONG_S
            yield Case(f"{client}: answer ({name})", partial(_prepare_http, client, shape, timeout_s))
    for name in _GRPC_ANSWERS:
        yield Case(f"grpc: answer ({name})", partial(_prepare_grpc, name))
    for name in _OUTPUTS:
        yield Case(f"exec: output ({name})", partial(_prepare_exec, name))
