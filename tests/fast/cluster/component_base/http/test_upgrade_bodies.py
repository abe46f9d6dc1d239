"""Requests that have a body and offer an upgrade, as `curl --http2` and Java's client send them."""

import asyncio
import re

import pytest

from k8sfromscratch.component_base.http.connection import HttpConnection
from k8sfromscratch.component_base.http.shared import BODY_READ_S, Shared
from tests.support.cluster.component_base.http_connection import Wire, echo
from tests.support.faults.virtual import run_virtual
from tests.support.growth.cycles import find_cycles

HEAD = b"DELETE /a HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n"
CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n"
NEXT = b"POST /smuggled HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nz"
LARGE = b"x" * 0x10000
CASES = {
    "length": (b"Content-Length: 3\r\n\r\nabc", 200, b"abc"),
    "chunks": (CHUNKED + b"1\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n", 200, b"abc"),
    "no chunks": (CHUNKED + b"0\r\n\r\n", 200, b""),
    "large": (b"Content-Length: 65536\r\n\r\n" + LARGE, 200, LARGE),
    "large chunk": (CHUNKED + b"10000\r\n" + LARGE + b"\r\n0\r\n\r\n", 200, LARGE),
    "too large": (CHUNKED + b"20000\r\n" + 2 * LARGE + b"\r\n0\r\n\r\n", 413, None),
    "incomplete": (b"Content-Length: 300\r\n\r\n", 504, None),
    "invalid chunk": (CHUNKED + b"1\r\nabc\r\n", 400, None),
    "length and chunks": (b"Content-Length: 5\r\n" + CHUNKED + b"0\r\n\r\n", 400, None),
    "unknown encoding": (b"Transfer-Encoding: gzip\r\n\r\n", 400, None),
}


@pytest.mark.parametrize("parts", [1, 3, 200])
@pytest.mark.parametrize("case", CASES)
def test_the_handler_gets_the_whole_body_and_no_request_follows(case, parts):
    rest, status, body = CASES[case]
    data, wire = HEAD + rest + NEXT, Wire()
    size = len(data) // parts + 1

    async def main(env):
        with find_cycles() as cycles:
            connection = HttpConnection(Shared(echo, 100_000))
            connection.connection_made(wire)
            for start in range(0, len(data), size):
                connection.data_received(data[start : start + size])
                await asyncio.sleep(0.001)
            await asyncio.sleep(BODY_READ_S + 1)
            connection.connection_lost(None)
            del connection
            await asyncio.sleep(1)
        assert "RequestReader" not in cycles

    run_virtual(main)
    assert re.findall(rb"HTTP/1.1 (\d+)", wire.sent) == [b"%d" % status] and wire.closed
    assert body is None or wire.sent.endswith(b'{"method":"DELETE","path":"/a","query":{},"body":"%s"}' % body)
