"""Opens listening sockets. A wildcard address receives the connections of both IP families."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from ssl import SSLContext
from typing import Any

from k8sfromscratch.core.network.families import format_host

BACKLOG = 1024
WILDCARDS = ("0.0.0.0", "::")
"""Both mean all addresses of the machine, as for programs in Go."""
_MAPPED = "::ffff:"


async def create_server(
    protocol_factory: Callable[[], asyncio.BaseProtocol],
    host: str,
    port: int,
    tls: SSLContext | None = None,
    opened: socket.socket | None = None,
) -> asyncio.base_events.Server:
    """Listens for TCP connections, on `opened` if it is set. Raises OSError if the address is not available."""
    loop = asyncio.get_running_loop()
    if opened is None and host not in WILDCARDS:
        return await loop.create_server(protocol_factory, host, port, ssl=tls, backlog=BACKLOG)
    opened = opened or open_wildcard(socket.SOCK_STREAM, port)
    try:
        return await loop.create_server(protocol_factory, sock=opened, ssl=tls, backlog=BACKLOG)
    except BaseException:
        opened.close()
        raise


async def start_stream_server(
    handle: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]], host: str, port: int
) -> asyncio.base_events.Server:
    """Listens for TCP connections, and calls `handle` for each. Raises OSError if the address is not available."""
    if host not in WILDCARDS:
        return await asyncio.start_server(handle, host, port)
    return await asyncio.start_server(handle, sock=open_wildcard(socket.SOCK_STREAM, port))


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
