"""Receives queries by UDP and TCP on one address and port."""

import asyncio
import socket
import struct
from collections import Counter
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http import listening
from k8sfromscratch.component_base.http.listening import (
    WILDCARDS,
    bind,
    open_wildcard,
    read_client_address,
    start_stream_server,
)
from k8sfromscratch.component_base.long_work import Pace, set_owner
from k8sfromscratch.components.dns.chain import Client
from k8sfromscratch.components.dns.router import Router

TCP_IDLE_S = 10.0
TCP_CONNECTIONS_MAX = 500
"""If all are in use, the client with the most connections loses one to a client with fewer."""
UDP_TASKS_MAX = 2_000
"""Maximum number of datagrams that are processed concurrently. Others are dropped, as the kernel does if the socket's
buffer is full.
"""
CLIENT_TASKS_MAX = 250
"""The same for one address. A pod that asks a silent name server must not use all 1,000 queries that `forward` allows."""
UDP_BUFFER_BYTES = 4 << 20
DATAGRAM_MAX_BYTES = 4096
BATCH = 64
"""Datagrams that are read before the event loop continues with other work."""


class Listener:
    """Both sockets of one address and port."""

    def __init__(self, router: Router, env: Env) -> None:
        self.router, self._env = router, env
        self._tasks: set[asyncio.Task[None]] = set()
        self._client_tasks = Counter[str]()
        self._connections: dict[str, list[asyncio.StreamWriter]] = {}
        """By the client's address, the oldest first."""
        self._udp: socket.socket | None = None
        self._tcp: listening.Listener | None = None

    async def open(self, address: str, port: int) -> None:
        """Opens both sockets. Raises OSError."""
        udp = _open_datagram_socket(address, port)
        try:
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UDP_BUFFER_BYTES)
            self._tcp = await start_stream_server(self._serve_connection, address, port)
        except OSError:
            udp.close()
            raise
        self._udp = udp
        asyncio.get_running_loop().add_reader(udp, self._read_datagrams)

    def close(self) -> None:
        if self._udp is not None:
            asyncio.get_running_loop().remove_reader(self._udp)
            self._udp.close()
        if self._tcp is not None:
            self._tcp.close()
        for task in self._tasks:
            task.cancel()

    def _read_datagrams(self) -> None:
        """Answers repeated queries at once, and starts a task for each other query."""
        udp, entries, now = self._udp, self.router.store.entries, self._env.clock.monotonic
        assert udp is not None
        for _ in range(BATCH):
            try:
                data, sender = udp.recvfrom(DATAGRAM_MAX_BYTES)
            except (BlockingIOError, InterruptedError):
                return
            except OSError:
                continue  # an error of an earlier response, for example an unreachable port
            began_s = now()
            stored = entries.get(data[2:])
            if stored is None or stored.until_s <= began_s:
                if len(self._tasks) < UDP_TASKS_MAX and self._client_tasks[sender[0]] < CLIENT_TASKS_MAX:
                    self._client_tasks[sender[0]] += 1
                    self._tasks.add(asyncio.create_task(self._answer_datagram(udp, data, sender)))
                continue
            response = stored.versions[0] if stored.count == 1 else stored.next_version()
            _send(udp, data[:2] + response, sender)
            stored.add_hit(now() - began_s)

    async def _answer_datagram(self, udp: socket.socket, data: bytes, sender: Any) -> None:
        try:
            response = await self.router.respond(data, _client(sender, tcp=False))
        finally:
            self._tasks.discard(asyncio.current_task())  # a callback would cost another step of the loop
            self._client_tasks[sender[0]] -= 1
            if not self._client_tasks[sender[0]]:
                del self._client_tasks[sender[0]]
        if response is not None and udp.fileno() >= 0:
            _send(udp, response, sender)

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answers the queries of a connection, each with its length as prefix (RFC 7766). Closes it if it is idle."""
        client, pace = _client(writer.get_extra_info("peername"), tcp=True), Pace()
        if not self._make_room(client.address):
            writer.close()
            return
        self._connections.setdefault(client.address, []).append(writer)
        set_owner(client.address)
        try:
            while True:
                async with asyncio.timeout(TCP_IDLE_S):
                    (length,) = struct.unpack("!H", await reader.readexactly(2))
                    packet = await reader.readexactly(length)
                response = await self.router.respond(packet, client)
                if response is None or writer.is_closing():
                    return
                writer.write(struct.pack("!H", len(response)) + response)
                await writer.drain()
                if pace.is_due():  # reading does not wait if the client has sent many queries at once
                    await pace.pause()
        except (TimeoutError, asyncio.IncompleteReadError, ConnectionError):
            return
        finally:
            self._forget(client.address, writer)
            writer.close()

    def _make_room(self, address: str) -> bool:
        """Returns whether the client may open another connection."""
        if sum(map(len, self._connections.values())) < TCP_CONNECTIONS_MAX:
            return True
        largest, writers = max(self._connections.items(), key=lambda item: len(item[1]))
        if len(writers) <= len(self._connections.get(address, ())) + 1:
            return False
        writers[0].transport.abort()
        self._forget(largest, writers[0])
        return True

    def _forget(self, address: str, writer: asyncio.StreamWriter) -> None:
        if others := [other for other in self._connections.pop(address, ()) if other is not writer]:
            self._connections[address] = others


def _open_datagram_socket(address: str, port: int) -> socket.socket:
    """Raises OSError."""
    if address in WILDCARDS:
        return open_wildcard(socket.SOCK_DGRAM, port)
    opened = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        opened.setblocking(False)
        bind(opened, address, port)
    except OSError:
        opened.close()
        raise
    return opened


def _send(udp: socket.socket, response: bytes, sender: Any) -> None:
    try:
        udp.sendto(response, sender)
    except OSError:
        return  # the client is gone, or the buffer is full


def _client(sender: Any, *, tcp: bool) -> Client:
    return Client(read_client_address(sender[0]), sender[1], tcp)
