"""A connection without a socket, with arbitrary bytes that are split at arbitrary positions."""

import asyncio
import logging
from collections.abc import Sequence
from itertools import pairwise

import orjson
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from k8sfromscratch.component_base.http import head as http_head
from k8sfromscratch.component_base.http.connection import PIPELINED_MAX, HttpConnection
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.shared import Shared
from tests.support.cluster.component_base.http_connection import Wire, echo
from tests.support.effort import choose

BODY_MAX_BYTES = 1000
TURNS = 200
"""Waits until everything that was sent has been answered."""


def exchanged(pieces: Sequence[bytes]) -> Wire:
    async def main() -> Wire:
        wire = Wire()
        connection = HttpConnection(Shared(echo, BODY_MAX_BYTES))
        connection.connection_made(wire)
        for piece in pieces:
            connection.data_received(piece)
            await asyncio.sleep(0)
        for _ in range(TURNS):
            if not connection.is_busy:
                break
            await asyncio.sleep(0)
        connection.connection_lost(None)
        await asyncio.sleep(0)
        return wire

    return asyncio.run(main())


SENT = (
    b"GET /a%20b?x=1&x=%32 HTTP/1.1\r\nHost: h\r\n\r\n"
    b"POST /sized HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\nhello"
    b"PUT /chunked HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\n"
    b"DELETE /last HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
)


def without_dates(sent: bytes) -> bytes:
    return b"\r\n".join(line for line in sent.split(b"\r\n") if not line.startswith(b"Date: "))


@settings(max_examples=choose(10, search=60))
@given(st.sets(st.integers(min_value=1, max_value=len(SENT) - 1), max_size=12))
def test_requests_can_be_split_at_any_position(cuts: set[int]) -> None:
    bounds = [0, *sorted(cuts), len(SENT)]
    wire = exchanged([SENT[start:end] for start, end in pairwise(bounds)])
    said = [
        orjson.loads(part[part.index(b"{") : part.rindex(b"}") + 1]) for part in wire.sent.split(b"HTTP/1.1 200 OK")[1:]
    ]
    assert [(one["method"], one["path"], one["query"], one["body"]) for one in said] == [
        ("GET", "/a b", {"x": ["1", "2"]}, ""),
        ("POST", "/sized", {}, "hello"),
        ("PUT", "/chunked", {}, "abcde"),
        ("DELETE", "/last", {}, ""),
    ]
    assert wire.closed and without_dates(wire.sent) == without_dates(exchanged([SENT]).sent)


LINES = st.sampled_from(
    [
        b"GET / HTTP/1.1",
        b"GET  HTTP/1.1",
        b"POST /x HTTP/1.0",
        b"OPTIONS * HTTP/1.1",
        b"CONNECT h:1 HTTP/1.1",
        b"PRI * HTTP/2.0",
        b"Host: h",
        b"Content-Length: 3",
        b"Content-Length: -1",
        b"Content-Length: 99999999999999999999",
        b"Transfer-Encoding: chunked",
        b"Transfer-Encoding: gzip, chunked",
        b"Connection: upgrade",
        b"Upgrade: h2c",
        b"Expect: 100-continue",
        b"X-Bytes: \xff\x00\xfe",
        b" folded",
        b"abc",
        b"3",
        b"0",
        b"",
    ]
)


@settings(max_examples=choose(40, search=300))
@given(
    st.one_of(st.binary(max_size=200), st.lists(LINES, max_size=12).map(b"\r\n".join)),
    st.integers(min_value=1, max_value=50),
)
def test_no_input_causes_an_internal_error(sent: bytes, step: int) -> None:
    logger = logging.getLogger("k8sfromscratch.component_base")
    faults: list[logging.LogRecord] = []
    handler = logging.Handler(logging.WARNING)
    handler.emit = faults.append
    logger.addHandler(handler)
    try:
        wire = exchanged([sent[at : at + step] for at in range(0, len(sent), step)])
    finally:
        logger.removeHandler(handler)
    assert not faults and not wire.aborted
    statuses = [int(part[:3]) for part in wire.sent.split(b"HTTP/1.1 ")[1:]]
    assert all(status in (100, 200, 400, 413) for status in statuses)
    if statuses and statuses[-1] >= 400:
        assert wire.closed, "after an invalid request, the start of the next one is unknown"


@pytest.mark.parametrize(
    "head",
    [
        b"GET /" + b"x" * 200_000,
        b"GET / HTTP/1.1\r\nX: " + b"y" * 200_000,
        b"GET / HTTP/1.1\r\n" + b"X: y\r\n" * 50_000,
    ],
)
def test_an_endless_head_is_rejected(head: bytes) -> None:
    wire = exchanged([head[at : at + 10_000] for at in range(0, len(head), 10_000)])
    assert wire.sent.startswith(b"HTTP/1.1 400") and wire.closed


def test_the_target_contains_no_host() -> None:
    assert http_head.target(b"http://evil:99/api%2F1?x=1") == ("/api%2F1?x=1", "/api/1", {"x": ["1"]})
    assert http_head.target(b"http://evil")[0] == "/"
    assert http_head.target(b"/a%20b?x=%32")[0] == "/a%20b?x=%32"
    assert http_head.target(b"/a#b/exec?x=1") == ("/a", "/a", {})


BODY = b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.mark.parametrize(
    "endless", [b"0\r\nX: " + b"y" * 200_000, b"1;" + b"x" * 200_000, b"1\r\na\r\n0\r\n" + b"X: y\r\n" * 40_000]
)
def test_the_framing_of_a_body_is_limited(endless: bytes) -> None:
    sent = BODY + endless
    wire = exchanged([sent[at : at + 10_000] for at in range(0, len(sent), 10_000)])
    assert wire.sent.startswith(b"HTTP/1.1 413") and wire.closed


def test_nothing_is_buffered_behind_a_waiting_upgrade() -> None:
    async def main() -> None:
        held = asyncio.Event()

        async def handler(request: Request) -> Response:
            if request.path == "/slow":
                await held.wait()
            return Response(200, b"")

        wire = Wire()
        connection = HttpConnection(Shared(handler, BODY_MAX_BYTES))
        connection.connection_made(wire)
        quick, slow = b"GET / HTTP/1.1\r\nHost: h\r\n\r\n", b"GET /slow HTTP/1.1\r\nHost: h\r\n\r\n"
        upgrade = b"GET / HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n"
        connection.data_received(quick * 10 + slow + quick * PIPELINED_MAX + upgrade)
        for _ in range(TURNS):
            await asyncio.sleep(0)
        held.set()
        while wire.sent.count(b"HTTP/1.1 200") < 20:
            assert wire.paused
            await asyncio.sleep(0)
        while not wire.closed:
            await asyncio.sleep(0)
        connection.connection_lost(None)

    asyncio.run(main())
