"""Finds the addresses of kubelets, and connects the apiserver to them. `fetching` sends HTTP requests.

The host is one of the addresses in the Node's status. --kubelet-preferred-address-types defines which. The port is
status.daemonEndpoints.kubeletEndpoint.Port.

The kubelet verifies the apiserver's client certificate. The apiserver verifies the kubelet's certificate only if
--kubelet-certificate-authority is set.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, TypeVar

from k8sfromscratch.api.errors import ApiError, InternalError, ServiceUnavailable, not_found
from k8sfromscratch.api.nodes import node_addresses
from k8sfromscratch.api.objects import status_of
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.sockets import watch_peer
from k8sfromscratch.component_base.tls.ca_bundle import CaBundle
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles, reloading_client_context
from k8sfromscratch.core.protocols.streams.websocket_handshake import BEARER_PROTOCOL
from k8sfromscratch.core.view import View

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.config import ApiServerFlags

T = TypeVar("T")

CONNECT_TIMEOUT_S = 10.0
CHUNK_BYTES = 64 * 1024
HEAD_BYTES_MAX = 64 * 1024
ERROR_BYTES_MAX = 100 * 1024
"""How much of a kubelet's error message is returned to the client."""

CONNECTION_HEADERS = frozenset(
    {
        "connection",
        "keep-alive",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "content-length",
        "host",
    }
)
_CREDENTIALS = frozenset({"authorization", "x-remote-user", "x-remote-group", "x-remote-uid"})
_CREDENTIAL_PREFIXES = ("impersonate-", "x-remote-extra-")


@record
class Endpoint:
    """The address of a kubelet, or of another server to which the apiserver forwards a request.

    Without `context` the connection uses plain HTTP. `server_name` is the name in the certificate, if it is not `host`.
    `through` is the address to connect to, if it is not `host` and `port`.
    """

    host: str
    port: int
    context: ssl.SSLContext | CaBundle | None
    server_name: str = ""
    through: tuple[str, int] | None = None

    @property
    def authority(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def url(self) -> str:
        return f"{'http' if self.context is None else 'https'}://{self.authority}"

    async def connect(self, attempt: Callable[[ssl.SSLContext | None], Awaitable[T]]) -> T:
        """Returns the result of `attempt`, which connects with the TLS context."""
        if isinstance(self.context, CaBundle):
            return await self.context.connect(attempt)
        return await attempt(self.context)


@record
class Kubelets:
    """How to connect to kubelets.

    `unchecked` does not verify the kubelet's certificate. Embedded clusters omit it, because their kubelets'
    certificates are always valid. Only tests omit `context` and use plain HTTP.
    """

    context: ssl.SSLContext | None
    unchecked: ssl.SSLContext | None = None
    address_types: tuple[str, ...] = ("InternalIP", "Hostname")
    through: tuple[str, int] | None = None
    """Address of a server that answers for all nodes, if the nodes are simulated. Its certificate names the address."""

    def endpoint(self, node_name: str, view: View, *, unchecked: bool = False) -> Endpoint:
        """Returns the address of a node's kubelet. Raises NotFound, ServiceUnavailable."""
        node = view.get(NODES, node_name)
        if node is None:
            raise not_found(NODES.plural, node_name)
        status = status_of(node)
        port = ((status.get("daemonEndpoints") or {}).get("kubeletEndpoint") or {}).get("Port")
        addresses = node_addresses(node)
        host = next((addresses[kind][0] for kind in self.address_types if kind in addresses), None)
        if not host or not port:
            raise ServiceUnavailable(
                f'the status of node "{node_name}" contains no address of a kubelet: logs and exec are not available'
            )
        server_name = self.through[0] if self.through else ""
        context = self.unchecked if unchecked and self.unchecked is not None else self.context
        return Endpoint(host, port, context, server_name, self.through)


NO_KUBELETS = Kubelets(None, address_types=())
"""For clusters with simulated nodes, which have no kubelets. Requests to kubelets fail with 503."""


def kubelets_from_flags(flags: "ApiServerFlags") -> Kubelets:
    """Loads the certificates of the --kubelet-* flags. Raises StartError."""
    files = (
        TlsFiles(flags.kubelet_client_certificate, flags.kubelet_client_key)
        if flags.kubelet_client_certificate
        else None
    )
    authority = flags.kubelet_certificate_authority
    try:
        unchecked = reloading_client_context(files=files, insecure=True)
        context = reloading_client_context(ca_file=authority, files=files) if authority else unchecked
    except TlsError as error:
        raise StartError(str(error)) from error
    return Kubelets(context, unchecked, tuple(flags.kubelet_preferred_address_types))


async def dial(endpoint: Endpoint) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Opens a connection. Raises InternalError."""
    host, port = endpoint.through or (endpoint.host, endpoint.port)

    async def open_connection(context: ssl.SSLContext | None) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        name = endpoint.server_name or None
        return await asyncio.open_connection(host, port, ssl=context, server_hostname=name, limit=HEAD_BYTES_MAX)

    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            reader, writer = await endpoint.connect(open_connection)
    except (OSError, TimeoutError) as error:
        raise build_error(endpoint, error) from error
    watch_peer(writer.get_extra_info("socket"), stall_max_s=0)
    return reader, writer


def filter_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the client's headers for a backend, without headers of the connection and without credentials."""
    kept = {
        name: value
        for name, value in headers.items()
        if name not in CONNECTION_HEADERS and name not in _CREDENTIALS and not name.startswith(_CREDENTIAL_PREFIXES)
    }
    protocols = kept.get("sec-websocket-protocol")
    if protocols is not None and BEARER_PROTOCOL in protocols:
        kept["sec-websocket-protocol"] = ", ".join(
            part for part in protocols.split(",") if not part.strip().startswith(BEARER_PROTOCOL)
        )
    return kept


def build_error(endpoint: Endpoint, error: BaseException) -> ApiError:
    reason = "timed out" if isinstance(error, TimeoutError) else str(error)
    return InternalError(f"error dialing backend: {endpoint.authority}: {reason}")
