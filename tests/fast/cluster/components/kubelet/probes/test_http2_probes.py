"""HTTPS probes over HTTP/2, against a server that sends prepared frames."""

import asyncio
import ssl
import struct
from contextlib import closing, suppress

import pytest

from k8sfromscratch.components.kubelet.probes.http_get import BrokenBody, NoResponse, Response, fetch
from k8sfromscratch.core.protocols.rpc import frames
from k8sfromscratch.core.protocols.rpc.frames import DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, frame
from k8sfromscratch.core.protocols.rpc.headers import encode_headers
from tests.support.programs.kubelet_files import write_certificate


def build_head(status: str, *headers: tuple[str, str], flags: int = 0) -> bytes:
    return frame(HEADERS, END_HEADERS | flags, 1, encode_headers([(":status", status), *headers]))


async def exchange(folder, answer: bytes, timeout_s: float = 60, protocol: str = "h2") -> Response:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError):
            await reader.read(1)
            writer.write(answer)
            await reader.read()

    files, tls = write_certificate(folder), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(files.cert_file, files.key_file)
    tls.set_alpn_protocols([protocol])
    async with await asyncio.start_server(handle, "127.0.0.1", 0, ssl=tls) as server:
        return await fetch(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}", (), timeout_s, is_hook=False)


BODY = frame(DATA, END_STREAM, 1, b"ok")
FAULTS = {
    "data first": (BODY, NoResponse, "malformed"),
    "bad status": (build_head("fine"), NoResponse, "malformed"),
    "bad header": (build_head("200", ("Upper", "case")), NoResponse, "malformed"),
    "only interim": (build_head("103", flags=END_STREAM), NoResponse, "malformed"),
    "refused": (frame(GOAWAY, 0, 0, struct.pack("!LL", 0, 2)), NoResponse, "closed with code 2"),
    "no frames": (b"HTTP/1.1 200 OK\r\n\r\n", NoResponse, "too large"),
    "endless pings": (frame(frames.PING, 0, 0, bytes(8)) * 40_000, NoResponse, "response exceeded"),
    "reset": (build_head("200") + frame(frames.RST_STREAM, 0, 1, bytes(4)), BrokenBody, "stream error"),
    "short body": (build_head("200", ("content-length", "3")) + BODY, BrokenBody, "Content-Length"),
}


@pytest.mark.parametrize(("answer", "error", "message"), FAULTS.values(), ids=FAULTS)
def test_a_faulty_answer_ends_the_probe(tmp_path, answer, error, message):
    with pytest.raises(error, match=message):
        asyncio.run(exchange(tmp_path, answer))


def test_a_response_can_follow_goaway_and_an_interim_response(tmp_path):
    answer = frame(GOAWAY, 0, 0, struct.pack("!LL", 1, 0)) + build_head("103") + build_head("200") + BODY
    assert asyncio.run(exchange(tmp_path, answer)) == (200, "ok")


def test_a_server_can_choose_http1(tmp_path):
    assert asyncio.run(exchange(tmp_path, b"HTTP/1.1 204 OK\r\n\r\n", protocol="http/1.1")) == (204, "")


def test_a_silent_server_causes_a_timeout(tmp_path):
    with pytest.raises(NoResponse, match="deadline exceeded"):
        asyncio.run(exchange(tmp_path, b"", timeout_s=0.5))
