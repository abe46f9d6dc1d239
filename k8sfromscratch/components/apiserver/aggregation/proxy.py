"""The aggregation layer: forwards requests for the group versions of extension apiservers.

    client ─► apiserver: authentication, authorization ─► extension apiserver (the Service that its APIService names)

The extension apiserver receives the user in the headers X-Remote-*. It trusts them because the apiserver connects with
its proxy client certificate. Bodies, watches and upgraded connections are forwarded unchanged.

`aggregation.controller` checks whether an extension apiserver is available. Until it is, requests fail with 503.
"""

import base64
import ssl
from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode

import orjson

from k8sfromscratch.api.errors import ServiceUnavailable
from k8sfromscratch.api.registry import API_SERVICES, RESOURCES
from k8sfromscratch.api.shapes import API_RESOURCE_LIST, Required, find_mismatch
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.component_base.http.messages import Handler, Request, Response, Upgrade
from k8sfromscratch.component_base.tls.ca_bundle import CaBundle
from k8sfromscratch.component_base.tls.contexts import TlsError, TlsFiles, reloading_client_context
from k8sfromscratch.components.apiserver.aggregation.decisions.api_services import OWN_SERVICE, Remote, list_remotes
from k8sfromscratch.components.apiserver.aggregation.service_resolver import ServiceResolver, Unresolved
from k8sfromscratch.components.apiserver.nodes.kubelet import Endpoint, filter_headers
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.identity.access import UserInfo

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.nodes.fetching import Fetched

_BUILT_IN = frozenset(resource.group for resource in RESOURCES)
_OPENAPI = "/openapi/v3"
_EXTRA_SAFE = "!#$&'*+.^_`|~-"
"""The characters that header names can contain besides letters and digits.

`%` is missing because it starts an escape.
"""


