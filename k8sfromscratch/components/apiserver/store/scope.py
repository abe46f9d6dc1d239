"""The part of the store that one request may use: the resource, namespace and name for which it was authorized.

    GET /api/v1/namespaces/shop/secrets                     secrets    shop/*
    GET /api/v1/secrets?fieldSelector=metadata.name=a       secrets    */a
    PUT /api/v1/namespaces/shop/pods/web/status             pods       shop/web

Verbs reach objects only through their `Scope`. Lists and watches omit all other objects, and a request for another key
fails. A mistake in a verb, or a key from a token or a body, therefore cannot reach a foreign object.

`RELATED` lists what some verbs need in addition. Authorizers, admission and the allocation of addresses are no verbs:
they decide with the whole cluster.
"""

from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from functools import partial
from typing import cast

from k8sfromscratch.api import errors
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    ENDPOINT_SLICES,
    NAMESPACES,
    NODES,
    POD_DISRUPTION_BUDGETS,
    PODS,
    SECRETS,
    SERVICE_ACCOUNTS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.apiserver.decisions.write_shares import APISERVER, Writer
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.catalog import CacheView, Catalog, Served
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.events import CacheEvent
from k8sfromscratch.components.apiserver.store.listeners import Listener, Term
from k8sfromscratch.components.apiserver.store.objects import Change, Outcome, Store, Write
from k8sfromscratch.components.apiserver.store.snapshot import Item, Snapshot, Source
from k8sfromscratch.core.protocols.etcd.types import RangeOp, prefix_end
from k8sfromscratch.storage.interface import Compacted, Storage, StorageError

RELATED: Mapping[tuple[str, str], tuple[Resource, ...]] = {
    ("bindings", ""): (PODS,),  # the body names the pod
    ("pods", ""): (NAMESPACES, SERVICE_ACCOUNTS),  # a new pod waits for the default account
    ("pods", "eviction"): (POD_DISRUPTION_BUDGETS,),
    **{("pods", stream): (NODES,) for stream in ("log", "exec", "attach", "portforward")},  # the kubelet's address
    ("serviceaccounts", "token"): (PODS, SECRETS, NODES),  # the object to which the token is bound
    ("services", "proxy"): (ENDPOINT_SLICES, PODS),
}
"""The other resources that the verbs of a (resource, subresource) may use, in the namespace of the request."""


class OutOfScope(errors.Forbidden):
    """A verb has asked for an object that is not in its scope."""

    def __init__(self, resource: Resource) -> None:
        super().__init__(f"the request needs {resource.group_resource} for which it was not authorized")


@record
class WholeStore:
    """All objects. Only scopes use it."""

    storage: Storage
    store: Store
    catalog: Catalog
    view: CacheView


