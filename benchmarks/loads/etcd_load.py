"""Sends the load to etcd that h2load cannot send: requests with many different keys, and watches.

    python etcd_load.py fill    --port P --count N     N Puts with different keys; prints a JSON object
    python etcd_load.py ranges  --port P --count N     N Ranges of different keys after `fill`; --keys in each
    python etcd_load.py fan-out --port P --count N     1,000 watches of one key, N fast Puts, then some at a steady pace
    python etcd_load.py hold    --port P               1,000 watches of other ranges until the input ends

A client library would limit the result, because a thousand watches receive a hundred thousand events a second.
Therefore the connections only count a marker that each value contains, and open flow-control windows that never fill.
"""

import argparse
import asyncio
import json
import random
import re
import struct
import sys
import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, cast

import hpack
import uvloop

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.rpc import frames
from k8sfromscratch.core.protocols.rpc.grpc import frame_message
from k8sfromscratch.core.protocols.rpc.headers import encode_headers
from k8sfromscratch.storage.channel import Channel

WATCHERS, WATCHING_CONNECTIONS = 1000, 20
CONNECTIONS, STREAMS = 8, 32
UNANSWERED = CONNECTIONS * STREAMS
"""Concurrent requests, the same number as in the h2load runs."""
READ_KEYS = 10_000
"""Number of keys from which the Ranges choose."""
STORM_UNANSWERED = 8
VALUE_BYTES, EVENT_VALUE_BYTES = 1024, 128
PACED_PER_S = 40
"""Results in 40,000 events a second, about half of what the slower server can handle."""
PACED = 200
"""Number of Puts whose events are timed. One percent of them is more than one."""
COMPLETE_S = 30.0
WINDOW_BYTES = 2**31 - 1
FRAME_BYTES = 16384
"""Upstream sends frames up to this size."""
WATCHED = b"watched/key"
MARK = b"kfs-event:"
_STAMP = re.compile(rb"kfs-event:(\d{20})")
_PUT = "/etcdserverpb.KV/Put"


def event_value() -> bytes:
    """Returns a value of fixed length that contains the current time."""
    return (MARK + b"%020d" % time.monotonic_ns()).ljust(EVENT_VALUE_BYTES, b"x")


def build_preface() -> bytes:
    settings = struct.pack("!HLHL", 0x4, WINDOW_BYTES, 0x5, 2**24 - 1)
    window = frames.frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!L", WINDOW_BYTES - 65535))
    return frames.PREFACE + frames.frame(frames.SETTINGS, 0, 0, settings) + window


def list_headers(method: str) -> list[tuple[str, str]]:
    target = [(":method", "POST"), (":scheme", "http"), (":path", method), (":authority", "127.0.0.1")]
    return [*target, ("content-type", "application/grpc"), ("te", "trailers")]


def build_request(number: int, header_block: bytes, message: Any, flags: int = 0) -> bytes:
    """Returns the frames of a connection's request with this number."""
    body = frame_message(message.SerializeToString())
    stream = 2 * number + 1
    head = frames.frame(frames.HEADERS, frames.END_HEADERS, stream, header_block)
    return head + frames.frame(frames.DATA, flags, stream, body)


class Reading(asyncio.Protocol):
    """A connection that keeps STREAMS Ranges unanswered. The result of `done` is the size of all responses."""

    def __init__(self, ranges: list[Any], done: asyncio.Future[int]) -> None:
        encoder, headers = hpack.Encoder(), list_headers("/etcdserverpb.KV/Range")
        first, later = encoder.encode(headers), encoder.encode(headers)
        self._requests = [
            build_request(number, later if number else first, each, frames.END_STREAM)
            for number, each in enumerate(ranges)
        ]
        self._done, self._rest = done, b""
        self._answered = self._received_bytes = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self._transport.write(build_preface())

    def connection_lost(self, error: Exception | None) -> None:
        if not self._done.done():
            self._done.set_exception(error or ConnectionError("the server has closed the connection"))

    def start(self) -> None:
        self._transport.write(b"".join(self._requests[:STREAMS]))

    def data_received(self, data: bytes) -> None:
        data, at, before = self._rest + data, 0, self._answered
        while len(data) - at >= 9:
            size_high, size_low, kind, flags, _ = frames.HEAD.unpack_from(data, at)
            behind = at + 9 + (size_high << 8 | size_low)
            if behind > len(data):
                break
            if kind == frames.DATA:
                self._received_bytes += behind - at - 9
            elif kind == frames.HEADERS:
                self._answered += flags & frames.END_STREAM
            at = behind
        self._rest = data[at:]
        self._transport.write(b"".join(self._requests[before + STREAMS : self._answered + STREAMS]))
        if before < self._answered == len(self._requests):
            self._done.set_result(self._received_bytes)


