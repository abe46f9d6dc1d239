"""Finds resources by the names that users write: `pod`, `deploy`, `certificates.cert-manager.io`.

The list comes from the apiserver's aggregated discovery, so it contains custom resources.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import Required
from k8sfromscratch.client.rest import Client

_ACCEPT = ",".join(
    f"application/json;g=apidiscovery.k8s.io;v={version};as=APIGroupDiscoveryList" for version in ("v2", "v2beta1")
)
"""Kubernetes 1.26 to 1.29 serves only v2beta1, which has the same form."""
_RESOURCE = {
    "resource": Required(str),
    "responseKind": {"kind": str},
    "verbs": [str],
    "shortNames": [str],
    "subresources": [{"subresource": Required(str)}],
}
_DISCOVERY = {
    "items": Required([{"metadata": dict, "versions": [{"version": Required(str), "resources": [_RESOURCE]}]}])
}


class ResourceNotServed(Exception):
    """The cluster serves no resource with that name or kind."""


class Resources:
    """The resources that the apiserver serves.

    If a name is unknown, the list is read again, since a CustomResourceDefinition may be new. `error` is the type of
    exception for names that remain unknown.
    """

    def __init__(self, client: Client, error: type[Exception] = ResourceNotServed) -> None:
        self._client, self._error = client, error
        self._known: tuple[Resource, ...] = ()

    async def by_name(self, name: str) -> Resource:
        """Returns the resource with a plural, singular, short name or kind, in any case. Raises `error`.

        The name can end with `.GROUP` or `.VERSION.GROUP`. Without a version, returns the preferred one.
        """
        short, _, group = name.lower().partition(".")
        return await self._find(
            lambda r: (
                short in {r.plural, r.singular, r.kind.lower(), *r.short_names}
                and group in ("", r.group, f"{r.version}.{r.group}")
            ),
            f"no resource with the name {name!r}",
        )

    async def by_kind(self, api_version: str, kind: str) -> Resource:
        """Returns the resource of a kind. Raises `error`."""
        return await self._find(
            lambda r: r.api_version == api_version and r.kind == kind, f"no kind {kind!r} in {api_version!r}"
        )

    async def all(self) -> tuple[Resource, ...]:
        """Reads all resources. Those in the preferred version of their group come first."""
        self._known = tuple(each for version in await read_versions(self._client) for each in version.resources)
        return self._known

    async def list_watchable(self) -> dict[str, Resource]:
        """Reads the namespaced resources that can be watched, by group resource, each in its preferred version."""
        served = reversed(await self.all())
        return {each.group_resource: each for each in served if each.namespaced and "watch" in each.verbs}

    async def _find(self, matches: Callable[[Resource], bool], problem: str) -> Resource:
        for known in (self._known, None):
            resource = next((r for r in (known if known is not None else await self.all()) if matches(r)), None)
            if resource is not None:
                return resource
        raise self._error(f"the cluster has {problem}; is its CustomResourceDefinition missing?")


class ServedVersion(NamedTuple):
    group_version: str
    resources: tuple[Resource, ...]
    is_stale: bool
    """The apiserver cannot reach the server of this version, so `resources` are the last known ones."""


async def read_versions(client: Client) -> list[ServedVersion]:
    """Reads all versions of all groups, the preferred one first, with two requests. Raises ApiError or TransportError."""
    versions = []
    for path in ("/api", "/apis"):
        for item in (await client.get_document(path, _DISCOVERY, headers={"Accept": _ACCEPT}))["items"]:
            group = metadata_of(item).get("name") or ""
            for each in item.get("versions") or ():
                name = f"{group}/{each['version']}".removeprefix("/")
                versions.append(ServedVersion(name, tuple(_parse(group, each)), each.get("freshness") == "Stale"))
    return versions


def _parse(group: str, version: Object) -> Iterable[Resource]:
    for entry in version.get("resources") or ():
        yield Resource(
            group=group,
            version=version["version"],
            kind=(entry.get("responseKind") or {}).get("kind") or "",
            plural=entry["resource"],
            namespaced=entry.get("scope") == "Namespaced",
            singular=entry.get("singularResource") or "",
            short_names=tuple(entry.get("shortNames") or ()),
            subresources=tuple(each["subresource"] for each in entry.get("subresources") or ()),
            verbs=tuple(entry.get("verbs") or ()),
        )