class Scope:
    """An empty `namespace` or `name` stands for all. Methods with a key raise OutOfScope.

    Methods that read the cache raise CacheReplaced, except `peek`.
    """

    __slots__ = ("_name", "_namespace", "_reserve", "_served", "_subresource", "_whole", "_writer")

    def __init__(
        self,
        whole: WholeStore,
        served: Served,
        namespace: str,
        name: str,
        subresource: str = "",
        writer: Writer = APISERVER,
        reserve: Callable[[int], bool] = lambda size_bytes: False,
    ) -> None:
        """For `reserve`, see `snapshot.Source`."""
        self._reserve = reserve
        self._writer = writer
        self._whole, self._served, self._subresource = whole, served, subresource
        self._namespace, self._name = namespace if served.resource.namespaced else "", name

    def contains(self, key: str) -> bool:
        namespace, _, name = key.partition("/") if self._served.resource.namespaced else ("", "", key)
        return self._namespace in (namespace, "") and self._name in (name, "")

    def open_related(self, resource: Resource) -> "Scope":
        """Returns the scope for a resource in `RELATED`. Raises OutOfScope."""
        if resource == self._served.resource:
            return self
        related = RELATED.get((self._served.resource.group_resource, self._subresource), ())
        if resource not in related or not self._namespace:
            raise OutOfScope(resource)
        name = self._namespace if resource is NAMESPACES else ""
        return Scope(self._whole, self._whole.catalog.get(resource), self._namespace, name, writer=self._writer)

    # The watch cache

    def peek(self) -> Entry | None:
        """Returns the cached object with the scope's name. It can be out of date."""
        return self._served.cache.get(f"{self._namespace}/{self._name}" if self._namespace else self._name)

    def get_entry(self) -> Entry:
        """Returns the object with the scope's name. Raises NotFound, and the error of `check_readable`."""
        self.check_readable()
        entry = self.peek()
        if entry is None:
            raise errors.not_found(self._served.resource.plural, self._name, self._served.resource.group)
        return entry

    def list_entries(self, revision: int, limit: int = 0) -> tuple[Snapshot, int]:
        """Returns the objects, and how many more follow the first `limit`. `revision` is the cache's present one."""
        cache = self._served.cache
        cache.check_current()
        if self._is_single:
            return self.take_snapshot([] if (entry := self.peek()) is None else [entry], revision), 0
        if self._name:
            named = [entry for entry in cache.entries() if self.contains(entry.key)]
            return self.take_snapshot(named[: limit or None], revision), len(named[limit:]) if limit else 0
        found = cache.sorted.find_range(self._namespace or None)
        page = slice(found.start, min(found.start + limit, found.stop)) if limit else found
        snapshot = self.take_snapshot(cache.sorted.entries[page], revision)
        snapshot.set_sizes(cache.sorted.sizes_bytes[page])
        return snapshot, found.stop - page.stop

    def take_snapshot(self, items: Sequence[Item], revision: int, *, has_keys: bool = False) -> Snapshot:
        """Returns a snapshot of entries that the cache has now, at `revision`. It takes over the list `items`."""
        served = self._served
        convert = None if served.conversion is None else served.convert_entries
        source = Source(partial(self._read_old, revision), convert, self._reserve)
        snapshot = Snapshot(cast("list[Item]", items), source, has_keys=has_keys)
        served.cache.snapshots.add(snapshot)
        return snapshot

    def check_readable(self) -> None:
        """Raises InternalError if a stored value is invalid. A client would treat a missing object as deleted."""
        cache = self._served.cache
        cache.check_current()
        for key in cache.unreadable:
            if self.contains(key):
                raise errors.InternalError(
                    f"the store has no readable object at {key} ({cache.unreadable[key]}): correct or delete the key in"
                    " etcd"
                )

    def follow(self, revision: int) -> "Changes":
        """Returns the events after a revision. Raises Gone if the log no longer has them."""
        cache = self._served.cache
        cache.check_current()
        if revision < cache.oldest_revision:
            raise errors.Gone(f"too old resource version: {revision} ({cache.oldest_revision})")
        return Changes(self, cache, revision)

    async def wait_for_change(self, timeout_s: float) -> None:
        """Returns after the next change of any object of the resource, or after the timeout."""
        await self._served.cache.wait_for_change(timeout_s)

    # `core.view.View`, for the scope's resource and the related ones

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None:
        scope = self.open_related(resource)
        scope._check(f"{namespace or ''}/{name}" if resource.namespaced else name)
        return self._whole.view.get(resource, name, namespace)

    def list(self, resource: Resource, namespace: str | None = None) -> list[Object]:
        scope = self.open_related(resource)
        scope._check(scope._served.key("", namespace or ""))
        return self._whole.view.list(resource, namespace)

    # etcd

    async def read_page(self, after: str, count: int, revision: int) -> tuple[Snapshot, str, int]:
        """Reads up to `count` keys that follow the key `after` at a revision. Raises StorageError.

        Returns (objects, `after` for the next page or "" at the end, number of all keys that follow `after`).
        It reads no values: their size is unknown, and the cache has most of them.
        """
        served = self._served
        start = served.storage_key(served.key(self._name if self._is_single else "", self._namespace))
        end = start + b"\0" if self._is_single else prefix_end(start)
        start = max(start, served.storage_key(after) + b"\0")
        if start >= end:
            return self.take_snapshot([], revision), "", 0
        page = await self._whole.storage.range(RangeOp(start, end, count, revision, keys_only=True))
        length = len(served.storage_key(""))
        revisions = {key: kv.mod_revision for kv in page.kvs if self.contains(key := kv.key[length:].decode())}
        states = served.cache.find_states(revisions, revision)
        items = [states.get(key) or key for key in revisions]
        snapshot = self.take_snapshot(items, revision, has_keys=len(states) < len(items))
        return snapshot, page.kvs[-1].key[length:].decode() if page.more else "", page.count

    @property
    def has_short_history(self) -> bool:
        """Whether etcd is so full that the apiserver may compact it at any moment."""
        return self._whole.store.space.usage.can_compact_early

    async def _read_old(self, revision: int, key: str) -> Entry:
        """Returns an object that existed at a revision. Raises Gone and ServiceUnavailable."""
        served = self._served
        try:
            found = await self._whole.storage.range(RangeOp(served.storage_key(self._check(key)), revision=revision))
        except Compacted as error:
            raise errors.Gone(f"The resourceVersion for the provided list is too old: {revision}") from error
        except StorageError as error:
            raise errors.ServiceUnavailable(f"the store cannot be read: {error}", retry_after_s=1) from error
        if not found.kvs:
            raise errors.Gone(f"the store no longer has {key} at revision {revision}")
        return served.cache.build_old_entry(key, found.kvs[0].value, found.kvs[0].mod_revision)

    def read(self, key: str) -> Awaitable[Entry | None]:
        return self._whole.store.read(self._served, self._check(key))

    def create(self, key: str, build: Callable[[], Write], *, dry_run: bool = False) -> Awaitable[Entry]:
        return self._whole.store.create(self._served, self._check(key), build, dry_run=dry_run, writer=self._writer)

    def update(self, key: str, change: Change, *, dry_run: bool = False) -> Awaitable[Outcome]:
        return self._whole.store.update(self._served, self._check(key), change, dry_run=dry_run, writer=self._writer)

    @property
    def _is_single(self) -> bool:
        return bool(self._name and (self._namespace or not self._served.resource.namespaced))

    def _check(self, key: str) -> str:
        if not self.contains(key):
            raise OutOfScope(self._served.resource)
        return key


