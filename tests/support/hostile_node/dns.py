"""The packets that a hostile tenant's pods send to the cluster's DNS, and the answers of the tenant's own name server.

A message has at most 64 KiB. Larger sizes send several messages on one connection.
"""

import asyncio
import socket
import struct
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.dns.config import DnsFlags
from k8sfromscratch.components.dns.decisions.settings import read_configuration
from k8sfromscratch.components.dns.server import DnsServer
from k8sfromscratch.core.protocols.dns.records import AAAA, CNAME, IN, OPT, SOA, SRV, TXT, A
from tests.support.hostile_node.cases import Case, Work, repeat
from tests.support.hostile_node.pod_answers import reject_logged_errors
from tests.support.hostile_node.servers import exchange
from tests.support.programs.ports import free_port

_MESSAGE_BYTES_MAX = 65_000
_DATAGRAM_BYTES_MAX = 4096
_LONG_NAME = b"\1a" * 126 + b"\0"
_POINTER = b"\xc0\x0c"
"""Refers to the name of the question."""
_COREFILE = """
.:53 {{
    template IN ANY local {{
        rcode NXDOMAIN
    }}
    forward . 127.0.0.1:{port} {{
        force_tcp
    }}
    cache 30
    loadbalance
}}
"""


def build_query(name: bytes = b"\5local\0", records: bytes = b"", count: int = 0, kind: int = A) -> bytes:
    return struct.pack("!6H", 1, 0x100, 1, 0, 0, count) + name + struct.pack("!HH", kind, IN) + records


def frame(message: bytes) -> bytes:
    return struct.pack("!H", len(message)) + message


def _build_record(name: bytes, kind: int, data: bytes = b"") -> bytes:
    return name + struct.pack("!HHIH", kind, IN, 30, len(data)) + data


def _fill_query(record: bytes, size_bytes: int) -> bytes:
    count = size_bytes // len(record)
    return build_query(b"\1a" * 120 + b"\5local\0", record * count, count)


_QUERIES: dict[str, Callable[[int], bytes]] = {
    "short": lambda n: build_query(),
    "long name": lambda n: build_query(b"\1a" * 120 + b"\5local\0"),
    "odd name": lambda n: build_query(b"\5\xff\0.\n%\5local\0", kind=65535),
    "name in the header": lambda n: build_query(b"\5local\xc0\x00"),
    "name that refers to itself": lambda n: build_query(b"\1a" + _POINTER),
    "many records": lambda n: _fill_query(_build_record(b"\0", A), n),
    "many pointers": lambda n: _fill_query(_build_record(_POINTER, A), n),
    "many long names": lambda n: _fill_query(_build_record(_LONG_NAME, A), n),
    "many options": lambda n: build_query(records=_build_record(b"\0", OPT, repeat(b"\0\1\0\0", n)), count=1),
    "missing records": lambda n: build_query(count=65535),
    "no DNS": lambda n: repeat(b"\x7f", n),
}
_RECORDS = {
    "addresses": _build_record(_POINTER, A, bytes(4)),
    "IPv6 addresses": _build_record(_POINTER, AAAA, bytes(16)),
    "aliases": _build_record(_POINTER, CNAME, _POINTER),
    "services": _build_record(_POINTER, SRV, bytes(6) + _POINTER),
    "zones": _build_record(_POINTER, SOA, _POINTER * 2 + bytes(20)),
    "empty texts": _build_record(_POINTER, TXT, bytes(1000)),
    "cut texts": _build_record(_POINTER, TXT, b"\xff"),
    "unknown types": _build_record(_POINTER, 65280),
    "options": _build_record(b"\0", OPT),
}
"""The records with which the tenant's name server fills its answers. Each pointer stands for the longest name."""


@asynccontextmanager
async def run_server(answer: bytes = b"") -> AsyncIterator[int]:
    """Yields the port of a DNS server. It answers for `local` itself. The name server for all others sends `answer`."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                query = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
                writer.write(frame(query[:2] + answer[2:]) if answer else b"")

    unused: Any = None
    flags = DnsFlags(bind_address="127.0.0.1", port=free_port(), http_endpoints=False)
    server = DnsServer(flags, Env(), CollectorRegistry(), unused, unused, lambda *_: None)
    async with await asyncio.start_server(respond, "127.0.0.1", 0) as other:
        text = _COREFILE.format(port=other.sockets[0].getsockname()[1])
        await server.apply(read_configuration(text, "Corefile", read_files=unused, read_nameservers=unused))
        try:
            yield flags.port
        finally:
            await server.close()


async def _send_by_tcp(port: int, stream: bytes) -> None:
    with reject_logged_errors():
        assert await asyncio.to_thread(exchange, port, stream, closes=True), "the pod gets no answer"


@asynccontextmanager
async def _prepare_tcp(shape: str, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    stream = repeat(frame(_QUERIES[shape](min(size_bytes, _MESSAGE_BYTES_MAX))), size_bytes)
    async with run_server() as port:
        yield partial(_send_by_tcp, port, stream)


@asynccontextmanager
async def _prepare_udp(shape: str, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    packet, loop = _QUERIES[shape](_DATAGRAM_BYTES_MAX - 300), asyncio.get_running_loop()
    count, burst = size_bytes // _DATAGRAM_BYTES_MAX + 1, 32  # a burst fits into the buffers of both sockets

    async def work() -> None:
        with reject_logged_errors():
            for start in range(0, count, burst):
                sent = [pod.send(packet) for _ in range(min(burst, count - start))]
                for _ in sent:
                    await loop.sock_recv(pod, _DATAGRAM_BYTES_MAX)

    async with run_server() as port:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as pod:
            pod.setblocking(False)
            pod.connect(("127.0.0.1", port))
            yield work


@asynccontextmanager
async def _prepare_answer(shape: str, size_bytes: int, _: Path) -> AsyncIterator[Work]:
    """The pod asks twice, so that the second answer can come from the cache."""
    record = _RECORDS[shape]
    count, query = min(size_bytes, _MESSAGE_BYTES_MAX) // len(record), build_query(_LONG_NAME, kind=255)
    async with run_server(struct.pack("!6H", 0, 0x8180, 1, count, 0, 0) + query[12:] + record * count) as port:
        yield partial(_send_by_tcp, port, frame(query) * 2)


def generate_cases() -> Iterator[Case]:
    for shape in _QUERIES:
        yield Case(f"dns: TCP query ({shape})", partial(_prepare_tcp, shape))
        yield Case(f"dns: UDP query ({shape})", partial(_prepare_udp, shape))
    for shape in _RECORDS:
        yield Case(f"dns: answer ({shape})", partial(_prepare_answer, shape))
