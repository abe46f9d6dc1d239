"""Sends the request of an `httpGet` probe or hook, and follows redirects to the same host.

Source: pkg/probe/http and the client of Go's net/http.
"""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import cache
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

from k8sfromscratch.components.kubelet.probes.decisions.probe_request import (
    add_credentials,
    build_http2_request,
    build_request,
    is_websocket_request,
    remove_credentials,
    resolve_location,
)
from k8sfromscratch.components.kubelet.probes.http_response import BODY_BYTES_MAX, LINES_BYTES_MAX, ResponseReader
from k8sfromscratch.core.network.families import format_host

if TYPE_CHECKING:
    from k8sfromscratch.components.kubelet.probes.http2_exchange import Http2Exchange

REDIRECTS_MAX = 10
"""The tenth redirect is a failure."""
_REDIRECTS = (301, 302, 303, 307, 308)
_PORTS = {"http": 80, "https": 443}
_NO_TLS = ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
"""The reasons of different releases of OpenSSL for an answer in plain text."""


class NoResponse(Exception):
    """The request failed. The message has the words of upstream's kubelet."""


class NoTls(NoResponse):
    """The server has answered the handshake in plain text."""


class BrokenBody(Exception):
    """The headers have arrived, but the body is malformed, incomplete or late."""


class Response(NamedTuple):
    """The last response. `body` contains only its beginning."""

    status: int
    body: str


async def fetch(url: str, headers: Sequence[tuple[str, str]], timeout_s: float, *, is_hook: bool) -> Response:
    """Returns the first response that is no redirect, or that leads to another host. Raises NoResponse or BrokenBody.

    Port and scheme may change. `timeout_s` applies to all requests together.
    """
    sent, is_in_body, failure = headers, False, NoResponse
    try:
        async with asyncio.timeout(timeout_s):
            for _ in range(REDIRECTS_MAX):
                async with _send(url, add_credentials(url, sent), is_hook=is_hook) as response:
                    status, location = await response.read_head()
                    following = resolve_location(url, location) if location and status in _REDIRECTS else ""
                    if urlsplit(following).hostname != urlsplit(url).hostname:
                        is_in_body = True
                        return Response(status, (await response.read_body()).decode(errors="replace"))
                if scheme := urlsplit(location).scheme:
                    # The probe's own Host header applies only to relative redirects.
                    headers = [(name, value) for name, value in headers if name != "Host"]
                has_referer = "Referer" in dict(headers) or (url.startswith("https:") and scheme == "http")
                url, sent = following, headers if has_referer else [*headers, ("Referer", remove_credentials(url))]
        reason = f"stopped after {REDIRECTS_MAX} redirects"
    except TimeoutError:
        step = "reading body" if is_in_body else "awaiting headers"
        reason = f"context deadline exceeded (Client.Timeout exceeded while {step})"
    except (OSError, EOFError, ValueError) as error:
        reason = str(error)
        if getattr(error, "reason", "") in _NO_TLS:
            failure, reason = NoTls, "http: server gave HTTP response to HTTPS client"
    # The URL and the reason can quote the pod's answer, with bytes that are not UTF-8.
    message = f'Get "{remove_credentials(url)}": {reason}'.encode(errors="replace")[:BODY_BYTES_MAX].decode(
        errors="ignore"
    )
    raise BrokenBody(message) if is_in_body else failure(message)


@asynccontextmanager
async def _send(
    url: str, headers: Sequence[tuple[str, str]], *, is_hook: bool
) -> AsyncIterator["ResponseReader | Http2Exchange"]:
    """Sends the request on a new connection. Only HTTPS probes offer HTTP/2. Raises OSError or ValueError."""
    request = build_request(url, headers, is_hook=is_hook)
    parts = urlsplit(url)
    if parts.scheme not in _PORTS:
        raise ValueError(f'unsupported protocol scheme "{parts.scheme}"')
    if not parts.hostname:
        raise ValueError("http: no Host in request URL")
    has_http2 = not is_hook and not is_websocket_request(headers)
    port, tls = parts.port or _PORTS[parts.scheme], _create_tls_context(has_http2) if parts.scheme == "https" else None
    try:
        reader, writer = await asyncio.open_connection(parts.hostname, port, ssl=tls, limit=LINES_BYTES_MAX)
    except ssl.SSLError:
        raise
    except OSError as error:
        raise OSError(describe_dial_error(parts.hostname, port, error)) from error
    try:
        if tls and writer.get_extra_info("ssl_object").selected_alpn_protocol() == "h2":
            # Most nodes have no such probe, and save the memory of these modules.
            from k8sfromscratch.components.kubelet.probes import http2_exchange

            yield http2_exchange.Http2Exchange(reader, writer, build_http2_request(url, headers))
        else:
            writer.write(request)
            yield ResponseReader(reader)
    finally:
        writer.close()  # announces the end of TLS; some servers log an error otherwise
        writer.transport.abort()


@cache
def _create_tls_context(has_http2: bool) -> ssl.SSLContext:
    """The API defines that probes verify no certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if has_http2:
        context.set_alpn_protocols(["h2", "http/1.1"])
    return context


def describe_dial_error(host: str, port: int, error: OSError) -> str:
    """Returns a text such as `dial tcp 192.0.2.1:80: connect: connection refused`, without the library's additions."""
    reason = f"connect: {os.strerror(error.errno or 0).lower()}" if (error.errno or 0) > 0 else str(error)
    return f"dial tcp {format_host(host, port)}: {reason}"
