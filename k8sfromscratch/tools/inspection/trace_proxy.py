"""Forwards the requests of a command to the apiserver, and records them.

    kubectl ──TLS, token──► 127.0.0.1 ──TLS, the user's credentials, traceparent──► apiserver
                               ◄── response with Server-Timing: the durations of the steps

The command gets a kubeconfig with the address of the proxy, its new certificate and a random token, so that no other user of
the machine can use the credentials. client-go sends tokens only with TLS.
"""

import asyncio
import base64
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from typing import Any

import orjson
from multidict import CIMultiDict

from k8sfromscratch.api.errors import BadRequest, ServiceUnavailable, Unauthorized
from k8sfromscratch.client.transport import StreamReply, Transport, TransportError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.core.telemetry.tracing.server_timing import parse_server_timing
from k8sfromscratch.core.telemetry.tracing.timeline import Step
from k8sfromscratch.core.telemetry.tracing.traceparent import TraceParent

_CONNECTION = frozenset(
    ("connection", "content-length", "host", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade")
)
_NOT_SENT = _CONNECTION | {"accept", "accept-encoding", "authorization", "traceparent"}
"""Headers of the command that the proxy replaces. The apiserver receives all others, for example those of `--as`."""
_NOT_RETURNED = _CONNECTION | {"content-encoding", "content-type", "date"}
_WRITES = frozenset({"POST", "PUT", "PATCH", "DELETE"})

OnRequest = Callable[[Step, str], None]
"""Receives each request, and the uid of the object that it has written."""


class TraceProxy:
    def __init__(self, transport: Transport, parent: TraceParent, started_s: float, on_request: OnRequest) -> None:
        """`started_s` is the time of the event loop at which the command starts."""
        self._transport, self._parent, self._started_s = transport, parent, started_s
        self._on_request = on_request
        self.token = secrets.token_urlsafe(32)

    def build_kubeconfig(self, port: int, certificate: bytes, context: str, namespace: str) -> dict[str, Any]:
        """Returns a kubeconfig with one context. Its name is that of the user's, so that `--context` works."""
        cluster = {
            "server": f"https://127.0.0.1:{port}",
            "certificate-authority-data": base64.b64encode(certificate).decode(),
        }
        return {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": context,
            "contexts": [{"name": context, "context": {"cluster": "trace", "user": "trace", "namespace": namespace}}],
            "clusters": [{"name": "trace", "cluster": cluster}],
            "users": [{"name": "trace", "user": {"token": self.token}}],
        }

    async def handle(self, request: Request) -> Response:
        """Returns the apiserver's response. Raises ApiError."""
        given = request.headers.get("authorization", "").removeprefix("Bearer ")
        if not secrets.compare_digest(given.encode(), self.token.encode()):
            raise Unauthorized("kfs trace answers only the command that it has started")
        if "upgrade" in request.headers.get("connection", "").lower():
            raise BadRequest("kfs trace cannot forward exec, attach and port-forward: run this command without it")
        started_s = self._now_s()
        stack = AsyncExitStack()
        try:
            reply = await stack.enter_async_context(
                self._transport.stream(
                    request.method,
                    request.raw_path,
                    headers=self._build_headers(request),
                    body=await request.read_body(),
                )
            )
            headers = {name: value for name, value in reply.headers.items() if name not in _NOT_RETURNED}
            content_type = reply.headers.get("content-type", "application/json")
            if request.arg("watch") in ("true", "1") or request.arg("follow") in ("true", "1"):
                return Response(reply.status, _stream(stack, reply), content_type, headers)
            async with stack:
                body = b"".join([chunk async for chunk in reply.chunks])
        except TransportError as error:
            raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
        self._record(request, reply, body, started_s)
        return Response(reply.status, body, content_type, headers)

    def _build_headers(self, request: Request) -> CIMultiDict[str]:
        # The response must be JSON, so that its object can be found.
        kinds = [kind for kind in request.headers.get("accept", "").split(",") if "protobuf" not in kind]
        sent = CIMultiDict({"accept": ",".join(kinds) or "application/json", "traceparent": str(self._parent)})
        for name in request.headers.keys() - _NOT_SENT:
            for value in request.header_values(name):
                sent.add(name, value)
        return sent

    def _record(self, request: Request, reply: StreamReply, body: bytes, started_s: float) -> None:
        text = f"{request.method} {request.path}: {reply.status}"
        steps = parse_server_timing(reply.headers.get("server-timing", ""))
        step = Step("apiserver", text, started_s, self._now_s(), reply.status >= 400 and request.method != "GET", steps)
        is_written = request.method in _WRITES and reply.status < 300 and "dryRun" not in request.query
        self._on_request(step, _find_uid(body) if is_written else "")

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time() - self._started_s


async def _stream(stack: AsyncExitStack, reply: StreamReply) -> AsyncIterator[bytes]:
    async with stack:
        try:
            async for chunk in reply.chunks:
                yield chunk
        except TransportError:
            return  # the client sees the end of the watch, and starts another one


def _find_uid(body: bytes) -> str:
    """Returns the uid of the object in a response. The Status of a deletion contains it in its details."""
    try:
        answer = orjson.loads(body)
    except orjson.JSONDecodeError:
        return ""
    if not isinstance(answer, dict):
        return ""
    place = answer.get("details") if answer.get("kind") == "Status" else answer.get("metadata")
    return str((place or {}).get("uid") or "")
