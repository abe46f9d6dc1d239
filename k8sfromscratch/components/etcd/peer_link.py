"""A single client connection to another member: gRPC, over TLS if the URL has the scheme https.

It carries the stream of Raft messages and any number of requests with one response. Everything that is sent in one
turn of the event loop is written together. A broken link is not repaired; `peer` creates a new one.
"""

import asyncio
import ssl
from collections.abc import Sequence
from typing import cast
from urllib.parse import urlsplit

from k8sfromscratch.core.protocols.rpc import grpc
from k8sfromscratch.storage.interface import Unavailable

CONNECT_S = 2.0
"""Connection timeout. Members are in the same network, so a longer wait would not help."""
LOOK_EVERY_S = 0.005
"""How often to check whether a slow receiver has read more data."""

Metadata = Sequence[tuple[str, str]]


class PeerRefused(Exception):
    """The other member ended a call with an error status."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code, self.text = code, text


class _Request:
    """A call with a single response."""

    __slots__ = ("answer", "result")

    def __init__(self) -> None:
        self.answer = b""
        self.result: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()


class PeerLink(asyncio.Protocol):
    def __init__(self, authority: str, *, secure: bool) -> None:
        self._rpc = grpc.GrpcClient(authority, secure=secure)
        self._transport: asyncio.Transport | None = None
        self._requests: dict[int, _Request] = {}
        self._flushing = False
        self.lost: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        """Completes with the reason when the link is lost."""
        self.received_bytes = self.sent_bytes = 0

    # Callbacks of asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._fail(str(exc) if exc is not None else "the other member closed the connection")

    def data_received(self, data: bytes) -> None:
        self.received_bytes += len(data)
        for event in self._rpc.receive(data):
            match event:
                case grpc.Message(stream, message):
                    if stream in self._requests:
                        self._requests[stream].answer = message
                case grpc.Finished(stream, code, text):
                    self._finished(stream, code, text)
                case grpc.Disconnected(_, _, reason):
                    self.abort(reason or "the other member is stopping")
                    return
        self._flush()

    # Calls

    def open(self, method: str, metadata: Metadata) -> int:
        """Starts a stream of messages without a response. When it ends, the link is lost."""
        return self._rpc.call(method, metadata)

    def ask(self, method: str, metadata: Metadata) -> tuple[int, "asyncio.Future[bytes]"]:
        """Starts a call and returns its stream and response. Send the messages with `send`, the last one with `end`."""
        stream = self._rpc.call(method, metadata)
        request = self._requests[stream] = _Request()
        if self.lost.done():
            self._finished(stream, grpc.UNAVAILABLE, self.lost.result())
        return stream, request.result

    async def request(self, method: str, message: bytes, metadata: Metadata, timeout_s: float) -> bytes:
        """Sends a request and returns the response. Raises PeerRefused, Unavailable."""
        stream, answer = self.ask(method, metadata)
        self.send(stream, message, end=True)
        try:
            async with asyncio.timeout(timeout_s):
                return await answer
        except TimeoutError as error:
            raise Unavailable(f"no response to {method} within {timeout_s:g} s") from error
        finally:
            if self._requests.pop(stream, None) is not None:
                self._rpc.cancel(stream)
                self._flush_soon()

    def send(self, stream: int, message: bytes, *, end: bool = False) -> None:
        self._rpc.send(stream, message, end=end)
        self._flush_soon()

    def unsent_bytes(self, stream: int) -> int:
        """Returns how many bytes the other member has not read yet."""
        buffered = self._transport.get_write_buffer_size() if self._transport is not None else 0
        return buffered + self._rpc.http.pending_bytes(stream)

    async def wait_for_room(
        self, stream: int, most_bytes: int, answer: "asyncio.Future[bytes]", stalled_s: float
    ) -> None:
        """Waits until at most `most_bytes` are unsent. Raises the call's error if it ends, and TimeoutError if the
        receiver reads nothing for `stalled_s`.
        """
        self._flush()
        unsent, left_s = self.unsent_bytes(stream), stalled_s
        while unsent > most_bytes:
            await asyncio.wait([answer], timeout=LOOK_EVERY_S)
            if answer.done():
                break
            now = self.unsent_bytes(stream)
            left_s = stalled_s if now < unsent else left_s - LOOK_EVERY_S
            unsent = now
            if left_s <= 0:
                raise TimeoutError
        if answer.done():
            answer.result()  # raises the error if the call failed or the link was lost
            raise PeerRefused(grpc.INTERNAL, "the other member responded before it had received everything")

    def abort(self, reason: str) -> None:
        self._fail(reason)
        if self._transport is not None:
            self._transport.abort()

    def close(self) -> None:
        """Closes the link after all data is sent."""
        self._flush()
        self._fail("this member closed the connection")
        if self._transport is not None:
            self._transport.close()

    def _finished(self, stream: int, code: int, text: str) -> None:
        request = self._requests.pop(stream, None)
        if request is None:
            self.abort(text or "the other member ended the stream")
        elif not request.result.done():
            if code == grpc.OK:
                request.result.set_result(request.answer)
            else:
                request.result.set_exception(PeerRefused(code, text))

    def _fail(self, reason: str) -> None:
        if not self.lost.done():
            self.lost.set_result(reason)
        requests, self._requests = self._requests, {}
        for request in requests.values():
            if not request.result.done():
                request.result.set_exception(Unavailable(reason))

    def _flush_soon(self) -> None:
        if not self._flushing:
            self._flushing = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        self._flushing = False
        if self._transport is not None and (data := self._rpc.http.take_output()):
            self.sent_bytes += len(data)
            self._transport.write(data)


async def connect(url: str, tls: ssl.SSLContext | None) -> PeerLink:
    """Connects to the member at `url`. Raises Unavailable."""
    parts = urlsplit(url)
    secure = parts.scheme == "https"
    if secure and tls is None:
        raise Unavailable(f"{url} needs TLS, but this member has no --peer-cert-file")
    try:
        async with asyncio.timeout(CONNECT_S):
            _, link = await asyncio.get_running_loop().create_connection(
                lambda: PeerLink(parts.netloc, secure=secure),
                parts.hostname or "",
                parts.port or 0,
                ssl=tls if secure else None,
            )
    except (OSError, TimeoutError, ssl.SSLError) as error:
        raise Unavailable(f"cannot connect to {url}: {error or 'timeout'}") from error
    return link