class Watching(asyncio.Protocol):
    """A connection with some of the watches. `came` is called with the number of received events."""

    def __init__(self, watches: Iterable[Any], came: Callable[[int], None]) -> None:
        self._watches, self._came = list(watches), came
        self._rest = b""
        self._cut: dict[bytes, bytes] = {}
        self.lags_s: list[float] | None = None
        """Delays of the events, or None if they are not measured. Measuring costs more than counting."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        block = encode_headers(list_headers("/etcdserverpb.Watch/Watch"))
        requests = [
            build_request(number, block, m.WatchRequest(create_request=watch))
            for number, watch in enumerate(self._watches)
        ]
        cast("asyncio.Transport", transport).write(build_preface() + b"".join(requests))

    def data_received(self, data: bytes) -> None:
        data = self._rest + data
        at, end, found = 0, len(data), 0
        while end - at >= 9:
            size = int.from_bytes(data[at : at + 3], "big")
            behind = at + 9 + size
            if behind > end:
                break
            if size and data[at + 3] == frames.DATA:
                stream = data[at + 5 : at + 9]
                payload = self._cut.pop(stream, b"") + data[at + 9 : behind]
                found += payload.count(MARK)
                # the message continues in the next frame, and a marker may be split between both
                if size >= FRAME_BYTES:
                    self._cut[stream] = payload[-len(MARK) + 1 :]
            at = behind
        if self.lags_s is not None:
            now = time.monotonic_ns()
            self.lags_s += [(now - int(stamp)) / 1e9 for stamp in _STAMP.findall(data, 0, at)]
        self._rest = data[at:]
        if found:
            self._came(found)


class Watchers:
    """All watches, with a common count of events."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.events = 0
        self._wanted, self._enough = 0, asyncio.Event()
        self._connections: list[Watching] = []

    async def open(self, watches: list[Any]) -> None:
        loop = asyncio.get_running_loop()
        for number in range(WATCHING_CONNECTIONS):
            mine = watches[number::WATCHING_CONNECTIONS]
            _, protocol = await loop.create_connection(partial(Watching, mine, self._came), "127.0.0.1", self._port)
            self._connections.append(protocol)

    def time_lags(self) -> list[float]:
        """Starts to measure the delay of each event. Returns the list of delays."""
        lags_s: list[float] = []
        for each in self._connections:
            each.lags_s = lags_s
        return lags_s

    async def complete(self, events: int) -> None:
        """Waits until the total number of events is reached. Raises TimeoutError."""
        self._wanted = events
        if self.events < events:
            self._enough.clear()
            async with asyncio.timeout(COMPLETE_S):
                await self._enough.wait()
        if self.events > events:
            raise SystemExit(f"{self.events} events were received, but only {events} were sent")

    def _came(self, count: int) -> None:
        self.events += count
        if self.events >= self._wanted:
            self._enough.set()


async def put_all(channel: Channel, requests: Iterable[Callable[[], bytes]], unanswered: int) -> None:
    """Sends all requests, with `unanswered` of them in parallel."""
    turn = iter(requests)

    async def one_after_the_other() -> None:
        for request in turn:
            await channel.call(_PUT, request())

    async with asyncio.TaskGroup() as tasks:
        for _ in range(unanswered):
            tasks.create_task(one_after_the_other())


def _event() -> bytes:
    return bytes(m.PutRequest(key=WATCHED, value=event_value()).SerializeToString())


def _fills(count: int) -> Iterable[Callable[[], bytes]]:
    value = b"x" * VALUE_BYTES
    for number in range(count):
        yield lambda number=number: m.PutRequest(key=b"fill/%08d" % number, value=value).SerializeToString()  # type: ignore[misc]


async def fill(port: int, count: int) -> dict[str, float]:
    channel = Channel([f"http://127.0.0.1:{port}"])
    began_s = time.monotonic()
    await put_all(channel, _fills(count), UNANSWERED)
    took_s = time.monotonic() - began_s
    await channel.close()
    return {"per_s": count / took_s}


