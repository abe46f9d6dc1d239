"""The name server in a program's private network.

The cluster's DNS gets each question first, because its Corefile can define any name. If it does not know a name outside
of the cluster's domain, the name servers of this computer answer.
"""

import asyncio
import contextlib
import socket
from pathlib import Path

from k8sfromscratch.component_base.dns_exchange import exchange_by_udp
from k8sfromscratch.core.containers.names import parse_resolv_conf
from k8sfromscratch.core.protocols.dns import message
from k8sfromscratch.core.protocols.dns.encoded import build_answer
from k8sfromscratch.core.protocols.dns.forwarding import Upstream
from k8sfromscratch.core.protocols.dns.names import is_below, parse_name
from k8sfromscratch.core.protocols.dns.records import FormatError
from k8sfromscratch.tools.develop.agent.streams import Tasks, Tcp, dial, listen
from k8sfromscratch.tools.develop.dns_stream import exchange, read_packet, write_packet
from k8sfromscratch.tools.develop.session import NAME_TIMEOUT_S, Session

EXCHANGE_TIMEOUT_S = 3.0
"""For each server. The C library repeats its question after 5 s."""


class NameServer:
    """`searches` are the search domains of the cluster, and then those of this computer."""

    def __init__(self, session: Session, tasks: Tasks, resolv_conf: Path = Path("/etc/resolv.conf")) -> None:
        self._session, self._tasks = session, tasks
        self._domain = parse_name(session.searches[-1])
        own = parse_resolv_conf(resolv_conf.read_text() if resolv_conf.exists() else "")
        self._own_servers = own.servers or ("127.0.0.1",)
        self.searches = [*session.searches, *own.searches]

    async def listen(self, stack: contextlib.AsyncExitStack, udp: socket.socket, tcp: socket.socket) -> None:
        async def answer(packet: bytes, client: object) -> None:
            transport.sendto(await self._answer(packet, is_tcp=False), client)  # type: ignore[arg-type]

        class Receiver(asyncio.DatagramProtocol):
            def datagram_received(_, data: bytes, addr: object) -> None:
                self._tasks.start(answer(data, addr))

        transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(Receiver, sock=udp)
        stack.callback(transport.close)
        stack.callback((await listen(self._tasks, self._serve_tcp, sock=tcp)).close)

    async def _serve_tcp(self, client: Tcp) -> None:
        received = bytearray()
        while packet := await read_packet(client, received):
            await write_packet(client, await self._answer(packet, is_tcp=True))

    async def _answer(self, packet: bytes, *, is_tcp: bool) -> bytes:
        try:
            query = message.parse_query(packet)
        except FormatError as error:
            return message.build_error(error.ident or 0, error.rcode)
        size_max = message.TCP_SIZE_BYTES if is_tcp else query.udp_size_bytes
        is_clusters = is_below(query.name, self._domain)
        answer = await self._session.ask_name_server(query, EXCHANGE_TIMEOUT_S if is_clusters else NAME_TIMEOUT_S)
        if not is_clusters and answer.rcode != message.NOERROR:
            for server in self._own_servers:
                with contextlib.suppress(OSError):
                    if is_tcp:
                        return await exchange(dial(server, 53), packet, EXCHANGE_TIMEOUT_S)
                    return await exchange_by_udp(Upstream(server), packet, EXCHANGE_TIMEOUT_S)
        return build_answer(query, answer, size_max)
