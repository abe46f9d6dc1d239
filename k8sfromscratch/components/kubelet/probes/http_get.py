"""Sends the request of an `httpGet` probe or hook, and follows redirects to the same host.

Source: pkg/probe/http and the client of Go's net/http.
"""

import asyncio
import os
from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import urljoin, urlsplit

import aiohttp
from yarl import URL

from k8sfromscratch.core.kubelet.lifecycle.probe_request import encode_target
from k8sfromscratch.core.network.families import format_host

BODY_BYTES_MAX = 10 * 1024
REDIRECTS_MAX = 10
"""The tenth redirect is a failure."""
_REDIRECTS = (301, 302, 303, 307, 308)


class NoResponse(Exception):
    """The request failed. The message has the words of upstream's kubelet."""


class Response(NamedTuple):
    """The last response. `body` contains only its beginning."""

    status: int
    body: str


async def fetch(
    session: aiohttp.ClientSession, url: str, headers: Sequence[tuple[str, str]], timeout_s: float
) -> Response:
    """Returns the first response that is no redirect, or that leads to another host. Raises NoResponse.

    Port and scheme may change. `timeout_s` applies to all requests together.
    """
    sent = headers
    try:
        async with asyncio.timeout(timeout_s):
            for _ in range(REDIRECTS_MAX):
                async with session.get(_keep_encoding(url), headers=sent, allow_redirects=False) as response:
                    location = response.headers.get("Location", "") if response.status in _REDIRECTS else ""
                    following = urljoin(url, location)
                    if not location or urlsplit(following).hostname != urlsplit(url).hostname:
                        body = await response.content.read(BODY_BYTES_MAX)
                        return Response(response.status, body.decode(errors="replace"))
                if scheme := urlsplit(location).scheme:
                    if scheme not in ("http", "https"):
                        raise ValueError(f'unsupported protocol scheme "{scheme}"')
                    # The probe's own Host header applies only to relative redirects.
                    headers = [(name, value) for name, value in headers if name != "Host"]
                has_referer = "Referer" in dict(headers) or (url.startswith("https:") and scheme == "http")
                url, sent = following, headers if has_referer else [*headers, ("Referer", url)]
        reason = f"stopped after {REDIRECTS_MAX} redirects"
    except TimeoutError:
        reason = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
    except aiohttp.ClientConnectorError as error:
        reason = describe_dial_error(error.host, error.port or 0, error.os_error)
    except (aiohttp.ClientError, OSError, ValueError) as error:
        reason = str(error)
    # The URL and the reason can quote the pod's answer, with bytes that are not UTF-8.
    raise NoResponse(f'Get "{url}": {reason}'.encode(errors="replace")[:BODY_BYTES_MAX].decode(errors="ignore"))


def _keep_encoding(url: str) -> URL:
    """Returns a URL that aiohttp sends as it is. It would decode `%2F` in a query, and remove `..` from a path."""
    parts = urlsplit(url)
    path_and_query = url.partition("#")[0].partition("//")[2][len(parts.netloc) :]
    origin = URL(f"{parts.scheme}://{parts.netloc}")
    return URL.build(
        scheme=origin.scheme, authority=origin.raw_authority, path=encode_target(path_and_query), encoded=True
    )


def describe_dial_error(host: str, port: int, error: OSError) -> str:
    """Returns a text such as `dial tcp 192.0.2.1:80: connect: connection refused`, without the library's additions."""
    reason = f"connect: {os.strerror(error.errno).lower()}" if error.errno else str(error)
    return f"dial tcp {format_host(host, port)}: {reason}"
