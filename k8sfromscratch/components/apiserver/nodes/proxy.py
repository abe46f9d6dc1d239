"""The subresource `proxy`: forwards HTTP requests to nodes, pods and services.

    nodes/n1/proxy/metrics            the kubelet of the node, with the apiserver's client certificate
    pods/https:web:8443/proxy/        the address of the pod. The default is the first port of a container.
    services/web:http/proxy/          a ready pod of the service. The port is a name or a number.

The proxy adds its own path to absolute links and redirects (`decisions.html_links`), so that a browser stays with
the same pod or service.

It rejects connections that need an upgrade. Clients use exec, attach and port-forward instead.
"""

import asyncio
import random
import socket
import zlib
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from ipaddress import IPv4Network
from urllib.parse import quote

from k8sfromscratch.api.errors import BadRequest, ServiceUnavailable, not_found
from k8sfromscratch.api.names import check_port_number
from k8sfromscratch.api.objects import status_of
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.api.registry import NODES, PODS, SERVICES
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.components.apiserver.decisions.html_links import proxied_url, rewrite_links
from k8sfromscratch.components.apiserver.nodes.fetching import fetch_proxied
from k8sfromscratch.components.apiserver.nodes.kubelet import Endpoint, Kubelets, filter_headers
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.info import split_name
from k8sfromscratch.core.network import service_endpoints
from k8sfromscratch.core.network.service_endpoints import is_proxyable, is_simulated
from k8sfromscratch.core.view import View

HTML_BYTES_MAX = 4 * 1024 * 1024
"""The proxy holds a page in memory while it rewrites the links."""
PAGE_COPIES = 3
"""The received chunks, the whole page, and its text."""
PART_BYTES = 256 * 1024


class Proxy:
    def __init__(self, kubelets: Kubelets, rng: random.Random, simulated_pods: IPv4Network | None = None) -> None:
        self._kubelets, self._rng, self._simulated_pods = kubelets, rng, simulated_pods

    async def serve(self, call: Call) -> Response:
        """Forwards a request. Raises BadRequest, NotFound, ServiceUnavailable."""
        request = call.request
        if "upgrade" in request.headers.get("connection", "").lower():
            raise BadRequest("the proxy subresource does not upgrade connections; use exec, attach or portforward")
        endpoint = await _resolve(self._find_endpoint(call))
        prefix, target = _split_path(call)
        if not target.startswith("/"):
            if request.method in ("GET", "HEAD"):
                # Without the slash, relative links would leave the path of the proxy.
                return Response(301, b"", "", {"Location": f"{prefix}/{target}"})
            target = f"/{target}"
        return await forward(request, endpoint, prefix, target)

    def _find_endpoint(self, call: Call) -> Endpoint:
        resource, name, namespace = call.served.resource, call.info.name, call.namespace
        if resource == NODES:
            scheme, name, port = split_name(name)
            endpoint = self._kubelets.endpoint(name, call.objects)
            if port and port != str(endpoint.port):
                raise BadRequest(f"the proxy supports only the kubelet's port of a node, {endpoint.port}")
            return endpoint
        scheme, name, port = split_name(name)
        host, number = (
            self._find_pod(call.objects, name, namespace, port)
            if resource == PODS
            else self._find_service(call.objects, name, namespace, port)
        )
        if is_simulated(host, self._simulated_pods):
            raise ServiceUnavailable(f"{host} is the address of a simulated pod, which accepts no connections")
        # Upstream does not verify certificates of pods either, because they are usually self-signed.
        return Endpoint(host, number, client_context(insecure=True) if scheme == "https" else None)

    def _find_pod(self, view: View, name: str, namespace: str, port: str) -> tuple[str, int]:
        pod = view.get(PODS, name, namespace)
        if pod is None:
            raise not_found(PODS.plural, name)
        address = status_of(pod).get("podIP")
        if not address:
            raise BadRequest(f"pod {name} has no address yet")
        ports = [p for container in pod["spec"].get("containers") or () for p in container.get("ports") or ()]
        if (stated := read_int64(port)) and not check_port_number(stated):
            return address, stated
        if port:
            number = next((p["containerPort"] for p in ports if p.get("name") == port), None)
            if number is None:
                raise BadRequest(f'no port "{port}" in pod {name}')
            return address, number
        return address, ports[0]["containerPort"] if ports else 80

    def _find_service(self, view: View, name: str, namespace: str, port: str) -> tuple[str, int]:
        service = view.get(SERVICES, name, namespace)
        if service is None:
            raise not_found(SERVICES.plural, name)
        ports = service["spec"].get("ports") or []
        wanted = (
            next((p for p in ports if port in (p.get("name") or "", str(p["port"]))), None)
            if port
            else (ports[0] if len(ports) == 1 else None)
        )
        if wanted is None:
            raise ServiceUnavailable(
                f'no endpoints available for service "{name}"' if port else f"a port is required for service {name}"
            )
        choices = list(service_endpoints.find_pod_addresses(view, namespace, name, wanted.get("name") or ""))
        if not choices:
            raise ServiceUnavailable(f'no endpoints available for service "{name}"')
        return self._rng.choice(choices)


