"""Probes of ServiceSLAs against a real HTTP server."""

import asyncio
from contextlib import suppress

import pytest

from k8sfromscratch.components.controller_manager.http_probe import probe_pod
from k8sfromscratch.core.sla.service import Target
from k8sfromscratch.core.sla.terms import Probe

POD = {"metadata": {"name": "web", "labels": {"pod-template-hash": "abc"}}, "status": {"podIP": "127.0.0.1"}}


@pytest.mark.parametrize(
    ("answer", "is_success"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", True),
        (b"HTTP/1.1 302 Found\r\nLocation: /x\r\nContent-Length: 0\r\n\r\n", True),
        (b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", False),
        (b"HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n", False),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 20\r\n\r\nok", False),
        (b"no HTTP\r\n\r\n", False),
        (b"", False),
    ],
    ids=["200", "redirect", "404", "500", "incomplete", "no HTTP", "closed"],
)
def test_only_a_complete_answer_is_a_success(answer, is_success):
    assert probe(answer).is_success is is_success


def test_the_duration_includes_the_answer_and_ends_with_the_timeout():
    assert 0.1 <= probe(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", delay_s=0.1).duration_s < 60
    late = probe(b"", delay_s=60, timeout_s=0.1)
    assert not late.is_success and 0.1 <= late.duration_s < 60


def test_a_refused_connection_is_a_failure():
    assert not asyncio.run(probe_pod(Target(POD, 1), Probe("/", None, "http", 1.0, 5.0))).is_success


def probe(answer, delay_s=0.0, timeout_s=60.0):
    async def respond(reader, writer):
        try:
            head = await reader.readuntil(b"\r\n\r\n")
            assert head.startswith(b"GET /work?n=1 HTTP/1.1\r\n")
            # Ends early if the probe closes its connection.
            with suppress(TimeoutError, ConnectionError):
                await asyncio.wait_for(reader.read(), delay_s)
            writer.write(answer)
        finally:
            writer.close()

    async def main():
        server = await asyncio.start_server(respond, "127.0.0.1", 0)
        async with server:
            port = server.sockets[0].getsockname()[1]
            return await probe_pod(Target(POD, port), Probe("/work?n=1", None, "http", 1.0, timeout_s))

    return asyncio.run(main())
