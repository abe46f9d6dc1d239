"""Event loop with virtual time and a network in memory, on which clients and servers run unchanged.

    create_server(…, port) ◄── connections of the same loop only ── create_connection(…, port)
              │                                                              │
              └── MemoryTransport ══ each write arrives after a random latency ══ MemoryTransport

Writes of one connection arrive in their order. The latencies depend only on the seed, so a seed also determines the order
in which messages of different connections arrive. Connections can use TLS.

Functions for other threads run immediately in the loop's thread, because a seed cannot control a thread. They must not
wait for the loop.
"""

import asyncio
import itertools
import random
import socket
from asyncio import sslproto
from collections import deque
from collections.abc import Callable
from typing import Any, cast

from k8sfromscratch.component_base.virtual_time.loop import VirtualLoop

LATENCY_MAX_S = 0.002
FIRST_PORT = 32768


class NetworkedLoop(VirtualLoop):
    """An event loop whose connections exist only in memory. `seed` determines their latencies."""

    def __init__(self, seed: int) -> None:
        super().__init__()
        self._rng = random.Random(seed)
        self._ports = itertools.count(FIRST_PORT)
        self._servers: dict[int, MemoryServer] = {}
        self._addresses: dict[socket.socket, int] = {}

    def latency_s(self) -> float:
        return self._rng.random() * LATENCY_MAX_S

    async def create_server(  # type: ignore[override]
        self, protocol_factory: Any, host: Any = None, port: Any = None, *, ssl: Any = None, **_: Any
    ) -> "MemoryServer":
        number = port or next(self._ports)
        if number in self._servers:
            raise OSError(f"the port {number} is already in use")
        server = self._servers[number] = MemoryServer(self, number, protocol_factory, ssl)
        return server

    async def create_connection(
        self,
        protocol_factory: Any,
        host: Any = None,
        port: Any = None,
        *,
        ssl: Any = None,
        sock: Any = None,
        server_hostname: Any = None,
        **_: Any,
    ) -> Any:
        if sock is not None:
            port = self._addresses.pop(sock)
            sock.close()
        server = self._server(port)
        await asyncio.sleep(self.latency_s())
        client, far = MemoryTransport(self, port), MemoryTransport(self, port)
        client.peer, far.peer = far, client
        server.accept(far)
        return await client.start(protocol_factory(), ssl, server_hostname=server_hostname or host or "")

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        """Connects a socket that the caller then passes to `create_connection`. Some client libraries do this."""
        self._server(address[1])
        self._addresses[sock] = address[1]

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        done = self.create_future()
        try:
            done.set_result(func(*args))
        except Exception as error:
            done.set_exception(error)
        return done

    def add_signal_handler(self, sig: int, callback: Callable[..., object], *args: Any) -> None:  # type: ignore[override]
        """Does nothing, so that Ctrl-C ends the run."""

    def remove_signal_handler(self, sig: int) -> bool:
        return False

    def forget(self, port: int) -> None:
        self._servers.pop(port, None)

    def _server(self, port: int) -> "MemoryServer":
        if port not in self._servers:
            raise ConnectionRefusedError(f"nothing listens on the port {port} of the virtual network")
        return self._servers[port]


class MemoryServer(asyncio.AbstractServer):
    def __init__(self, loop: NetworkedLoop, port: int, protocol_factory: Callable[[], Any], ssl: Any) -> None:
        self._loop, self._port, self._protocol_factory, self._ssl = loop, port, protocol_factory, ssl
        self._starting: set[asyncio.Task[Any]] = set()

    @property
    def sockets(self) -> "tuple[MemoryServer, ...]":
        return (self,)

    def getsockname(self) -> tuple[str, int]:
        return "127.0.0.1", self._port

    def accept(self, transport: "MemoryTransport") -> None:
        task = self._loop.create_task(transport.start(self._protocol_factory(), self._ssl, is_server=True))
        self._starting.add(task)
        task.add_done_callback(self._accepted)

    def _accepted(self, task: "asyncio.Task[Any]") -> None:
        self._starting.discard(task)
        if not task.cancelled():
            task.exception()  # a failed TLS handshake concerns only the client

    def get_loop(self) -> asyncio.AbstractEventLoop:
        return self._loop

    def is_serving(self) -> bool:
        return True

    async def start_serving(self) -> None:
        """Has no effect, because the server accepts connections from the start."""

    async def serve_forever(self) -> None:
        await self._loop.create_future()

    def close(self) -> None:
        self._loop.forget(self._port)

    async def wait_closed(self) -> None:
        """Returns immediately. Connections continue, as those of other servers do."""


