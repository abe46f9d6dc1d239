"""The bytes that slow and aborting clients send, with HTTP/1.1 and with HTTP/2."""

import ssl
import struct
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

import hpack

from k8sfromscratch.core.protocols.rpc import frames

MAPS = "/api/v1/namespaces/default/configmaps"
TENANTS = [f"tenant-{number}" for number in range(10)]
STREAMS = 100
"""The most that the apiserver accepts on one connection."""


@dataclass(frozen=True)
class Client:
    """Sends its bytes, and reads nothing."""

    sent: bytes
    aborts: bool = False
    has_tls: bool = True

    @property
    def protocol(self) -> str:
        return "h2" if self.sent.startswith(frames.PREFACE) else "http/1.1"


def build_client_hello() -> bytes:
    output = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), output, server_hostname="a").do_handshake()
    return output.read()


def build_head(line: str, token: str, *headers: str) -> bytes:
    credentials = [f"Authorization: Bearer {token}"] if token else []
    return "\r\n".join((f"{line} HTTP/1.1", "Host: a", *credentials, *headers, "", "")).encode()


def build_streams(count: int, path: str, token: str, *, sent_bytes: int = 0, window_bytes: int = 65_535) -> bytes:
    """Returns the frames of GETs, or of POSTs whose bodies stop after `sent_bytes`."""
    fields = {":method": "POST" if sent_bytes else "GET", ":scheme": "https", ":authority": "a", ":path": path}
    fields |= {"authorization": f"Bearer {token}"} if token else {}
    encoder, settings = hpack.Encoder(), struct.pack("!HL", frames.INITIAL_WINDOW_SIZE, window_bytes)
    parts = [frames.PREFACE, frames.frame(frames.SETTINGS, 0, 0, settings)]
    parts.append(frames.frame(frames.WINDOW_UPDATE, 0, 0, struct.pack("!L", 2**30)))
    for stream in range(1, 2 * count, 2):
        flags = frames.END_HEADERS | (0 if sent_bytes else frames.END_STREAM)
        parts.append(frames.frame(frames.HEADERS, flags, stream, encoder.encode(fields.items())))
        parts += [frames.frame(frames.DATA, 0, stream, bytes(10_000))] * (sent_bytes // 10_000)
    return b"".join(parts)


def list_cases(tokens: Mapping[str, str], revision: str) -> dict[str, list[Client]]:
    """Returns the kinds of clients that take turns in each case. Large objects were written after `revision`."""

    def upload(token: str, missing: int = 1000, size: int = 3_000_000) -> bytes:
        body = b'{"metadata":{"name":"Wrong"}}'.ljust(size - missing)
        return build_head(f"POST {MAPS}", token, "Content-Type: application/json", f"Content-Length: {size}") + body

    def read(suffix: str) -> list[Client]:
        return [Client(build_head(f"GET {MAPS}{suffix}", tenant))]

    tenants = [tokens[name] for name in TENANTS]
    tenant, merge = tenants[0], "Content-Type: application/merge-patch+json"
    cases = {
        "unfinished handshakes": [Client(build_client_hello(), has_tls=False)],
        "unfinished heads": [Client(build_head("GET /", "", "Long: " + "x" * 90_000)[:-4])],
        "pipelined requests": [Client(build_head("GET /version", "") * 100)],
        "unfinished uploads without credentials": [Client(upload(""))],
        "aborted uploads without credentials": [Client(upload(""), aborts=True)],
        "unfinished uploads": [Client(upload(tenant))],
        "unfinished uploads of ten users": [Client(upload(token)) for token in tenants],
        "short uploads of ten users": [Client(upload(token, size=120_000)) for token in tenants],
        "aborted uploads": [Client(upload(tenant), aborts=True)],
        "rejected uploads": [Client(upload(tenant, missing=0))],
        "unread objects": read("/large-1"),
        "unread lists": read(""),
        "unread old lists": read(f"?resourceVersionMatch=Exact&resourceVersion={revision}"),
        "unread watches": read("?watch=1"),
        "unread events": read(f"?watch=1&labelSelector=!a&resourceVersion={revision}"),
        "unread patches": [Client(build_head(f"PATCH {MAPS}/large-1", tenant, merge, "Content-Length: 2") + b"{}")],
        "HTTP/2: uploads without credentials": [Client(build_streams(10, MAPS, "", sent_bytes=30_000))],
        "HTTP/2: unfinished uploads": [Client(build_streams(10, MAPS, token, sent_bytes=60_000)) for token in tenants],
        "HTTP/2: aborted uploads": [Client(build_streams(10, MAPS, tenant, sent_bytes=60_000), aborts=True)],
        "HTTP/2: closed windows": [Client(build_streams(STREAMS, f"{MAPS}/large-1", tenant, window_bytes=0))],
        "HTTP/2: unread lists": [Client(build_streams(10, MAPS, tenant, window_bytes=2**30))],
        "HTTP/2: idle watches": [
            Client(build_streams(STREAMS, "/api/v1/namespaces/default/secrets?watch=1", token)) for token in tenants
        ],
    }
    return cases | {"all together": [clients[0] for clients in cases.values()]}
