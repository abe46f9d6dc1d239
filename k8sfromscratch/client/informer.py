"""Informers list and watch a resource, keep a local store up to date, and call handlers for each change.

    list ─► replace store ─► watch from that resourceVersion ─► events ─► store ─► handlers(old, new)
     ▲                         │   watch ended or failed: continue from the last version (bookmarks advance it, too)
     └───────── Gone ──────────┘

Contract of a handler, `handler(old, new)`:

- It is called with (None, new) for a new object, (old, new) for a change, and (old, None) for a deletion.
- It is level-triggered: after a new list it sees only the difference, so it must not rely on seeing every change.
- It runs between two events, so it must not do I/O and must return quickly: it updates state in memory or puts a key
  into a work queue. Work that grows with the object goes through `Informer.read_sized`.
- It may rely on `metadata.name` and `metadata.uid`. It must accept any value that the API accepts in all other fields.
- If it raises, the informer logs the object's key and continues with the other handlers and later events. The handler
  has then missed this change and sees the next one.

Index functions have the same contract. If one raises, the object is missing in that index.
"""

import asyncio
import logging
import math
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import aclosing
from typing import Any, TypeVar

from k8sfromscratch.api.errors import ApiError, Forbidden, Gone, NotFound
from k8sfromscratch.api.objects import Object, is_newer, key_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.shapes import API_RESOURCE_LIST
from k8sfromscratch.client.rest import Client
from k8sfromscratch.client.shared_parts import SharedParts
from k8sfromscratch.client.store import IndexFunction, Store
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import INLINE_BYTES_MAX, Pace, measure_json, offload, set_owner
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.core.backoff import backoff_s

log = logging.getLogger(__name__)

BACKOFF_FIRST_S = 0.2
BACKOFF_MAX_S = 15.0
WATCH_MIN_S = 300
"""Lower limit of a watch's duration. The duration is random, up to twice this value, so that watches do not all restart
at the same time.
"""

WATCH_GRACE_S = 30.0
"""If the server has not ended a watch this long after its timeout, the watch is restarted, because the server may hang.
"""

WATCH_SHORT_S = 1.0
"""A watch that ends sooner and without an event counts as failed. The next attempt then waits, so that a server that
closes each watch immediately is not flooded with requests.
"""

WATCH_LONG_S = 30.0
"""If a watch fails after this time, it had been established, because no attempt to connect takes this long."""

MISSING_RECHECK_S = 15.0
"""Time between two attempts to list a kind that the apiserver does not serve."""

T = TypeVar("T")

Handler = Callable[[Object | None, Object | None], None]
Transform = Callable[[Object], Object]
"""Returns the part of an object that the store keeps. It must contain `metadata` with at least the name, namespace, uid
and resource version.
"""


