"""Clients that read a response at a chosen speed, with HTTP/1.1, HTTP/2 or a WebSocket.

A `Link` is one connection. It never blocks, and does nothing between two calls of `advance`. One thread therefore
drives all clients, and knows when none of them receives anything.
"""

import socket
import ssl
from abc import ABC, abstractmethod
from dataclasses import dataclass, field

import h2.connection
import h2.events
import h2.settings
import h11
import wsproto
import wsproto.events

from tests.support.response_memory.dataset import Request
from tests.support.slow_clients.servers import Apiserver

RECORD_BYTES = 16 * 1024
"""The largest record of TLS. A trickling client reads this much in each tick."""
FAST_BYTES = 1024**2
"""A fast client reads this much before the next client has its turn."""
RECEIVE_BUFFER_BYTES = 128 * 1024
"""Without a limit, the kernel would accept megabytes of a response in place of the client."""
WIDE_WINDOW_BYTES = 2**30


@dataclass
class Answer:
    """What a client has received. A WebSocket has the status 200, and each message is one of the `parts`."""

    is_kept: bool
    """Whether `parts` receives the body."""
    status: int = 0
    is_gzip: bool = False
    parts: list[bytes] = field(default_factory=list)
    is_complete: bool = False
    """The response has the proper end of its protocol."""
    is_aborted: bool = False

    @property
    def is_open(self) -> bool:
        return not self.is_complete and not self.is_aborted

    def add(self, data: bytes) -> None:
        if self.is_kept:
            self.parts.append(data)


class Link(ABC):
    def __init__(self, connection: ssl.SSLSocket, request: Request, speed: str, answers: list[Answer]) -> None:
        self.speed = speed
        self.request = request
        self.answers = answers
        self._connection = connection
        self._unsent = bytearray()

    @abstractmethod
    def start(self, token: str) -> None:
        """Queues the requests."""

    @abstractmethod
    def _receive(self, data: bytes) -> None:
        """Passes received bytes to the answers."""

    def advance(self, *, is_tick: bool) -> int:
        """Sends what the socket accepts, and reads what the speed allows. Returns the number of moved bytes."""
        if not any(answer.is_open for answer in self.answers):
            return 0
        moved_bytes = 0
        try:
            moved_bytes += self._send()
            allowed_bytes = self._compute_allowance(is_tick)
            while allowed_bytes > 0:
                data = self._connection.recv(RECORD_BYTES)
                if not data:
                    raise ConnectionResetError
                self._receive(data)
                moved_bytes += len(data)
                allowed_bytes -= len(data)
        except ssl.SSLWantReadError:
            pass
        except OSError:
            self.close()
        return moved_bytes

    def fileno(self) -> int:
        return self._connection.fileno()

    def is_listening(self) -> bool:
        """Returns true if the client reads its socket as soon as bytes arrive."""
        return self._is_eager() and any(answer.is_open for answer in self.answers)

    def close(self) -> None:
        self._connection.close()
        for answer in self.answers:
            answer.is_aborted = not answer.is_complete

    def _is_eager(self) -> bool:
        return self.speed == "fast"

    def _compute_allowance(self, is_tick: bool) -> int:
        if self.speed == "fast":
            return FAST_BYTES
        if self.speed == "trickle":
            return RECORD_BYTES if is_tick else 0
        lacks_head = any(answer.is_open and not answer.status for answer in self.answers)
        return 1 if self.speed == "head" and lacks_head else 0

    def _send(self) -> int:
        if not self._unsent:
            return 0
        try:
            sent_bytes = self._connection.send(self._unsent[: 16 * RECORD_BYTES])
        except ssl.SSLWantWriteError:
            return 0
        del self._unsent[:sent_bytes]
        return sent_bytes

    def _list_headers(self, token: str) -> list[tuple[str, str]]:
        length = [("content-length", str(len(self.request.body)))] if self.request.body else []
        return [*self.request.headers.items(), ("authorization", f"Bearer {token}"), *length]


class Http1Link(Link):
    def start(self, token: str) -> None:
        self._http = h11.Connection(h11.CLIENT)
        headers = [("host", "a"), *self._list_headers(token)]
        head = h11.Request(method=self.request.method, target=self.request.target, headers=headers)
        for event in (head, h11.Data(self.request.body), h11.EndOfMessage()):
            self._unsent += self._http.send(event) or b""

    def _receive(self, data: bytes) -> None:
        (answer,) = self.answers
        self._http.receive_data(data)
        while True:
            match self._http.next_event():
                case h11.Response(status_code=status, headers=headers):
                    answer.status = status
                    answer.is_gzip = (b"content-encoding", b"gzip") in headers
                case h11.Data(data=part):
                    answer.add(part)
                case h11.EndOfMessage():
                    answer.is_complete = True
                case _:
                    return


