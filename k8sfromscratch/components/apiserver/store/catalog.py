"""The catalog of served resources. It maps group, version and plural to a watch cache and a directory in etcd.

    apis/autoscaling/v1/horizontalpodautoscalers ──┐
    apis/autoscaling/v2/horizontalpodautoscalers ──┴──► the cache and directory of autoscaling/v2

Several versions of a resource share a cache and a directory, which contain objects of the stored version. `conversion`
converts them to the other versions.
"""

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, LEASES, PODS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.long_work import call_on_loop
from k8sfromscratch.components.apiserver.decisions.authz.view import Delta
from k8sfromscratch.components.apiserver.store import field_labels, keys
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.entries import Entry, upgrade_stored
from k8sfromscratch.components.apiserver.store.events import Cursor, WindowPassed

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.decisions.custom_version import CustomVersion

LEASES_PAUSE_S = 0.2
"""5,000 nodes renew 500 Leases in each second. Their watchers get these events together, because none is urgent."""
DECODED_PODS_BYTES_MAX = 1024**2
"""The JSON of the pods that stay decoded: about 150 of them. A decoded pod needs six times the memory of its JSON."""


class Conversion(Protocol):
    """Converts the objects of a CustomResourceDefinition by its webhook. Conversions raise ApiError."""

    async def convert_entries(self, entries: Sequence[Entry], api_version: str) -> list[Entry]:
        """Returns the objects in another version. Each entry is converted once and keeps the result."""
        ...

    async def convert(self, obj: Object, api_version: str) -> Object: ...

    async def convert_partial(self, objects: Sequence[Object], api_version: str) -> list[Object]:
        """Converts objects of one version with at most one call. Sets no defaults, so removed fields stay absent."""
        ...

    @property
    def schemas(self) -> Mapping[str, SchemaNode]:
        """The schema of each apiVersion."""
        ...

    @property
    def stored_version(self) -> str:
        """The apiVersion in which objects are written to the store."""
        ...