class Changes:
    """The events of a scope, for one watch. Reads return None at the end of the log, and raise WindowPassed."""

    def __init__(self, scope: Scope, cache: ResourceCache, after: int) -> None:
        self._scope, self._cache, self._cursor = scope, cache, cache.cursor_after(after)
        self.after = after
        """The revision after which the events begin. The cache may not have it yet."""

    @property
    def is_behind(self) -> bool:
        return self._cache.has_events(self._cursor)

    @property
    def is_ended(self) -> bool:
        """Whether the log receives no more events, although the objects can still change."""
        return self._cache.is_ended

    def listen(self, term: Term | None) -> Listener:
        return self._cache.listen(self._cursor, term)

    def measure_next(self, bytes_max: int) -> int:
        """Returns about how many bytes the next read handles."""
        return self._cache.measure_next(self._cursor, bytes_max)

    def read(self, bytes_max: int) -> list[CacheEvent] | None:
        events = self._cache.read(self._cursor, bytes_max)
        return self._select(events) if events else None

    def read_lines(self, bytes_max: int) -> bytes | None:
        """Returns the next events as lines of JSON. The watchers of a namespace share them."""
        events = self._cache.read(self._cursor, bytes_max)
        if not events:
            return None
        if self._scope._name or events[0].entry.revision <= self.after:
            return b"".join([event.line for event in self._select(events)])
        return self._cache.join_lines(self._cursor, len(events), self._scope._namespace or None)

    async def encode_once(self, entry: Entry, form: Hashable, encode: Callable[[], bytes]) -> bytes:
        """Returns the result of `encode`, or that of another watch for the same entry and form."""
        key, shared = (entry.key, entry.revision, form), self._cache.encoded_events
        line = shared.get(key)
        if line is None:
            line = await run_sized(len(entry.raw), encode)
            shared.put(key, line, len(line))
        return line

    def _select(self, events: Sequence[CacheEvent]) -> list[CacheEvent]:
        return [
            event for event in events if event.entry.revision > self.after and self._scope.contains(event.entry.key)
        ]
