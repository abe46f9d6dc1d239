"""The server reads a large body only for a handler that wants it, and a closed connection keeps nothing."""

import asyncio
import sys

import pytest

from k8sfromscratch.component_base.http.connection import HttpConnection
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.shared import Shared
from tests.support.cluster.component_base.http_connection import Wire
from tests.support.faults.virtual import run_virtual
from tests.support.growth.cycles import find_cycles

HALF = b"x" * 50_000
SIZED = (b"Content-Length: 100000\r\n\r\n" + HALF, HALF)
CHUNKED = (b"Transfer-Encoding: chunked\r\n\r\n186a0\r\n" + HALF, HALF + b"\r\n0\r\n\r\n")
EXPECTING = (b"Expect: 100-continue\r\nContent-Length: 100000\r\n\r\n", HALF * 2)
UPLOADS = pytest.mark.parametrize(("first", "rest"), [SIZED, CHUNKED, EXPECTING], ids=["sized", "chunked", "expecting"])


async def handle(request: Request) -> Response:
    """Needs one second for its decision."""
    await asyncio.sleep(1)
    return Response(200, b"<%d>" % len(await request.read_body())) if request.path == "/allowed" else Response(401)


def connect(sent: bytes, shared: Shared | None = None) -> tuple[HttpConnection, Wire]:
    connection, wire = HttpConnection(shared or Shared(handle, 120_000)), Wire()
    connection.connection_made(wire)
    connection.data_received(sent)
    return connection, wire


@UPLOADS
def test_a_request_is_refused_before_its_body_is_read(first, rest):
    async def main(env):
        connection, wire = connect(b"POST / HTTP/1.1\r\n" + first)
        assert wire.paused
        await asyncio.sleep(1.5)
        assert wire.sent.startswith(b"HTTP/1.1 401") and b"Connection: close" in wire.sent
        connection.data_received(rest + b"GET /allowed HTTP/1.1\r\n\r\n")
        await asyncio.sleep(5)
        assert wire.sent.count(b"HTTP/1.1") == 1 and wire.closed and not wire.paused

    run_virtual(main)


@UPLOADS
def test_an_allowed_body_is_read_and_the_next_request_follows(first, rest):
    async def main(env):
        start = b"POST /allowed HTTP/1.1\r\n" + first
        connection, wire = connect(start)
        for sent in (rest + start, rest):
            assert wire.paused
            await asyncio.sleep(25)
            assert not wire.paused
            connection.data_received(sent)
        await asyncio.sleep(60)
        assert wire.sent.count(b"<100000>") == 2 and not wire.closed
        assert wire.sent.count(b"100 Continue") == (2 if b"Expect" in first else 0)

    run_virtual(main)


@pytest.mark.parametrize(
    ("rest", "status"),
    [(b"x", 504), (HALF + b"\r\nzz", 400), (HALF + b"\r\n186a0\r\n" + HALF, 413)],
    ids=["late", "malformed", "large"],
)
def test_a_body_that_fails_later_gets_one_error(rest, status):
    async def main(env):
        connection, wire = connect(b"POST /allowed HTTP/1.1\r\n" + CHUNKED[0])
        await asyncio.sleep(2)
        connection.data_received(rest)
        await asyncio.sleep(60)
        assert wire.sent.startswith(b"HTTP/1.1 %d" % status) and wire.sent.count(b"HTTP/1.1") == 1 and wire.closed

    run_virtual(main)


@pytest.mark.parametrize("after_s", [0, 2, 60])
def test_a_closed_connection_needs_no_garbage_collection(after_s):
    async def abort(sent):
        connection, _ = connect(sent)
        await asyncio.sleep(after_s)
        connection.connection_lost(None)

    async def main(env):
        with find_cycles() as cycles:
            for path in (b"/", b"/allowed", b"http://["):
                for rest in (b"Half: a", b"\r\n", b"\0", b"Content-Length: 999999\r\n\r\n", SIZED[0], CHUNKED[0]):
                    await abort(b"POST %b HTTP/1.1\r\n%b" % (path, rest))
            await asyncio.sleep(100)
        assert not cycles

    run_virtual(main)


def test_an_idle_connection_does_not_keep_its_last_body():
    bodies = []

    async def echo(request):
        bodies.append(request.body)
        return Response(200, request.body)

    async def main(env):
        _, wire = connect(b"POST / HTTP/1.1\r\nContent-Length: 4\r\n\r\nbody", Shared(echo, 9))
        await asyncio.sleep(1)
        bodies.append(bytes(4))
        served, unused = map(sys.getrefcount, bodies)
        assert wire.sent.endswith(b"body") and served == unused

    run_virtual(main)