@record
class Served:
    """One served version of a resource.

    `resource` is the version in the path of requests. `stored` is the version in which objects are stored. `custom`
    contains the schema and the other settings of a CustomResourceDefinition.

    If `conversion` is set, the cache contains objects of several versions, and `stored` is equal to `resource`. The
    caller must then convert each entry with `convert_entries`.
    """

    resource: Resource
    stored: Resource
    directory: str
    cache: ResourceCache
    custom: "CustomVersion | None" = None
    conversion: Conversion | None = None

    async def convert_entries(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Converts entries from the cache or the store to the version that the verbs use. Raises ApiError."""
        if self.conversion is None or not entries:
            return entries
        return await self.conversion.convert_entries(entries, self.resource.api_version)

    def key(self, name: str, namespace: str) -> str:
        """Returns the key of an object in the cache."""
        return keys.object_key(name, namespace if self.resource.namespaced else None)

    def storage_key(self, key: str) -> bytes:
        """Returns the etcd key for a key in the cache."""
        return keys.ROOT + f"{self.directory}/{key}".encode()


STORED_AS: Mapping[tuple[str, str], tuple[str, str]] = {
    ("autoscaling", "horizontalpodautoscalers"): ("autoscaling", "v2"),
    ("events.k8s.io", "events"): ("", "v1"),
}
"""Maps (group, plural) to the (group, version) in which the objects are stored, if it is not the served one.

Those of `v1beta1` and `v1beta2` are stored in `v1`.
"""


class Catalog:
    def __init__(self, resources: Iterable[Resource]) -> None:
        self.caches: dict[str, ResourceCache] = {}
        self.changes = 0
        """The number of changes to the served resources. If it is unchanged, documents about them are still valid."""
        self._served: dict[tuple[str, str, str], Served] = {}
        self._versions: dict[ResourceCache, list[Resource]] = {}
        self._versions_at = -1
        by_gvr = {(r.group, r.version, r.plural): r for r in resources}
        for resource in by_gvr.values():
            stable = (resource.group, resource.version.partition("beta")[0])
            group, version = STORED_AS.get((resource.group, resource.plural), stable)
            stored = by_gvr.get((group, version, resource.plural), resource)
            self.add(resource, stored, built_in=True)

    def add(self, resource: Resource, stored: Resource, *, built_in: bool) -> None:
        directory = keys.directory(stored, built_in=built_in)
        if directory not in self.caches:
            read_fields = field_labels.build_field_reader(stored.group_resource)
            # Definitions are so large that this would double the time of a start.
            upgrade = bytes if stored == CUSTOM_RESOURCE_DEFINITIONS else partial(upgrade_stored, stored)
            pause_min_s = LEASES_PAUSE_S if stored == LEASES else 0.0
            self.caches[directory] = ResourceCache(read_fields, upgrade=upgrade, pause_min_s=pause_min_s)
        cache = self.caches[directory]
        self._served[resource.group, resource.version, resource.plural] = Served(resource, stored, directory, cache)
        self.changes += 1

    def put_custom(
        self,
        directory: str,
        cache: ResourceCache,
        versions: "Iterable[CustomVersion]",
        conversion: Conversion | None = None,
    ) -> None:
        """Replaces the served versions of a CustomResourceDefinition."""
        self.drop_custom(directory)
        self.caches[directory] = cache
        for version in versions:
            resource = version.resource
            self._served.setdefault(
                (resource.group, resource.version, resource.plural),
                Served(resource, version.stored, directory, cache, version, conversion),
            )
        self.changes += 1

    def drop_custom(self, directory: str) -> None:
        self.caches.pop(directory, None)
        self._served = {
            key: served
            for key, served in self._served.items()
            if served.custom is None or served.directory != directory
        }
        self.changes += 1

    def find(self, group: str, version: str, plural: str) -> Served:
        """Returns a served version. Raises NotFound."""
        served = self._served.get((group, version, plural))
        if served is None:
            raise NotFound("the server could not find the requested resource")
        return served

    def is_served(self, group: str, version: str, plural: str, subresource: str) -> bool:
        """Returns whether the names in a request are those of a served resource. `subresource` can be empty."""
        served = self._served.get((group, version, plural))
        return served is not None and (not subresource or subresource in served.resource.subresources)

    def get(self, resource: Resource) -> Served:
        """Returns the served version of a resource. Raises NotFound."""
        key = resource.group, resource.version, resource.plural
        return self._served.get(key) or self.find(*key)  # admission calls this twenty times for each pod

    def list_versions(self, resource: Resource) -> Sequence[Resource]:
        """Returns the served versions of the same objects. Each write needs them for each webhook and policy."""
        if self._versions_at != self.changes:
            self._versions, self._versions_at = {}, self.changes
            for served in self:
                self._versions.setdefault(served.cache, []).append(served.resource)
        return self._versions[self.get(resource).cache]

    def __iter__(self) -> Iterator[Served]:
        return iter(self._served.values())


class CacheView:
    """Reads the cached objects for admission plugins and authorizers.

    Implements `core.view.View` and `decisions.authz.view.CachedView`. Threads may call `get` and `list`.
    """

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        self._recent_pods = BoundedCache[Entry, Object](DECODED_PODS_BYTES_MAX)

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None:
        served = self._catalog.get(resource)
        entry = served.cache.get(served.key(name, namespace or ""))
        return None if entry is None else self._decode(resource, entry)

    def list(self, resource: Resource, namespace: str | None = None) -> list[Object]:
        cache = self._catalog.get(resource).cache
        return [*map(partial(self._decode, resource), call_on_loop(cache.entries, namespace))] if cache.keys() else []

    def list_pods_on(self, node: str) -> Sequence[Object]:
        """Decodes only the pods of this node. The entries keep its name, because kubelets select their pods by it."""
        cache = self._catalog.get(PODS).cache
        return [
            self._decode(PODS, entry)
            for entry in call_on_loop(cache.entries, None)
            if entry.selectable(cache.read_fields)[1]["spec.nodeName"] == node
        ]

    def _decode(self, resource: Resource, entry: Entry) -> Object:
        """Returns the shared object. Only recent pods stay decoded, because the token of each pod needs it once."""
        if resource is not PODS:
            return entry.shared()
        pod = self._recent_pods.get(entry)
        if pod is None:
            self._recent_pods.put(entry, pod := entry.decode(), len(entry.raw))
        return pod

    def find_resource(self, api_version: str, kind: str) -> Resource | None:
        resources = (served.resource for served in self._catalog)
        return next((found for found in resources if (found.kind, found.api_version) == (kind, api_version)), None)

    async def wait_for_change(self, resource: Resource, timeout_s: float) -> None:
        """Returns after the next change of any object of the resource, or after the timeout."""
        await self._catalog.get(resource).cache.wait_for_change(timeout_s)

    def changes(self, resource: Resource) -> int:
        return self._catalog.get(resource).cache.changes

    def delta(self, resource: Resource, mark: object | None) -> Delta:
        cache = self._catalog.get(resource).cache
        if isinstance(mark, Cursor):
            cursor = Cursor(mark.position, mark.epoch)
            with contextlib.suppress(WindowPassed):
                events = cache.read(cursor)
                return Delta(
                    cursor,
                    False,
                    ((event.entry.key, None if event.type == "DELETED" else event.entry.decode()) for event in events),
                )
        return Delta(cache.cursor_now(), True, ((entry.key, entry.decode()) for entry in cache.entries()))
