"""Compares the apiserver's processor time for a GET and for a watch event over HTTP/2 with that over HTTP/1.1.

    python benchmarks/bench_http2.py [--rounds N]        exits with 1 if HTTP/2 costs more than 1.3 times as much

The requests have the headers of client-go, and HTTP/2 compresses them as Go does. Each GET names another pod, so its
header block is never the same as the previous one. Both versions alternate on the same server.
"""

import argparse
import asyncio
import ssl
import statistics
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path

import hpack
import uvloop
from loads.http_load import CONFIG_MAPS, PODS, pod, pod_name
from peers.apiservers import CLIENT_TOKEN, Cluster, Peer, running

from k8sfromscratch.core.protocols.rpc import http2

RATIO_MAX = 1.3
POD_COUNT, GETS, WATCHES, CHANGES = 200, 1600, 100, 40
HEADERS = [
    ("authorization", f"Bearer {CLIENT_TOKEN}"),
    ("accept", "application/json, */*"),
    ("user-agent", "operator/v1.0.0 (linux/amd64) kubernetes/0123456"),
    ("accept-encoding", "gzip"),
]
MARK = b'"mark":"'


class Http1Client:
    """One connection, with one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    def encode(self, path: str) -> bytes:
        lines = [f"GET {path} HTTP/1.1", "Host: 127.0.0.1", *(f"{name.title()}: {value}" for name, value in HEADERS)]
        return "\r\n".join([*lines, "", ""]).encode()

    def send(self, request: bytes) -> None:
        self.writer.write(request)

    async def wait_for_responses(self, *, is_watch: bool = False) -> int:
        """Returns the number of responses that have ended, or of watches that have begun."""
        head = await self.reader.readuntil(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 200"), head
        if not is_watch:
            await self.reader.readexactly(int(head.partition(b"Content-Length: ")[2].split()[0]))
        return 1

    async def wait_for_events(self, count: int) -> None:
        rest = b""
        while count > 0:
            data = await self.reader.read(2**20)
            assert data, "the server has closed the connection"
            count -= (rest + data).count(MARK)
            rest = data[1 - len(MARK) :]


class Http2Client(Http1Client):
    """One connection, with many requests at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(reader, writer)
        self.http, self.encoder = http2.Http2Connection(client=True), hpack.Encoder()

    def encode(self, path: str) -> bytes:
        start = [(":authority", "127.0.0.1"), (":method", "GET"), (":path", path), (":scheme", "https")]
        return self.encoder.encode(start + HEADERS)

    def send(self, request: bytes) -> None:
        self.http.open_stream(request, end=True)
        self.writer.write(self.http.take_output())

    async def wait_for_responses(self, *, is_watch: bool = False) -> int:
        count = 0
        for event in self.http.receive(await self.reader.read(2**20)):
            assert isinstance(event, http2.HeadersReceived | http2.DataReceived), event
            if isinstance(event, http2.HeadersReceived):
                assert event.headers[0] == (":status", "200"), event
            count += is_watch or event.ended
        assert not self.reader.at_eof(), "the server has closed the connection"
        return count


@asynccontextmanager
async def connect(cluster: Cluster, version: str, count: int) -> AsyncIterator[list[Http1Client]]:
    context = ssl.create_default_context(cafile=cluster.ca_file)
    context.set_alpn_protocols([version])
    async with AsyncExitStack() as stack:
        clients = []
        for _ in range(count):
            reader, writer = await asyncio.open_connection("127.0.0.1", cluster.port, ssl=context)
            stack.callback(writer.transport.abort)
            assert writer.get_extra_info("ssl_object").selected_alpn_protocol() == version
            clients.append((Http2Client if version == "h2" else Http1Client)(reader, writer))
        yield clients


def read_cpu_s(cluster: Cluster) -> float:
    """Returns the processor time of the apiserver's event loop. It is more exact than that in /proc/PID/stat."""
    return int(Path(f"/proc/{cluster.apiserver.pid}/schedstat").read_text().split()[0]) / 1e9


async def measure_gets(cluster: Cluster, version: str, *, concurrent: int) -> float:
    """Returns the seconds for one GET. HTTP/1.1 needs a connection for each concurrent request."""

    async def send_all(client: Http1Client, requests: list[bytes], streams: int) -> None:
        sent = answered = 0
        while answered < len(requests):
            for request in requests[sent : answered + streams]:
                client.send(request)
                sent += 1
            answered += await client.wait_for_responses()

    async with connect(cluster, version, 1 if version == "h2" else concurrent) as clients:
        paths = [f"{PODS}/{pod_name(index % POD_COUNT)}" for index in range(GETS // len(clients))]
        jobs = [send_all(each, list(map(each.encode, paths)), concurrent // len(clients)) for each in clients]
        before_s = read_cpu_s(cluster)
        await asyncio.gather(*jobs)
        return (read_cpu_s(cluster) - before_s) / GETS


async def measure_events(cluster: Cluster, version: str, *, is_shared: bool) -> float:
    """Returns the seconds for one event to one watcher. They include a hundredth of the write that causes it."""

    def create_all() -> None:
        for _ in range(CHANGES):
            cluster.request(CONFIG_MAPS, {"metadata": {"generateName": "m-"}, "data": {"mark": "x" * 1000}})

    async with connect(cluster, version, 1 if version == "h2" and is_shared else WATCHES) as clients:
        streams = WATCHES // len(clients)
        for client in clients:
            for _ in range(streams):
                path = f"{CONFIG_MAPS}?watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan"
                client.send(client.encode(path))
            begun = 0
            while begun < streams:
                begun += await client.wait_for_responses(is_watch=True)
        before_s = read_cpu_s(cluster)
        await asyncio.gather(asyncio.to_thread(create_all), *(c.wait_for_events(CHANGES * streams) for c in clients))
        return (read_cpu_s(cluster) - before_s) / (CHANGES * WATCHES)


CASES: dict[str, Callable[[Cluster, str], Coroutine[None, None, float]]] = {
    "GET, one at a time": partial(measure_gets, concurrent=1),
    "GET, 16 at a time": partial(measure_gets, concurrent=16),
    f"watch event, {WATCHES} clients": partial(measure_events, is_shared=False),
    f"watch event, one client with {WATCHES} watches": partial(measure_events, is_shared=True),
}


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--rounds", type=int, default=7, help="the result is the median of this many measurements")
    rounds, has_missed = parser.parse_args().rounds, False
    with tempfile.TemporaryDirectory() as folder, running(Peer.OURS_ALL, Path(folder)) as cluster:
        for index in range(POD_COUNT):
            cluster.request(PODS, pod(index))
        print("| processor time of | HTTP/1.1 | HTTP/2 | ratio | goal |\n|---|---|---|---|---|")
        for name, measure in CASES.items():
            pairs = [[uvloop.run(measure(cluster, each)) for each in ("http/1.1", "h2")] for _ in range(rounds)]
            old_us, new_us = (statistics.median(column) * 1e6 for column in zip(*pairs, strict=True))
            ratio = statistics.median(new_s / old_s for old_s, new_s in pairs)
            has_missed |= ratio > RATIO_MAX
            goal = f"≤ {RATIO_MAX}{', missed' if ratio > RATIO_MAX else ''}"
            print(f"| {name} | {old_us:.1f} µs | {new_us:.1f} µs | {ratio:.2f} | {goal} |", flush=True)
    return int(has_missed)


if __name__ == "__main__":
    sys.exit(main())
