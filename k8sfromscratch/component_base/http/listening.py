"""Opens listening sockets, and accepts connections. A wildcard address receives the connections of both IP families."""

import asyncio
import logging
import socket
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing, suppress
from ssl import SSLContext
from typing import Any, cast

from k8sfromscratch.component_base.long_work import wait_for_turn
from k8sfromscratch.component_base.virtual_time.loop import VirtualLoop
from k8sfromscratch.core.network.families import format_host

log = logging.getLogger(__name__)

ProtocolFactory = Callable[[], asyncio.BaseProtocol]

BACKLOG = 1024
HANDSHAKES_MAX, HANDSHAKE_MIN_S = 512, 2.0
"""Further clients wait in the backlog, until a handshake ends or has had this time."""
HELLO_MAX_S = 60.0
"""Time limit for the start of a handshake. asyncio has the same limit for the rest."""
ACCEPTS_MAX = 64
"""The connections that a turn accepts from a long backlog."""
_FULL_PAUSE_S, _ERROR_PAUSE_S = 0.02, 1.0
WILDCARDS = ("0.0.0.0", "::")
"""Both mean all addresses of the machine, as for programs in Go."""
_MAPPED = "::ffff:"


class Listener:
    """Accepts connections, and owns each until its protocol has it.

    The server of asyncio hides connections during their TLS handshake, so nobody can limit or close them. It also leaks
    one that arrives in the turn in which it closes (Python 3.11.7).
    """

    def __init__(self, sockets: list[socket.socket], protocol_factory: ProtocolFactory, tls: SSLContext | None) -> None:
        self.sockets, self._protocol_factory, self._tls = sockets, protocol_factory, tls
        self._loop = asyncio.get_running_loop()
        self._starting: dict[asyncio.Task[Any], tuple[socket.socket, str, float]] = {}
        """The socket, the client's address and the time of arrival, the oldest first."""
        self._accepts = 1
        self._resume()

    def close(self) -> None:
        """Stops listening, and ends the connections that no protocol has yet."""
        for sock in self.sockets:
            self._loop.remove_reader(sock.fileno())
            sock.close()
        self.sockets = []
        for sock, _, _ in self._starting.values():
            _shut_down(sock)

    async def wait_closed(self) -> None:
        if self._starting:
            await asyncio.wait(self._starting)

    def _resume(self) -> None:
        for sock in self.sockets:
            self._loop.add_reader(sock.fileno(), self._accept, sock)

    def _pause(self, duration_s: float) -> None:
        for sock in self.sockets:
            self._loop.remove_reader(sock.fileno())
        self._loop.call_later(duration_s, self._resume)

    def _accept(self, listening: socket.socket) -> None:
        """Accepts few connections at first, so that processes with a common socket share the clients."""
        has_more = all(self._accept_one(listening) for _ in range(self._accepts))
        self._accepts = min(self._accepts + 1, ACCEPTS_MAX) if has_more else 1

    def _accept_one(self, listening: socket.socket) -> bool:
        if len(self._starting) >= HANDSHAKES_MAX:
            self._make_room()
            return False
        try:
            sock, peer = listening.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return False
        except OSError as error:
            log.error("cannot accept a connection at port %d: %s", listening.getsockname()[1], error)
            self._pause(_ERROR_PAUSE_S)
            return False
        sock.setblocking(False)
        with suppress(OSError):  # the client has left
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        entry = sock, peer[0], self._loop.time()
        task = self._loop.create_task(self._start(*entry))
        self._starting[task] = entry
        task.add_done_callback(self._forget)
        return True

    async def _start(self, sock: socket.socket, address: str, arrival_s: float) -> None:
        """A handshake with P-384 takes 6 ms (OpenSSL 3.0), so addresses take turns, each with its newest connection."""
        if self._tls is not None:
            readable = asyncio.Event()
            self._loop.add_reader(sock.fileno(), readable.set)
            try:
                async with asyncio.timeout(HELLO_MAX_S):
                    await readable.wait()
            finally:
                self._loop.remove_reader(sock.fileno())
            await wait_for_turn(address, -arrival_s)
        await self._loop.connect_accepted_socket(self._protocol_factory, sock, ssl=self._tls)

    def _make_room(self) -> None:
        """Ends the oldest handshake of the address with the most, unless it is too new."""
        [(busiest, _)] = Counter(address for _, address, _ in self._starting.values()).most_common(1)
        sock, _, began_s = next(entry for entry in self._starting.values() if entry[1] == busiest)
        if self._loop.time() - began_s >= HANDSHAKE_MIN_S:
            _shut_down(sock)
        else:
            self._pause(_FULL_PAUSE_S)

    def _forget(self, task: asyncio.Task[Any]) -> None:
        sock, address, _ = self._starting.pop(task)
        try:
            task.result()
        except (OSError, asyncio.CancelledError) as error:
            log.debug("the handshake with %s failed: %r", address, error)
            error.__traceback__ = None  # its cycle would keep the buffers of TLS until a garbage collection
            sock.close()