class WebSocketLink(Link):
    def start(self, token: str) -> None:
        self._websocket = wsproto.WSConnection(wsproto.ConnectionType.CLIENT)
        self._message = bytearray()
        headers = [(name.encode(), value.encode()) for name, value in self._list_headers(token)]
        self._unsent += self._websocket.send(wsproto.events.Request("a", self.request.target, extra_headers=headers))

    def _receive(self, data: bytes) -> None:
        (answer,) = self.answers
        if not answer.is_open:
            return
        self._websocket.receive_data(data)
        for event in self._websocket.events():
            match event:
                case wsproto.events.AcceptConnection():
                    answer.status = 200
                case wsproto.events.RejectConnection(status_code=status):
                    answer.status = status
                    answer.is_complete = True
                case wsproto.events.Message(data=part, message_finished=is_finished):
                    self._message += part.encode() if isinstance(part, str) else part
                    if is_finished:
                        answer.add(bytes(self._message))
                        self._message.clear()
                case wsproto.events.CloseConnection():
                    answer.is_complete = True


class Http2Link(Link):
    """Sends the request once for each answer. Its windows never limit the server."""

    window_bytes = WIDE_WINDOW_BYTES

    def start(self, token: str) -> None:
        self._http = h2.connection.H2Connection()
        self._http.initiate_connection()
        self._http.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: self.window_bytes})
        self._http.increment_flow_control_window(WIDE_WINDOW_BYTES)
        self._streams = {2 * index + 1: answer for index, answer in enumerate(self.answers)}
        self._uploads = {stream: memoryview(self.request.body) for stream in self._streams if self.request.body}
        start = {":method": self.request.method, ":scheme": "https", ":authority": "a", ":path": self.request.target}
        for stream in self._streams:
            self._http.send_headers(stream, [*start.items(), *self._list_headers(token)], not self.request.body)

    def _is_eager(self) -> bool:
        return super()._is_eager() or bool(self._uploads)

    def _compute_allowance(self, is_tick: bool) -> int:
        """An upload needs the server's window updates, so the client reads until it has sent all bodies."""
        return super()._compute_allowance(is_tick) or len(self._uploads)

    def _send(self) -> int:
        for stream, rest in list(self._uploads.items()):
            while rest and self._streams[stream].is_open:
                size_bytes = min(self._http.local_flow_control_window(stream), RECORD_BYTES, len(rest))
                if size_bytes <= 0:
                    self._uploads[stream] = rest
                    break
                self._http.send_data(stream, rest[:size_bytes], end_stream=size_bytes == len(rest))
                rest = rest[size_bytes:]
            else:
                del self._uploads[stream]
        self._unsent += self._http.data_to_send()
        return super()._send()

    def _receive(self, data: bytes) -> None:
        for event in self._http.receive_data(data):
            match event:
                case h2.events.ResponseReceived(stream_id=stream, headers=headers):
                    fields = dict(headers)
                    self._streams[stream].status = int(fields[b":status"])
                    self._streams[stream].is_gzip = fields.get(b"content-encoding") == b"gzip"
                case h2.events.DataReceived(stream_id=stream, data=part):
                    self._streams[stream].add(part)
                    if part:
                        self._http.increment_flow_control_window(len(part))
                case h2.events.StreamEnded(stream_id=stream):
                    self._streams[stream].is_complete = True
                case h2.events.StreamReset(stream_id=stream):
                    self._streams[stream].is_aborted = not self._streams[stream].is_complete
                case h2.events.ConnectionTerminated():
                    raise ConnectionResetError


class Http2WindowLink(Http2Link):
    """Always reads its socket. The windows of its streams are closed, and open only as far as the speed allows."""

    window_bytes = 0

    def _compute_allowance(self, is_tick: bool) -> int:
        wanted_bytes = Link._compute_allowance(self, is_tick) if self.speed != "head" else 0
        for stream, answer in self._streams.items():
            if answer.status and answer.is_open:
                missing_bytes = wanted_bytes - self._http.remote_flow_control_window(stream)
                if missing_bytes > 0:
                    self._http.increment_flow_control_window(missing_bytes, stream)
        self._send()
        return FAST_BYTES


_LINKS: dict[str, type[Link]] = {
    "http1": Http1Link,
    "http2": Http2Link,
    "http2-window": Http2WindowLink,
    "websocket": WebSocketLink,
}


def open_link(server: Apiserver, protocol: str, request: Request, speed: str, user: str, answers: list[Answer]) -> Link:
    """Connects to the apiserver. `Link.advance` then sends the request. Only HTTP/2 can have several answers."""
    plain = socket.socket()
    plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    plain.connect((server.host, server.port))
    tls = server.tls["h2" if protocol.startswith("http2") else "http/1.1"]
    connection = tls.wrap_socket(plain, server_hostname=server.host)
    connection.setblocking(False)
    link = _LINKS[protocol](connection, request, speed, answers)
    link.start(server.tokens[user])
    return link