async def read_ranges(port: int, count: int, keys: int, *, is_serializable: bool) -> dict[str, float]:
    loop, rng = asyncio.get_running_loop(), random.Random(1)

    def draw_range() -> Any:
        first = rng.randrange(READ_KEYS - keys + 1)
        end = b"fill/%08d" % (first + keys) if keys > 1 else b""
        return m.RangeRequest(key=b"fill/%08d" % first, range_end=end, serializable=is_serializable)

    results = [loop.create_future() for _ in range(CONNECTIONS)]
    each = count // CONNECTIONS
    readers = [partial(Reading, [draw_range() for _ in range(each)], done) for done in results]
    connections = [await loop.create_connection(reader, "127.0.0.1", port) for reader in readers]
    began_s, began_cpu_s = time.monotonic(), time.process_time()
    for _, reading in connections:
        reading.start()
    received_bytes = sum(await asyncio.gather(*results))
    took_s, cpu_s, sent = time.monotonic() - began_s, time.process_time() - began_cpu_s, each * CONNECTIONS
    if received_bytes < sent * keys * VALUE_BYTES:
        raise SystemExit(f"the responses have only {received_bytes} bytes")
    return {"per_s": sent / took_s, "generator_cpu_us": cpu_s / sent * 1e6, "generator_busy": cpu_s / took_s}


async def fan_out(port: int, count: int) -> dict[str, float]:
    channel, watchers = Channel([f"http://127.0.0.1:{port}"]), Watchers(port)
    answer = m.RangeResponse.FromString(
        await channel.call("/etcdserverpb.KV/Range", m.RangeRequest(key=WATCHED).SerializeToString())
    )
    await watchers.open([m.WatchCreateRequest(key=WATCHED, start_revision=answer.header.revision + 1)] * WATCHERS)
    await put_all(channel, [_event], 1)
    await watchers.complete(WATCHERS)
    began_s, began_cpu_s = time.monotonic(), time.process_time()
    await put_all(channel, [_event] * count, STORM_UNANSWERED)
    await watchers.complete((count + 1) * WATCHERS)
    took_s, cpu_s = time.monotonic() - began_s, time.process_time() - began_cpu_s
    lags_s = watchers.time_lags()
    start_s = time.monotonic()
    async with asyncio.TaskGroup() as tasks:
        for number in range(PACED):
            await asyncio.sleep(max(start_s + number / PACED_PER_S - time.monotonic(), 0))
            tasks.create_task(channel.call(_PUT, _event()))
    await watchers.complete((count + 1 + PACED) * WATCHERS)
    await channel.close()
    lags_s.sort()
    return {
        "per_s": count * WATCHERS / took_s,
        "lag_p50_ms": lags_s[len(lags_s) // 2] * 1e3,
        "lag_p99_ms": lags_s[len(lags_s) * 99 // 100] * 1e3,
        "generator_cpu_us": cpu_s / (count * WATCHERS) * 1e6,
        "generator_busy": cpu_s / took_s,
    }


async def hold(port: int) -> dict[str, float]:
    """Creates the watches and sends one event to each to check that they exist. Keeps them until the input ends."""
    channel, watchers = Channel([f"http://127.0.0.1:{port}"]), Watchers(port)
    answer = m.RangeResponse.FromString(
        await channel.call("/etcdserverpb.KV/Range", m.RangeRequest(key=WATCHED).SerializeToString())
    )
    since = answer.header.revision + 1
    folders = [b"held/%04d/" % number for number in range(WATCHERS)]
    await watchers.open(
        [m.WatchCreateRequest(key=folder, range_end=folder[:-1] + b"0", start_revision=since) for folder in folders]
    )
    await put_all(
        channel,
        [
            lambda key=folder + b"key": m.PutRequest(key=key, value=event_value()).SerializeToString()
            for folder in folders
        ],
        STORM_UNANSWERED,
    )
    await watchers.complete(WATCHERS)
    print("held", flush=True)
    await asyncio.to_thread(sys.stdin.read)
    await channel.close()
    return {"events": float(watchers.events)}


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("phase", choices=["fill", "ranges", "fan-out", "hold"])
    parser.add_argument("--port", type=int, required=True)
    parser.add_argument("--count", type=int, default=0)
    parser.add_argument("--keys", type=int, default=1)
    parser.add_argument("--serializable", action="store_true")
    given = parser.parse_args()
    match given.phase:
        case "fill":
            work = fill(given.port, given.count)
        case "ranges":
            work = read_ranges(given.port, given.count, given.keys, is_serializable=given.serializable)
        case "fan-out":
            work = fan_out(given.port, given.count)
        case _:
            work = hold(given.port)
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        print(json.dumps(runner.run(work)))


if __name__ == "__main__":
    main()