class Informer:
    """Follows one resource. If it `may_be_missing` and the apiserver does not serve it, the store is empty and counts as
    synced until the kind appears.

    With `shared_parts`, the store is compact: its objects share equal parts, and have no `metadata.managedFields`. The
    apiserver keeps the stored ones if an update contains none.
    """

    def __init__(
        self,
        client: Client,
        res: Resource,
        env: Env,
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
        indexers: Mapping[str, IndexFunction] | None = None,
        transform: Transform | None = None,
        may_be_missing: bool = False,
        shared_parts: SharedParts | None = None,
    ) -> None:
        self.resource = res
        self.store = Store(indexers)
        self._client, self._env, self._namespace = client, env, namespace
        self._labels, self._fields, self._transform = label_selector, field_selector, transform
        self._may_be_missing, self._shared_parts = may_be_missing, shared_parts
        self._handlers: list[Handler] = []
        self._unread: deque[tuple[Callable[[Object], Any], Object, Callable[[Any], None]]] = deque()
        """The postponed calls of `read_sized`."""
        self._is_notifying = False
        self._written: dict[str, Object] = {}
        """The results of own writes that the watch has not reported yet, by key."""
        self._synced = asyncio.Event()
        self.resource_version = ""
        """The store contains all changes up to this version."""

    @property
    def synced(self) -> bool:
        return self._synced.is_set()

    async def wait_synced(self) -> None:
        await self._synced.wait()

    def add_handler(self, on_change: Handler) -> None:
        """Registers a handler and calls it immediately for each object in the store."""
        self._handlers.append(on_change)
        for obj in self.store.list():
            self._call(on_change, None, obj)

    def note_write(self, answer: Object) -> None:
        """Keeps the apiserver's response to a write for `find_latest`, until the watch reports it."""
        known = self.find_latest(key_of(answer))
        if known is not None and is_newer(answer, known):
            self._written[key_of(answer)] = self._prepare(answer)

    def find_latest(self, key: str) -> Object | None:
        """Returns the object with all writes of `note_write`. A writer that reads the store instead can undo its own
        last write, or repeat it with another time.
        """
        return self._written.get(key) or self.store.get(key)

    def read_sized(self, read: Callable[[Object], T], obj: Object, use: Callable[[T], None]) -> None:
        """Calls `use(read(obj))` for a handler. `read` must be pure.

        A large object is read in a thread. `use` then runs after the handler has returned, but before the next change.
        """
        if not self._is_notifying or measure_json(obj) <= INLINE_BYTES_MAX:
            use(read(obj))
        else:
            self._unread.append((read, obj, use))

    async def run(self) -> None:
        """Lists and watches until canceled. Retries with backoff after an error of the server or the connection. Raises
        any other exception; the next run then starts with a new list.
        """
        try:
            await self._run()
        except Exception:
            self.resource_version = ""
            raise

    async def _run(self) -> None:
        failures = 0
        while True:
            seen, watching_since = self.resource_version, math.inf
            try:
                if not self.resource_version:
                    await self._list()
                watching_since = self._env.clock.monotonic()
                await self._watch()
                problem: Exception | None = None
            except Gone:
                log.debug("%s: the version of the watch is too old: listing again", self.resource.group_resource)
                self.resource_version = ""
                problem = None
            except (ApiError, TransportError) as error:
                problem = error
            if isinstance(problem, NotFound | Forbidden) and not self.resource_version and await self._is_missing():
                if not self.synced:
                    log.info("the apiserver does not serve %s; continuing without them", self.resource.group_resource)
                self._synced.set()
                await asyncio.sleep(MISSING_RECHECK_S)
                continue
            lasted_s = self._env.clock.monotonic() - watching_since
            worked = self.resource_version not in ("", seen) or lasted_s > (
                WATCH_SHORT_S if problem is None else WATCH_LONG_S
            )
            failures = 0 if worked and problem is None else 1 if worked else failures + 1
            if problem is not None:
                log.log(
                    logging.INFO if failures <= 3 else logging.WARNING,
                    "watching %s: %s",
                    self.resource.group_resource,
                    problem,
                )
            if failures:
                await asyncio.sleep(self._backoff_s(failures))

    async def _is_missing(self) -> bool:
        """Returns whether the kind may be missing and discovery confirms this. Upstream's roles do not allow a list of a
        kind that is off, so the error of the list does not show it.
        """
        if not self._may_be_missing or not self.resource.group:
            return False
        try:
            listed = await self._client.get_document(f"/apis/{self.resource.api_version}", API_RESOURCE_LIST)
        except (ApiError, TransportError) as error:
            return isinstance(error, NotFound)  # otherwise, the caller logs the error of the list, and retries
        return all(entry["name"] != self.resource.plural for entry in listed.get("resources") or ())

    async def _list(self) -> None:
        listed = await self._client.list(
            self.resource,
            self._namespace,
            label_selector=self._labels,
            field_selector=self._fields,
            transform=self._prepare_listed,
        )
        fresh, pace = set(), Pace()
        self._written.clear()
        for item in listed["items"]:
            fresh.add(key_of(item))
            self._put(item)
            # The first list of a large cluster takes seconds, in which a leader must renew its lease. After it, plans read
            # the store and must not see half of a list.
            if self._shared_parts is not None and not self.synced and pace.is_due():
                await pace.pause()
        for key in [k for k in self.store.keys() if k not in fresh]:  # noqa: SIM118
            self._notify(self.store.remove(key), None)
        await self._read_postponed()
        self.resource_version = listed["metadata"].get("resourceVersion") or ""
        self._synced.set()

    async def _watch(self) -> None:
        timeout_s = WATCH_MIN_S + self._env.rng.randrange(WATCH_MIN_S)
        events = self._client.watch(
            self.resource,
            self._namespace,
            resource_version=self.resource_version,
            label_selector=self._labels,
            field_selector=self._fields,
            timeout_s=timeout_s,
            needs_managed_fields=self._shared_parts is None,
        )
        try:
            async with asyncio.timeout(timeout_s + WATCH_GRACE_S), aclosing(events):
                async for event in events:
                    if event.type in ("ADDED", "MODIFIED"):
                        self._put(self._prepare(event.object))
                    elif event.type == "DELETED":
                        self._notify(self.store.remove(key_of(event.object)), None)
                    if self._unread:
                        await self._read_postponed()
                    self.resource_version = event.object["metadata"].get("resourceVersion") or ""
        except TimeoutError as error:
            raise TransportError(f"the server did not end the watch after {timeout_s} s") from error

    def _prepare_listed(self, obj: Object) -> Object:
        """Returns the stored object if it is unchanged. After a restart of the apiserver, nearly all are."""
        old = self.store.get(key_of(obj))
        is_unchanged = old is not None and old["metadata"].get("resourceVersion") == obj["metadata"].get(
            "resourceVersion"
        )
        return old if old is not None and is_unchanged else self._prepare(obj)

    def _prepare(self, obj: Object) -> Object:
        """Converts an item of a list, or the object of an event, to the form that the store keeps."""
        obj.setdefault("kind", self.resource.kind)
        obj.setdefault("apiVersion", self.resource.api_version)
        if self._shared_parts is not None:
            obj["metadata"].pop("managedFields", None)
            self._shared_parts.share(obj, self.store.get(key_of(obj)))
        return obj if self._transform is None else self._transform(obj)

    def _put(self, obj: Object) -> None:
        old = self.store.get(key_of(obj))
        if old is None or old["metadata"].get("resourceVersion") != obj["metadata"].get("resourceVersion"):
            self.store.set(obj)
            if old is not None and old["metadata"].get("uid") != obj["metadata"].get("uid"):
                self._notify(old, None)  # deleted and created again between two events or lists
                old = None
            self._notify(old, obj)

    def _notify(self, old: Object | None, new: Object | None) -> None:
        if old is None and new is None:
            return
        written = self._written.get(key_of(new or old or {})) if self._written else None
        if written is not None and (new is None or not is_newer(written, new)):
            del self._written[key_of(written)]
        self._is_notifying = True
        for handler in self._handlers:
            self._call(handler, old, new)
        self._is_notifying = False

    async def _read_postponed(self) -> None:
        while self._unread:
            read, obj, use = self._unread.popleft()
            set_owner(obj["metadata"].get("namespace", ""))
            try:
                use(await offload(read, obj))
            except Exception:
                log.exception("%s %s: a handler failed", self.resource.group_resource, key_of(obj))

    def _call(self, handler: Handler, old: Object | None, new: Object | None) -> None:
        try:
            handler(old, new)
        except Exception:
            log.exception("%s %s: a handler failed", self.resource.group_resource, key_of(new or old or {}))

    def _backoff_s(self, failures: int) -> float:
        return backoff_s(BACKOFF_FIRST_S, BACKOFF_MAX_S, doublings=failures) * (0.5 + self._env.rng.random() / 2)


