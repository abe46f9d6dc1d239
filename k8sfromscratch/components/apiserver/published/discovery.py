"""Discovery: the documents that list the served groups, versions and resources.

    /api            versions of the core group            /apis              all other groups
    /api/v1         resources of the core group           /apis/GROUP        versions of a group
                                                          /apis/GROUP/V      resources of a version

/api and /apis also contain all resources if the client accepts aggregated discovery (KEP-3352):

    Accept: application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList

Documents are built at the first request and cached until the set of resources changes.
"""

import hashlib
from base64 import b64encode
from collections.abc import Callable

import orjson

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.subresource_kinds import describe_subresource
from k8sfromscratch.api.version_order import rank_version
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.apiserver.aggregation.decisions import api_services
from k8sfromscratch.components.apiserver.aggregation.proxy import Aggregation
from k8sfromscratch.components.apiserver.requests import negotiation, responses
from k8sfromscratch.components.apiserver.requests.accept import parse
from k8sfromscratch.components.apiserver.requests.negotiation import Output
from k8sfromscratch.components.apiserver.store.catalog import Catalog, Served

_GROUP_LIST = "APIGroupDiscoveryList"
_AGGREGATED = f"g=apidiscovery.k8s.io;v=v2;as={_GROUP_LIST}"
# The groups with the highest priority, in upstream's order. The other groups follow in alphabetical order.
_FIRST_GROUPS = (
    "",
    "apiregistration.k8s.io",
    "apps",
    "events.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "autoscaling",
    "batch",
)