def _shut_down(sock: socket.socket) -> None:
    """Lets the transport see the end of the connection. It then closes the socket."""
    with suppress(OSError):  # the client has left
        sock.shutdown(socket.SHUT_RDWR)


async def create_server(
    protocol_factory: ProtocolFactory,
    host: str,
    port: int,
    tls: SSLContext | None = None,
    opened: socket.socket | None = None,
) -> Listener:
    """Listens for TCP connections, on `opened` if it is set. Raises OSError if the address is not available."""
    loop = asyncio.get_running_loop()
    if isinstance(loop, VirtualLoop):  # its server has the same methods, but no sockets of the kernel
        return cast("Listener", await loop.create_server(protocol_factory, host, port, ssl=tls))
    with ExitStack() as stack:
        if opened is None and host not in WILDCARDS:
            with closing(await loop.create_server(protocol_factory, host, port, start_serving=False)) as bound:
                sockets = [stack.enter_context(sock.dup()) for sock in bound.sockets]
        else:
            sockets = [stack.enter_context(opened or open_wildcard(socket.SOCK_STREAM, port))]
        for sock in sockets:
            sock.setblocking(False)
            sock.listen(BACKLOG)
        stack.pop_all()
    return Listener(sockets, protocol_factory, tls)


async def start_stream_server(
    handle: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]], host: str, port: int
) -> Listener:
    """Listens for TCP connections, and calls `handle` for each. Raises OSError if the address is not available."""
    return await create_server(lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader(), handle), host, port)


async def create_datagram_endpoint(
    protocol_factory: Callable[[], asyncio.DatagramProtocol], host: str, port: int
) -> asyncio.DatagramTransport:
    """Receives UDP packets. Raises OSError if the address is not available."""
    where: Any = {"sock": open_wildcard(socket.SOCK_DGRAM, port)} if host in WILDCARDS else {"local_addr": (host, port)}
    transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(protocol_factory, **where)
    return transport


def open_wildcard(kind: socket.SocketKind, port: int) -> socket.socket:
    """Returns a bound socket for all addresses of the machine. Raises OSError."""
    family = socket.AF_INET6 if has_ipv6() else socket.AF_INET
    opened = socket.socket(family, kind)
    try:
        opened.setblocking(False)
        if kind == socket.SOCK_STREAM:
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            opened.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        bind(opened, "::" if family == socket.AF_INET6 else "0.0.0.0", port)
    except BaseException:
        opened.close()
        raise
    return opened


def bind(opened: socket.socket, address: str, port: int) -> None:
    """Binds a socket. Raises OSError, whose text contains the protocol, the address and the port."""
    try:
        opened.bind((address, port))
    except OSError as error:
        protocol = "tcp" if opened.type == socket.SOCK_STREAM else "udp"
        where = format_host(address, port)
        raise OSError(error.errno, f"listen {protocol} {where}: {error.strerror}") from error


def read_client_address(address: str) -> str:
    """Returns the address of a client. A socket for both families reports IPv4 clients as `::ffff:192.0.2.1`."""
    return address[len(_MAPPED) :] if address.startswith(_MAPPED) and "." in address else address


def has_ipv6() -> bool:
    """Returns whether the kernel has IPv6, which an administrator can disable."""
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as probe:
            probe.bind(("::", 0))
    except OSError:
        return False
    return True
