"""Sends an AdmissionReview or a ConversionReview to a webhook by HTTPS, and returns the response.

    clientConfig.url       https://host[:port]/path
    clientConfig.service   an address of the Service (`service_resolver`). The certificate must be valid for
                           NAME.NAMESPACE.svc.

Any fault of the webhook raises CallFailed: a timeout, a response that is too large or not JSON, or a redirect.
Redirects are not followed, because they can lead to a server that the configuration does not contain.

Connections are reused, and their number is limited.
"""

import asyncio
import base64
import io
import json
import os
import posixpath
import ssl
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.urls import urlsplit
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.component_base.tls.ca_bundle import CaBundle
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.apiserver.aggregation.service_resolver import ServiceResolver, Unresolved
from k8sfromscratch.core.network.families import format_host

if TYPE_CHECKING:
    import aiohttp
    from yarl import URL

RESPONSE_BYTES_MAX = 8 * 1024 * 1024
"""Twice the size of a patch, in base64, that replaces the largest object."""
_CONNECTIONS_MAX = 256
_CONNECTIONS_PER_HOST_MAX = 32
_IDLE_S = 60.0
_BUNDLES_BYTES_MAX = 1024**2
"""The size of the CA bundles that are cached. Clusters have a few dozen webhooks, and a bundle has 2 KiB."""

_HEADERS = {
    "Accept": "application/json, */*",
    "Content-Type": "application/json",
    "User-Agent": "kube-apiserver-admission",
}


class CallFailed(Exception):
    """The webhook has returned no valid response. The message contains the reason."""


class WebhookClient:
    def __init__(self, services: ServiceResolver) -> None:
        self._services = services
        self._bundles = BoundedCache[str, CaBundle](_BUNDLES_BYTES_MAX)
        self._session: aiohttp.ClientSession | None = None

    async def call(self, client: Object, review: Object, timeout_s: int, *, query: str = "") -> Any:
        """Sends the review to the webhook with the clientConfig `client`, and returns the decoded body of the response.

        Raises CallFailed if the webhook cannot be reached or does not respond in time.
        """
        import aiohttp

        url, shown, name = self._find_target(client, query)
        bundle = self._find_bundle(client.get("caBundle") or "")
        headers = _HEADERS if name is None else {**_HEADERS, "Host": urlsplit(shown).netloc}

        async def post(context: ssl.SSLContext) -> aiohttp.ClientResponse:
            return await self._open_session().post(
                url,
                data=io.BytesIO(orjson.dumps(review)),  # for bytes above 1 MiB, aiohttp raises a ResourceWarning
                headers=headers,
                ssl=context,
                server_hostname=name,
                allow_redirects=False,
            )

        try:
            async with asyncio.timeout(timeout_s), await bundle.connect(post) as response:
                return await _read_body(response)
        except TimeoutError as error:
            raise CallFailed(f'Post "{shown}": context deadline exceeded: no response within {timeout_s}s') from error
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise CallFailed(f'Post "{shown}": {_describe_error(error)}') from error

    def is_simulated(self, client: Object) -> bool:
        """Returns whether the clientConfig names a Service that has only simulated pods."""
        service = client.get("service")
        return isinstance(service, dict) and self._services.has_only_simulated_pods(
            service["namespace"], service["name"], service.get("port") or 443
        )

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()
            self._session = None

    def _find_target(self, client: Object, query: str) -> "tuple[URL, str, str | None]":
        """Returns (URL to connect to, URL for messages, name in the certificate).

        The name is None if it is the host of the URL.
        """
        from yarl import URL

        suffix = f"?{query}" if query else ""
        url, service = client.get("url"), client.get("service")
        if url:
            try:
                self._services.check(urlsplit(url).hostname or "")
            except Unresolved as error:
                raise CallFailed(str(error)) from error
            parts = urlsplit(url)
            shown = f"{parts.scheme}://{parts.netloc}{_clean(parts.path)}{suffix}"
            return URL(shown), shown, None
        if not isinstance(service, dict):
            raise CallFailed("the webhook configuration must have either service or URL")
        name, namespace, port = service["name"], service["namespace"], service.get("port") or 443
        path = _clean(service.get("path") or "")
        try:
            host, number = self._services.resolve(namespace, name, port)
        except Unresolved as error:
            raise CallFailed(f"{error}") from error
        server = f"{name}.{namespace}.svc"
        return (
            URL.build(scheme="https", host=host, port=number, path=path, query_string=query),
            f"https://{server}:{port}{path}{suffix}",
            server,
        )

    def _find_bundle(self, encoded: str) -> CaBundle:
        """Returns the TLS contexts of a caBundle. Connections are only reused with the same context."""
        bundle = self._bundles.get(encoded)
        if bundle is None:
            try:
                bundle = CaBundle(base64.b64decode(encoded))
            except (TlsError, ValueError) as error:
                raise CallFailed(f"the caBundle is invalid: {error}") from error
            self._bundles.put(encoded, bundle)
        return bundle

    def _open_session(self) -> "aiohttp.ClientSession":
        """Returns the session. It is created with the first call, because most clusters have no webhooks."""
        import aiohttp

        if self._session is None:
            connector = aiohttp.TCPConnector(
                limit=_CONNECTIONS_MAX, limit_per_host=_CONNECTIONS_PER_HOST_MAX, keepalive_timeout=_IDLE_S
            )
            self._session = aiohttp.ClientSession(
                connector=connector,
                timeout=aiohttp.ClientTimeout(total=None),
                trust_env=False,
                cookie_jar=aiohttp.DummyCookieJar(),
            )
        return self._session


def _clean(path: str) -> str:
    """Returns an absolute path without empty parts. envtest configures `//validate`, which Go's servers redirect."""
    return posixpath.normpath(f"/{path.lstrip('/')}")


async def _read_body(response: "aiohttp.ClientResponse") -> Any:
    """Returns the decoded body. Raises CallFailed, aiohttp.ClientError."""
    if not HTTPStatus.OK <= response.status <= HTTPStatus.PARTIAL_CONTENT:
        raise CallFailed(f"the server returned {response.status} {response.reason or ''}".rstrip())
    body = bytearray()
    async for chunk in response.content.iter_any():
        body += chunk
        if len(body) > RESPONSE_BYTES_MAX:
            raise CallFailed(f"the response is larger than {RESPONSE_BYTES_MAX} bytes")
    try:
        return orjson.loads(bytes(body))
    except orjson.JSONDecodeError:
        return _decode_tolerantly(bytes(body))


def _decode_tolerantly(body: bytes) -> Any:
    """Accepts a byte order mark, and replaces invalid characters. Raises CallFailed."""
    try:
        text = json.dumps(json.loads(body.decode("utf-8-sig", "replace")), ensure_ascii=False)
        return orjson.loads(text.encode(errors="replace"))
    except (ValueError, RecursionError) as error:
        raise CallFailed(f"the response is not JSON: {error}") from error


def _describe_error(error: BaseException) -> str:
    import aiohttp

    if isinstance(error, aiohttp.ClientConnectorCertificateError | aiohttp.ClientConnectorSSLError):
        return f"tls: failed to verify certificate: {error.__cause__ or error}"
    if isinstance(error, aiohttp.ClientConnectorError):
        cause = error.os_error
        reason = f"connect: {os.strerror(cause.errno).lower()}" if cause.errno else str(cause)
        return f"dial tcp {format_host(error.host, error.port or 0)}: {reason}"
    return str(error) or type(error).__name__