class Discovery:
    """Builds the discovery documents. `aggregation` contains the groups that extension apiservers serve."""

    def __init__(self, catalog: Catalog, aggregation: Aggregation, server_address: str = "") -> None:
        self._catalog, self._aggregation = catalog, aggregation
        self._server_address = server_address
        self._cache: dict[str, tuple[bytes, str]] = {}
        self._cached_changes = (-1, -1)
        self._groups: dict[str, dict[str, list[Served]]] = {}
        self._indexed_changes = -1

    def respond(self, request: Request) -> Response:
        """Returns the document of a path under /api or /apis. Raises NotFound."""
        parts = request.path.strip("/").split("/")
        if len(parts) == 1:
            media_type = _choose_aggregated(request)
            if media_type:
                return self._respond_aggregated(request, parts[0], media_type)
            build = self._build_versions if parts[0] == "api" else self._build_group_list
            return self._respond_document(request, parts[0], build)
        if parts[0] == "api" and parts[1:] == ["v1"]:
            return self._respond_document(request, "api/v1", lambda: self._build_resource_list("", "v1"))
        if parts[0] == "apis" and len(parts) == 2:
            group = self._find_group(parts[1])
            if group is not None:
                document = {"kind": "APIGroup", "apiVersion": "v1", **group}
                return self._respond_document(request, request.path, lambda: document)
        if parts[0] == "apis" and len(parts) == 3 and parts[1] and parts[2] in self._index().get(parts[1], ()):
            return self._respond_document(request, request.path, lambda: self._build_resource_list(parts[1], parts[2]))
        raise NotFound("the server could not find the requested resource")

    def _respond_document(self, request: Request, key: str, build: Callable[[], Object]) -> Response:
        if not key.startswith("/apis/") or key.count("/") == 3:
            # Upstream serves the other documents, those of groups, without its router.
            negotiation.check_route(request)
        return responses.from_json(self._find_document(key, build)[0], negotiation.choose_output(request))

    def _respond_aggregated(self, request: Request, root: str, media_type: str) -> Response:
        """Returns the aggregated document, or 304 if the client has it already."""
        body, etag = self._find_document(f"{root}?aggregated", lambda: self._build_aggregated(root))
        content_type = f"{media_type};{_AGGREGATED}"
        headers = {"Vary": "Accept", "Cache-Control": "public", "ETag": etag}
        if request.headers.get("if-none-match") == etag:
            return Response(304, b"", content_type, headers)
        response = responses.from_json(body, Output(media_type))
        response.content_type, response.headers = content_type, headers
        return response

    def _find_document(self, key: str, build: Callable[[], Object]) -> tuple[bytes, str]:
        """Returns a document and its ETag. Builds the document if it is not cached."""
        _ = self._aggregation.remotes  # Updates the counter `changes`.
        now = (self._catalog.changes, self._aggregation.changes)
        if self._cached_changes != now:
            self._cache.clear()
            self._cached_changes = now
        if key not in self._cache:
            body = orjson.dumps(build())
            self._cache[key] = (body, f'"{hashlib.sha256(body).hexdigest().upper()}"')
        return self._cache[key]

    # Served groups, versions and resources

    def _remote_groups(self) -> list[str]:
        """Returns the groups that only extension apiservers serve, in the order of their priority."""
        ours = set(self._group_names())
        return list(dict.fromkeys(remote.group for remote in self._aggregation.remotes if remote.group not in ours))

    def _index(self) -> dict[str, dict[str, list[Served]]]:
        """Returns the resources by group and version.

        The versions have the order of preference: v2, v1, v1beta1. The resources of a version have alphabetical order.
        """
        if self._indexed_changes != self._catalog.changes:
            self._indexed_changes = self._catalog.changes
            groups: dict[str, dict[str, list[Served]]] = {}
            for served in sorted(self._catalog, key=lambda served: served.resource.plural):
                versions = groups.setdefault(served.resource.group, {})
                versions.setdefault(served.resource.version, []).append(served)
            self._groups = {
                group: {version: versions[version] for version in sorted(versions, key=rank_version, reverse=True)}
                for group, versions in groups.items()
            }
        return self._groups

    def _group_names(self) -> list[str]:
        return sorted(
            self._index(),
            key=lambda name: (_FIRST_GROUPS.index(name) if name in _FIRST_GROUPS else len(_FIRST_GROUPS), name),
        )

    # Separate documents for each group and version

    def _build_versions(self) -> Object:
        addresses = [{"clientCIDR": "0.0.0.0/0", "serverAddress": self._server_address}]
        return {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": addresses}

    def _build_group_list(self) -> Object:
        names = [*(name for name in self._group_names() if name), *self._remote_groups()]
        return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [self._find_group(name) for name in names]}

    def _find_group(self, name: str) -> Object | None:
        """Returns the description of a group in an APIGroup, or None if the group does not exist."""
        versions = [
            {"groupVersion": f"{name}/{version}", "version": version} for version in self._index().get(name, ())
        ]
        if versions and name:
            return {"name": name, "versions": versions, "preferredVersion": versions[0]}
        if name in self._remote_groups():
            return api_services.build_api_group(name, self._aggregation.remotes)
        return None

    def _build_resource_list(self, group: str, version: str) -> Object:
        listed: list[Object] = []
        for served in self._index()[group][version]:
            resource = served.resource
            entry: Object = {
                "name": resource.plural,
                "singularName": resource.singular,
                "namespaced": resource.namespaced,
                "kind": resource.kind,
                "verbs": sorted(resource.verbs),
            }
            if resource.short_names:
                entry["shortNames"] = list(resource.short_names)
            if resource.categories:
                entry["categories"] = list(resource.categories)
            if "watch" in resource.verbs:
                entry["storageVersionHash"] = _hash_stored_version(served.stored)
            listed.append(entry)
            for name in resource.subresources:
                kind, kind_group, kind_version, verbs = describe_subresource(resource, name)
                sub: Object = {
                    "name": f"{resource.plural}/{name}",
                    "singularName": "",
                    "namespaced": resource.namespaced,
                    "kind": kind,
                    "verbs": list(verbs),
                }
                if (kind_group, kind_version) != (resource.group, resource.version):
                    sub |= {"group": kind_group, "version": kind_version}
                listed.append(sub)
        return {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": f"{group}/{version}" if group else version,
            "resources": listed,
        }

    # The aggregated document

    def _build_aggregated(self, root: str) -> Object:
        groups = [""] if root == "api" else [name for name in self._group_names() if name]
        items = [
            {
                "metadata": {"name": name, "creationTimestamp": None} if name else {"creationTimestamp": None},
                "versions": [self._build_aggregated_version(name, version) for version in self._index().get(name, ())],
            }
            for name in groups
        ]
        if root == "apis":
            remotes, documents = self._aggregation.remotes, self._aggregation.documents
            items += [
                {
                    "metadata": {"name": name, "creationTimestamp": None},
                    "versions": api_services.build_aggregated_versions(name, remotes, documents),
                }
                for name in self._remote_groups()
            ]
        return {"kind": _GROUP_LIST, "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items}

    def _build_aggregated_version(self, group: str, version: str) -> Object:
        resources: list[Object] = []
        for served in self._index()[group][version]:
            resource = served.resource
            entry: Object = {
                "resource": resource.plural,
                "responseKind": {"group": group, "version": version, "kind": resource.kind},
                "scope": "Namespaced" if resource.namespaced else "Cluster",
                "singularResource": resource.singular,
                "verbs": sorted(resource.verbs),
            }
            if resource.short_names:
                entry["shortNames"] = list(resource.short_names)
            if resource.categories:
                entry["categories"] = list(resource.categories)
            subresources = []
            for name in resource.subresources:
                kind, kind_group, kind_version, verbs = describe_subresource(resource, name)
                subresources.append(
                    {
                        "subresource": name,
                        "responseKind": {"group": kind_group, "version": kind_version, "kind": kind},
                        "verbs": list(verbs),
                    }
                )
            if subresources:
                entry["subresources"] = subresources
            resources.append(entry)
        return {"version": version, "freshness": "Current", "resources": resources}


def _choose_aggregated(request: Request) -> str:
    """Returns the media type of the aggregated document, or an empty string if the client does not accept this document.

    It has priority over the separate documents, even if the client prefers those.
    """
    wanted = {"g": "apidiscovery.k8s.io", "v": "v2", "as": _GROUP_LIST}.items()
    return next(
        (
            media_type
            for clause in parse(request.headers.get("accept", ""))
            if wanted <= clause.parameters.items()
            for media_type in negotiation.SERVED
            if clause.includes(media_type)
        ),
        "",
    )


def _hash_stored_version(stored: Resource) -> str:
    """Returns a value that changes if the objects are stored in another version."""
    hashed = hashlib.sha256(f"{stored.group}/{stored.version}/{stored.kind}".encode()).digest()
    return b64encode(hashed[:8]).decode()