async def forward(request: Request, endpoint: Endpoint, prefix: str, target: str) -> Response:
    """Sends the request to `target` of the endpoint. `prefix` is the path of the proxy.

    Raises ServiceUnavailable, and TooManyRequests if the user's budget has no room for a page.
    """
    headers = filter_headers(request.headers)
    headers["x-forwarded-uri"] = prefix + target.partition("?")[0]
    forwarded = headers.get("x-forwarded-for")
    headers["x-forwarded-for"] = f"{forwarded}, {request.remote}" if forwarded else request.remote
    fetched = await fetch_proxied(endpoint, request.method, target, headers, request.body, is_tenants=True)
    hosts = frozenset({endpoint.authority, request.headers.get("host", endpoint.authority)})
    account = request.account
    open_bytes = account.held if account else 0

    def hold(page_bytes: int) -> None:
        if account:
            account.end_hold()
            account.hold(open_bytes + PAGE_COPIES * page_bytes)

    try:
        return await _rewrite_response(fetched.response(), lambda url: proxied_url(url, prefix, hosts), hold)
    except BaseException:
        await fetched.aclose()
        raise


async def _resolve(endpoint: Endpoint) -> Endpoint:
    """Returns the endpoint with its host as an IP address.

    Raises BadRequest if the proxy must not connect to it. Clients that may write the status of nodes or pods could
    otherwise reach the apiserver's own machine, even with the certificate that the apiserver has for kubelets
    (CVE-2022-3294).
    """
    try:
        addresses = await asyncio.get_running_loop().getaddrinfo(endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
    except OSError as error:
        raise BadRequest(f"the address of {endpoint.host} was not found: {error.strerror}") from error
    hosts = [str(address[0]) for *_, address in addresses]
    if not all(is_proxyable(host) for host in hosts):
        raise BadRequest("address not allowed")
    return replace(endpoint, host=hosts[0], server_name=endpoint.server_name or endpoint.host)


async def _rewrite_response(response: Response, rewrite: Callable[[str], str], hold: Callable[[int], None]) -> Response:
    """Rewrites the redirect of a response, or the links of its page. `hold` gets the size of the page in memory.

    Does not change pages that are larger than HTML_BYTES_MAX, or compressed with anything other than gzip.
    """
    if location := response.headers.get("Location"):
        response.headers["Location"] = rewrite(location)
        return response
    encoding = response.headers.get("Content-Encoding", "")
    is_page = response.content_type.partition(";")[0].strip().lower() == "text/html"
    if not is_page or encoding not in ("", "gzip") or isinstance(response.body, bytes):
        return response
    received, remaining = bytearray(), response.body
    async for chunk in remaining:
        received += chunk
        hold(len(received))
        if len(received) > HTML_BYTES_MAX:
            response.body = _chain(bytes(received), remaining)
            return response
    sent = bytes(received)
    page = _decompress(sent) if encoding else sent
    if page is None:
        response.body = sent
        return response
    hold(max(len(sent), len(page)))
    response.headers.pop("Content-Encoding", None)
    # Latin-1 preserves all bytes, regardless of the page's character set.
    parts = rewrite_links(page.decode("latin-1"), rewrite)
    start = await run_sized(len(page), _encode_next, parts)
    response.body = start if len(start) < PART_BYTES else _chain(start, _encode_rest(parts, len(page)))
    return response


async def _encode_rest(parts: Iterator[str], page_bytes: int) -> AsyncIterator[bytes]:
    while encoded := await run_sized(page_bytes, _encode_next, parts):
        yield encoded


def _encode_next(parts: Iterator[str]) -> bytes:
    """Returns at least PART_BYTES of a page, or all that is left."""
    encoded = bytearray()
    while len(encoded) < PART_BYTES and (part := next(parts, None)) is not None:
        encoded += part.encode("latin-1", "xmlcharrefreplace")
    return bytes(encoded)


async def _chain(start: bytes, rest: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    try:
        yield start
        async for chunk in rest:
            yield chunk
    finally:
        await rest.aclose()  # type: ignore[attr-defined]


def _decompress(data: bytes) -> bytes | None:
    """Returns the decompressed data, or None if it is invalid or too large."""
    reader = zlib.decompressobj(wbits=31)
    try:
        page = reader.decompress(data, HTML_BYTES_MAX)
    except zlib.error:
        return None
    return page if reader.eof else None


def _split_path(call: Call) -> tuple[str, str]:
    """Returns (path up to `/proxy`, remaining path and query) with the client's encoding.

    The second can be empty or start with `?`. A backend may treat %2F and / differently.
    """
    path, mark, query = (call.request.raw_path or quote(call.request.path)).partition("?")
    # /api/v1/namespaces/NAMESPACE/pods/NAME/proxy/REST, or /api/v1/nodes/NAME/proxy/REST
    depth = 8 if call.served.resource.namespaced else 6
    parts = path.split("/", depth)
    if any("%2f" in part.lower() for part in parts[:depth]):  # admission has seen another rest of the path
        raise BadRequest("the path must not contain %2F before /proxy/")
    rest = f"/{parts[depth]}" if len(parts) > depth else ""
    return "/".join(parts[:depth]), rest + mark + query