class MemoryTransport(asyncio.Transport):
    """One end of a connection. `peer` is the other one."""

    _start_tls_compatible = True

    def __init__(self, loop: NetworkedLoop, port: int) -> None:
        super().__init__({"peername": ("127.0.0.1", port), "sockname": ("127.0.0.1", port)})
        self.peer: MemoryTransport
        self._loop = loop
        self._protocol: Any = None
        self._on_way: deque[bytes | None] = deque()
        self._received: deque[bytes | None] = deque()
        """Data that the protocol has not read yet. None is the end of the stream."""
        self._arrives_at_s = 0.0
        self._is_reading = False
        self._is_closing = self._is_lost = False

    async def start(self, protocol: Any, ssl: Any, *, server_hostname: str = "", is_server: bool = False) -> Any:
        """Connects the protocol, after a TLS handshake if `ssl` is set. Returns the protocol's transport and itself."""
        ready = self._loop.create_future()
        if ssl is None:
            self._protocol = protocol
            protocol.connection_made(self)
            self.resume_reading()
            return self, protocol
        context = None if ssl is True else ssl
        tls = cast("Any", sslproto).SSLProtocol(
            self._loop, protocol, context, ready, is_server, server_hostname or None
        )
        self._protocol = tls
        tls.connection_made(self)
        self.resume_reading()
        try:
            await ready
        except BaseException:
            self.abort()
            raise
        return tls._get_app_transport(), protocol

    def write(self, data: Any) -> None:
        if data and not self._is_closing:
            self._send(bytes(data))

    def write_eof(self) -> None:
        self._send(None)

    def can_write_eof(self) -> bool:
        return True

    def close(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._send(None)
            self._loop.call_soon(self._lose, None)

    def abort(self) -> None:
        self._force_close(None)

    def is_closing(self) -> bool:
        return self._is_closing

    def pause_reading(self) -> None:
        self._is_reading = False

    def resume_reading(self) -> None:
        if not self._is_reading:
            self._is_reading = True
            self._loop.call_soon(self._read)

    def is_reading(self) -> bool:
        return self._is_reading

    def get_protocol(self) -> Any:
        return self._protocol

    def set_protocol(self, protocol: Any) -> None:
        self._protocol = protocol

    def get_write_buffer_size(self) -> int:
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Has no effect, because the buffer has no limit. The transport never pauses the writer."""

    def _force_close(self, error: BaseException | None) -> None:
        """Closes both ends with an error. `asyncio.sslproto` calls this method after a failed handshake."""
        if not self._is_lost:
            self._is_closing = True
            self._loop.call_soon(self._lose, error)
            self._loop.call_later(
                self._loop.latency_s(), self.peer._lose, ConnectionResetError("the peer disconnected")
            )

    def _send(self, data: bytes | None) -> None:
        """Delivers data to the peer after the latency, but not before earlier data."""
        peer, now_s = self.peer, self._loop.time()
        peer._arrives_at_s = max(peer._arrives_at_s, now_s + self._loop.latency_s())
        peer._on_way.append(data)
        self._loop.call_at(peer._arrives_at_s, peer._arrive)

    def _arrive(self) -> None:
        """Receives the oldest data. The timers of two writes can be due at the same time, and then have no order."""
        self._received.append(self._on_way.popleft())
        self._read()

    def _read(self) -> None:
        while self._received and self._is_reading and not self._is_lost and not self._is_closing:
            data = self._received.popleft()
            if data is None:
                if not self._protocol.eof_received():
                    self.close()
            elif isinstance(self._protocol, asyncio.BufferedProtocol):
                self._fill(data)
            else:
                self._protocol.data_received(data)

    def _fill(self, data: bytes) -> None:
        while data:
            buffer = self._protocol.get_buffer(len(data))
            size = min(len(buffer), len(data))
            buffer[:size] = data[:size]
            self._protocol.buffer_updated(size)
            data = data[size:]

    def _lose(self, error: BaseException | None) -> None:
        if not self._is_lost:
            self._is_lost = self._is_closing = True
            if self._protocol is not None:
                self._protocol.connection_lost(error)