class Informers:
    """Informers that several users share: there is one for each resource, namespace and selector. Their tasks run
    while `run` runs. For `allows_missing_kinds`, see `may_be_missing` of Informer. For `is_compact`, see its
    `shared_parts`; it is for components that cache all pods of a cluster.
    """

    def __init__(
        self, client: Client, env: Env, *, allows_missing_kinds: bool = False, is_compact: bool = False
    ) -> None:
        self._client, self._env, self._allows_missing_kinds = client, env, allows_missing_kinds
        self._shared_parts = SharedParts() if is_compact else None
        self._known: dict[tuple[Resource, str | None, str, str], Informer] = {}
        self._tasks: Supervisor | None = None

    @property
    def client(self) -> Client:
        """The client that fills the caches. It may list each of their resources."""
        return self._client

    def get(
        self,
        res: Resource,
        *,
        namespace: str | None = None,
        label_selector: str = "",
        field_selector: str = "",
        indexers: Mapping[str, IndexFunction] | None = None,
        transform: Transform | None = None,
    ) -> Informer:
        """`transform` applies only if the informer does not exist yet."""
        key = (res, namespace, label_selector, field_selector)
        informer = self._known.get(key)
        if informer is None:
            informer = self._known[key] = Informer(
                self._client,
                res,
                self._env,
                namespace=namespace,
                label_selector=label_selector,
                field_selector=field_selector,
                indexers=indexers,
                transform=transform,
                may_be_missing=self._allows_missing_kinds,
                shared_parts=self._shared_parts,
            )
            if self._tasks is not None:
                self._start(informer)
        elif indexers:
            informer.store.add_indexers(indexers)
        return informer

    async def run(self) -> None:
        """Runs all informers, including those that are added later, until canceled."""
        async with Supervisor(self._env, "informers") as self._tasks:
            try:
                for informer in list(self._known.values()):
                    self._start(informer)
                await self._tasks.wait()
            finally:
                self._tasks = None

    async def wait_synced(self) -> None:
        for informer in list(self._known.values()):
            await informer.wait_synced()

    def _start(self, informer: Informer) -> None:
        assert self._tasks is not None
        self._tasks.start(informer.resource.group_resource, informer.run)