class Aggregation:
    """Finds extension apiservers and forwards requests to them.

    `documents` contains the last APIResourceList of each remote APIService by its name. `openapi` contains the hash of
    its OpenAPI v3 document.
    """

    def __init__(
        self,
        view: CacheView,
        services: ServiceResolver,
        proxy_client: TlsFiles | None = None,
        front_proxy: FrontProxy | None = None,
        extensions: Mapping[str, Handler] | None = None,
    ) -> None:
        """`extensions` are servers in this process, by the names of their APIServices."""
        self._view, self._services, self._files, self._front_proxy = (
            view,
            services,
            proxy_client,
            front_proxy or FrontProxy(),
        )
        self._contexts = BoundedCache[tuple[str, bool], ssl.SSLContext | CaBundle]()
        self._extensions = extensions or {}
        self._seen = -1
        self._remotes: list[Remote] = []
        self.documents: dict[str, Any] = {}
        self.openapi: dict[str, str] = {}
        self.changes = 0
        """Increases with each change of the discovery of remote group versions."""

    @property
    def remotes(self) -> list[Remote]:
        """The remote group versions in the order of their priority."""
        seen = self._view.changes(API_SERVICES)
        if seen != self._seen:
            self._remotes = [
                remote for remote in list_remotes(self._view.list(API_SERVICES)) if remote.group not in _BUILT_IN
            ]
            self._seen = seen
            self.changes += 1
        return self._remotes

    def extension(self, remote: Remote) -> Handler | None:
        """Returns the server of this process that answers for the APIService, or None if it is another process.

        The APIService then names the apiserver's own Service, or one whose pods are all simulated. If a user installs
        another metrics server on simulated nodes, `kubectl top` therefore still works.
        """
        if (remote.namespace, remote.service) == OWN_SERVICE:
            return self._extensions.get(remote.name)
        if self._services.has_only_simulated_pods(remote.namespace, remote.service, remote.port):
            return self._extensions.get(remote.name) or partial(self._answer_for_simulated, remote)
        return None

    async def _answer_for_simulated(self, remote: Remote, request: Request) -> Response:
        """Answers discovery without any resources. Raises ServiceUnavailable for all other requests.

        A group version whose discovery fails would prevent the deletion of namespaces, and the installation of charts.
        """
        if request.path.strip("/") != remote.path.strip("/"):
            self.endpoint(remote)  # raises the error of simulated pods
        group_version = f"{remote.group}/{remote.version}"
        document = {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": []}
        return Response(200, orjson.dumps(document), "application/json")

    def find(self, group: str, version: str) -> Remote | None:
        return next((remote for remote in self.remotes if (remote.group, remote.version) == (group, version)), None)

    def of_path(self, path: str) -> Remote | None:
        """Returns the remote that serves a discovery or OpenAPI document: /apis/G/V or /openapi/v3/apis/G/V."""
        parts = path.removeprefix(_OPENAPI).strip("/").split("/")
        return self.find(parts[1], parts[2]) if len(parts) == 3 and parts[0] == "apis" else None

    async def proxy(self, request: Request, user: UserInfo, remote: Remote) -> Response | Upgrade:
        """Forwards a request and returns the response. Raises ServiceUnavailable."""
        if not remote.available:
            raise ServiceUnavailable("service unavailable")
        if extension := self.extension(remote):
            return await extension(request)
        endpoint = self.endpoint(remote)
        target = request.raw_path or f"{quote(request.path)}?{urlencode(request.query, doseq=True)}"
        identity = [("Host", f"{remote.server_name}:{remote.port}"), *identity_headers(user)]
        request.headers = self._front_proxy.remove_identity(request.headers)
        # A tunnel sends no body, so a request with a body is forwarded without its offer to upgrade (RFC 9110 §7.8).
        if "upgrade" in request.headers.get("connection", "").lower() and not request.body:
            from k8sfromscratch.components.apiserver.nodes.tunnel import tunnel

            return tunnel(request, endpoint, target, identity)
        from multidict import CIMultiDict

        forwarded = request.headers.get("x-forwarded-for")
        headers = CIMultiDict(filter_headers(request.headers))
        headers["x-forwarded-for"] = f"{forwarded}, {request.remote}" if forwarded else request.remote
        headers.extend(identity)
        fetched = await self.fetch(endpoint, request.method, target, headers, request.body)
        response = fetched.response()
        if 300 <= response.status < 400 and "Location" in response.headers:
            # A client that follows the redirect would send its credentials to another server (CVE-2022-3172).
            await fetched.aclose()
            return Response(
                502,
                b"the backend attempted to redirect this request, which is not permitted",
                "text/plain; charset=utf-8",
            )
        return response

    async def fetch(
        self, endpoint: Endpoint, method: str, target: str, headers: Mapping[str, str], body: bytes = b""
    ) -> "Fetched":
        """Sends a request to an extension apiserver. Raises ServiceUnavailable."""
        from k8sfromscratch.components.apiserver.nodes.fetching import fetch_proxied

        return await fetch_proxied(endpoint, method, target, headers, body)

    def endpoint(self, remote: Remote) -> Endpoint:
        """Returns the address of an extension apiserver. Raises ServiceUnavailable."""
        try:
            host, port = self._services.resolve(remote.namespace, remote.service, remote.port)
            return Endpoint(host, port, self._context(remote), remote.server_name)
        except (Unresolved, TlsError, ValueError) as error:
            raise ServiceUnavailable(f"error trying to reach service: {error}") from error

    def _context(self, remote: Remote) -> ssl.SSLContext | CaBundle:
        key = remote.ca_bundle, remote.insecure
        context = self._contexts.get(key)
        if context is None:
            if remote.insecure:
                context = reloading_client_context(files=self._files, insecure=True)
            else:
                context = CaBundle(base64.b64decode(remote.ca_bundle), self._files)
            self._contexts.put(key, context)
        return context

    def openapi_index(self) -> dict[str, Any]:
        """Returns the entries of remote group versions for the index of /openapi/v3."""
        available = {remote.name: remote for remote in self.remotes}
        return {
            f"apis/{available[name].group}/{available[name].version}": {
                "serverRelativeURL": f"{_OPENAPI}{available[name].path}?hash={digest}"
            }
            for name, digest in self.openapi.items()
            if name in available
        }

    def store_documents(self, remote: Remote, document: bytes, openapi: bytes | None) -> None:
        """Stores the discovery document of a remote, and the hash from its index of OpenAPI documents.

        Raises ValueError if `document` is not an APIResourceList.
        """
        said = orjson.loads(document)
        if mismatch := find_mismatch(said, {"resources": Required(API_RESOURCE_LIST["resources"])}):
            raise ValueError(f"the response is not an APIResourceList: response{mismatch}")
        if self.documents.get(remote.name) != said:
            self.documents[remote.name] = said
            self.changes += 1
        digest = _find_hash(openapi, remote) if openapi is not None else ""
        if digest:
            self.openapi[remote.name] = digest
        else:
            self.openapi.pop(remote.name, None)

    def delete_documents(self, present: set[str]) -> None:
        """Deletes the documents of all APIServices whose names are not in `present`."""
        for kept in (self.documents, self.openapi):
            for name in [name for name in kept if name not in present]:
                del kept[name]
                self.changes += 1


def identity_headers(user: UserInfo) -> list[tuple[str, str]]:
    """Returns the X-Remote-* headers that identify a user to an extension apiserver.

    The keys of `extra` are escaped, because header names cannot contain all characters. Raises ServiceUnavailable if a
    value contains a character that is not allowed in headers.
    """
    headers = [("X-Remote-User", user.name), *([("X-Remote-Uid", user.uid)] if user.uid else [])]
    headers += [("X-Remote-Group", group) for group in user.groups]
    headers += [
        (f"X-Remote-Extra-{quote(key.lower(), safe=_EXTRA_SAFE)}", value)
        for key, values in user.extra.items()
        for value in values
    ]
    if not all(value.isprintable() for _, value in headers):
        raise ServiceUnavailable(
            "error trying to reach service: the user's name, groups or extra contain characters that are not allowed in"
            " headers"
        )
    return headers


def _find_hash(index: bytes, remote: Remote) -> str:
    """Returns the hash of a remote's OpenAPI v3 document, or an empty string if the index does not contain it."""
    try:
        url = orjson.loads(index)["paths"][remote.path.removeprefix("/")]["serverRelativeURL"]
    except (ValueError, KeyError, TypeError):
        return ""
    digest = str(url).partition("hash=")[2]
    return digest if digest.isalnum() else ""
