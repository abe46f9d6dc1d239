"""Fills the watch caches of all resources from one etcd watch.

The feed reads all keys below /registry/ at one revision and then watches them from this revision. All caches therefore
receive their events in one order, and are complete up to the same revision, `Feed.revision`.

Consistent reads from the cache use this revision:

    read_revision()    reads the current revision of the store. Concurrent requests share one read.
    reach(revision)    waits until the caches contain this revision. Then the apiserver answers from the cache.

If the connection breaks, the watch continues after the last received revision. If etcd has compacted this revision, the
feed reads everything again and ends the watches of clients.

CustomResourceDefinitions add and remove caches at run time. The feed calls `on_definitions` when a definition has
changed. The function changes `caches` and calls `start_filling` for each new cache. Until its objects are read, the
feed keeps the events of this cache.

Upstream's etcd before 3.4.25 and 3.5.8 can send a progress notification before the events that precede it. Consistent
reads are not reliable with these versions.
"""

import asyncio
import heapq
import itertools
import logging
from collections.abc import Callable, Iterator, Mapping
from dataclasses import field

from k8sfromscratch.api.errors import ServiceUnavailable, Timeout
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.long_work import Pace
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.components.apiserver.store import keys
from k8sfromscratch.components.apiserver.store.cache import WINDOW_S, ResourceCache, limit_windows
from k8sfromscratch.core.protocols.etcd.types import Event, RangeOp, WatchBatch, prefix_end
from k8sfromscratch.storage.interface import Compacted, Storage, StorageError

log = logging.getLogger(__name__)

_PAGE = 1000
_RETRY_S = 1.0
_PROBE_S = 5.0
# How long a request waits for a revision. The value is upstream's.
_CATCH_UP_TIMEOUT_S = 3.0
# The time after which the feed requests a progress notification. If an awaited revision changed only keys outside
# /registry/, the watch sends no event for it.
_PROGRESS_AFTER_S = 0.02
# The result of a waiting reader that must make the next read itself.
_YOUR_TURN = -1
# The logs are measured after they have grown by this size.
_UNCHECKED_BYTES_MAX = 1024**2


Stored = tuple[str, bytes, int]
"""The key of an object in its directory, its value, and the revision of its last change."""

DEFINITIONS = "apiextensions.k8s.io/customresourcedefinitions"
"""The directory of CustomResourceDefinitions. Its changes add and remove caches."""


@mutable_record
class _Filling:
    """A new cache whose objects are being read, and the events since the start of the read."""

    cache: ResourceCache
    events: list[tuple[str, Event]] = field(default_factory=list)
    filled: asyncio.Event = field(default_factory=asyncio.Event)


class Feed:
    def __init__(self, storage: Storage, caches: Mapping[str, ResourceCache]) -> None:
        """`caches` contains the cache of each directory."""
        self.revision = 0
        self.is_connected = False
        """Whether the watch is open. /readyz reports it."""
        self.on_definitions: Callable[[], None] = lambda: None
        """Called immediately after definitions have changed, before other tasks can read the caches."""
        self.on_change: Callable[[int, int, int], None] = lambda revision, written_bytes, replaced_bytes: None
        self._storage = storage
        self._caches = caches
        self._fillings: dict[str, _Filling] = {}
        self._loading = False
        self._unchecked_bytes = 0
        self._synced = asyncio.Event()
        self._waiting: list[tuple[int, int, asyncio.Future[bool]]] = []
        self._is_requesting_progress = False
        self._sequence = itertools.count()
        self._readers: list[asyncio.Future[int]] = []
        """Requests that wait for the next read of the store's revision."""
        self._reading = False
        self._tasks: set[asyncio.Task[None]] = set()
        self._supervisor: Supervisor | None = None

    # Start and stop

    async def start(self, env: Env) -> None:
        """Starts the feed. Returns when the caches are filled."""
        self._supervisor = Supervisor(env, "kube-apiserver")
        self._supervisor.start("feed", self._run)
        self._supervisor.start("feed probe", self._probe)
        self._supervisor.start("expiry of watch events", self._expire_events)
        await self._synced.wait()

    async def stop(self) -> None:
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._supervisor is not None:
            await self._supervisor.stop()

    @property
    def is_synced(self) -> bool:
        return self._synced.is_set()

    # Consistent reads

    async def read_revision(self) -> int:
        """Returns a revision that the store had after this call started. Raises ServiceUnavailable.

        Only one read is active at a time. Calls during a read share the next one, so that a busy server needs few reads.
        The first waiting call makes the next read. A separate task would cost two more turns of the event loop.
        """
        if self._reading:
            reader: asyncio.Future[int] = asyncio.get_running_loop().create_future()
            self._readers.append(reader)
            try:
                revision = await reader
            except asyncio.CancelledError:
                if reader.done() and not reader.cancelled() and reader.result() == _YOUR_TURN:
                    self._start_next_read(self._readers)
                raise
            if revision != _YOUR_TURN:
                return revision
        self._reading = True
        sharing, self._readers = self._readers, []
        try:
            revision = (await self._storage.range(RangeOp(key=keys.ROOT, limit=1, count_only=True))).revision
        except StorageError as error:
            for reader in sharing:
                if not reader.done():
                    reader.set_exception(ServiceUnavailable(f"the store cannot be read: {error}"))
                    reader.exception()  # avoids a warning of asyncio if the reader is canceled before it sees the error
            raise ServiceUnavailable(f"the store cannot be read: {error}") from error
        else:
            for reader in sharing:
                if not reader.done():
                    reader.set_result(revision)
            return revision
        finally:
            # If this call was canceled, the calls that shared its read have no result yet.
            self._start_next_read([*(reader for reader in sharing if not reader.done()), *self._readers])

    def _start_next_read(self, waiting: "list[asyncio.Future[int]]") -> None:
        """Lets the first waiting call make the next read."""
        self._readers = [reader for reader in waiting if not reader.done()]
        self._reading = bool(self._readers)
        if self._readers:
            self._readers.pop(0).set_result(_YOUR_TURN)

    async def reach(self, revision: int) -> None:
        """Waits until the caches contain all changes up to `revision`. Raises Timeout."""
        if self.revision >= revision:
            return
        loop = asyncio.get_running_loop()
        reached: asyncio.Future[bool] = loop.create_future()
        heapq.heappush(self._waiting, (revision, next(self._sequence), reached))
        if not self._is_requesting_progress:
            self._is_requesting_progress = True
            task = asyncio.create_task(self._request_progress_often())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        timer = loop.call_later(_CATCH_UP_TIMEOUT_S, _resolve, reached, False)
        try:
            # If the event loop was blocked, the timer can end together with the wait.
            if await reached or self.revision >= revision:
                return
        finally:
            timer.cancel()
        raise Timeout(
            f"Too large resource version: {revision}, current: {self.revision}",
            details={"causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]},
            retry_after_s=1,
        )

    async def _request_progress_often(self) -> None:
        """Requests progress notifications while a call of `reach` waits longer than _PROGRESS_AFTER_S."""
        try:
            while True:
                last = self._waiting[0][1] if self._waiting else -1
                await asyncio.sleep(_PROGRESS_AFTER_S)
                while self._waiting and self._waiting[0][2].done():
                    heapq.heappop(self._waiting)
                if not self._waiting:
                    return
                if self._waiting[0][1] == last:
                    await self._ask_progress()
        finally:
            self._is_requesting_progress = False

    async def _ask_progress(self) -> None:
        try:
            await self._storage.request_progress()
        except StorageError as error:
            log.debug("cannot request a progress notification: %s", error)

    async def caught_up(self) -> int:
        """Waits until reads from the caches are linearizable. Returns their revision."""
        revision = await self.read_revision()
        if self.revision < revision:
            await self.reach(revision)
        return max(revision, self.revision)

    # Caches that are added and removed at run time

    def start_filling(self, directory: str) -> None:
        """Starts to fill the new cache of a directory. `caches` must already contain it."""
        if self._loading:
            return  # `_load_custom` fills it
        self.stop_filling(directory)
        filling = self._fillings[directory] = _Filling(self._caches[directory])
        task = asyncio.create_task(self._fill(directory, filling), name=f"apiserver-feed-{directory}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def stop_filling(self, directory: str) -> None:
        """Stops filling the cache of a directory."""
        filling = self._fillings.pop(directory, None)
        if filling is not None:
            filling.filled.set()

    async def wait_until_filled(self, directory: str) -> None:
        """Waits until the cache of a directory is complete. Another cache can replace it meanwhile."""
        while (filling := self._fillings.get(directory)) is not None:
            await filling.filled.wait()

    async def _fill(self, directory: str, filling: _Filling) -> None:
        prefix = keys.ROOT + directory.encode() + b"/"
        while self._fillings.get(directory) is filling:
            try:
                stored, revision = await self._snapshot(prefix)
                await self.reach(revision)  # lists and watches report the feed's revision as that of the objects
            except (StorageError, Timeout) as error:
                log.warning("%s cannot be read, trying again: %s", directory, error)
                await asyncio.sleep(_RETRY_S)
                continue
            if self._fillings.get(directory) is filling:
                del self._fillings[directory]
                filling.cache.load(stored, revision)
                for key, event in filling.events:
                    _put(filling.cache, key, event)
                filling.filled.set()

    async def _snapshot(self, prefix: bytes) -> tuple[list[Stored], int]:
        """Returns all values below a prefix at one revision, and this revision."""
        found: list[Stored] = []
        key, revision = prefix, 0
        while True:
            page = await self._storage.range(
                RangeOp(key=key, range_end=prefix_end(prefix), limit=_PAGE, revision=revision)
            )
            revision = revision or page.revision
            found += [(kv.key[len(prefix) :].decode(), kv.value, kv.mod_revision) for kv in page.kvs]
            if not page.more:
                return found, revision
            key = page.kvs[-1].key + b"\0"

    # The watch

    async def _run(self) -> None:
        while True:
            try:
                await self._load()
                await self._follow()
            except Compacted as error:
                log.warning("watch cache fell behind the store's compaction, reading everything again: %s", error)
            except StorageError as error:
                self.is_connected = False
                log.warning("cannot read the store, trying again: %s", error)
                await asyncio.sleep(_RETRY_S)

    async def _probe(self) -> None:
        """Requests progress notifications periodically. Without events, only they show whether the watch is open."""
        while True:
            await asyncio.sleep(_PROBE_S if self.is_connected else _RETRY_S)
            await self._ask_progress()

    async def _expire_events(self) -> None:
        """Removes events after WINDOW_S to twice as long. The logs of all resources would otherwise grow for hours."""
        while True:
            revision = self.revision
            await asyncio.sleep(WINDOW_S)
            for cache in self._caches.values():
                cache.expire_events(revision)

    async def _load(self) -> None:
        """Reads all keys and fills the caches.

        Custom resources come last, because their caches exist only after `on_definitions` has read the definitions.
        """
        found: dict[str, list[Stored]] = {}
        aside: list[tuple[bytes, bytes, int]] = []
        key, end, revision, pace = keys.ROOT, prefix_end(keys.ROOT), 0, Pace()
        while True:
            page = await self._storage.range(RangeOp(key=key, range_end=end, limit=_PAGE, revision=revision))
            revision = revision or page.revision
            for kv in page.kvs:
                place = split_key(kv.key, self._caches)
                if place is not None and not (cache := self._caches[place[0]]).is_custom:
                    found.setdefault(place[0], []).append((place[1], cache.upgrade(kv.value), kv.mod_revision))
                else:
                    aside.append((kv.key, kv.value, kv.mod_revision))
                if pace.is_due():
                    await pace.pause()
            if not page.more:
                break
            key = page.kvs[-1].key + b"\0"
        for directory, cache in self._caches.items():
            if not cache.is_custom:
                cache.load(_drain(found.pop(directory, [])), revision)
        self._load_custom(aside, revision)
        self._advance(revision)
        self.is_connected = True
        self._synced.set()

    def _load_custom(self, stored: list[tuple[bytes, bytes, int]], revision: int) -> None:
        for directory in list(self._fillings):
            self.stop_filling(directory)
        self._loading = True
        try:
            self.on_definitions()
        finally:
            self._loading = False
        found: dict[str, list[Stored]] = {}
        for key, value, modified in stored:
            place = split_key(key, self._caches)
            if place is not None:
                found.setdefault(place[0], []).append((place[1], value, modified))
        for directory, cache in self._caches.items():
            if cache.is_custom:
                cache.load(found.pop(directory, ()), revision)

    async def _follow(self) -> None:
        """Applies events to the caches. Reopens the watch if it breaks. Raises Compacted if events are lost."""
        while True:
            try:
                batches = self._storage.watch(keys.ROOT, prefix_end(keys.ROOT), start_revision=self.revision + 1)
                async for batch in batches:
                    self.is_connected = True
                    self._apply(batch)
            except Compacted:
                raise
            except StorageError as error:
                self.is_connected = False
                log.warning("the watch on the store failed at revision %d, trying again: %s", self.revision, error)
                await asyncio.sleep(_RETRY_S)

    def _apply(self, batch: WatchBatch) -> None:
        touched: set[str] = set()
        for event in batch.events:
            place = split_key(event.kv.key, self._caches)
            if place is None:
                continue
            directory, key = place
            replaced = self._caches[directory].get(key)
            self.on_change(event.kv.mod_revision, len(event.kv.value), 0 if replaced is None else len(replaced.raw))
            filling = self._fillings.get(directory)
            if filling is not None:
                filling.events.append((key, event))
                continue
            self._unchecked_bytes += _put(self._caches[directory], key, event)
            touched.add(directory)
            if directory == DEFINITIONS:
                # Immediately, because the next event of the batch can belong to the new resource.
                self.on_definitions()
        self._advance(batch.revision)
        if self._unchecked_bytes > _UNCHECKED_BYTES_MAX:
            self._unchecked_bytes = 0
            limit_windows(self._caches.values())
        for directory in touched:
            if directory in self._caches:
                self._caches[directory].listeners.wake_soon()

    def _advance(self, revision: int) -> None:
        self.revision = max(self.revision, revision)
        while self._waiting and self._waiting[0][0] <= self.revision:
            _resolve(heapq.heappop(self._waiting)[2], True)


def _drain(stored: list[Stored]) -> Iterator[Stored]:
    """Yields and removes the values, so that the cache's entries can reuse their memory."""
    stored.reverse()
    while stored:
        yield stored.pop()


def _put(cache: ResourceCache, key: str, event: Event) -> int:
    """Applies an event to a cache, unless it was loaded at a later revision. Returns the growth of its log in bytes."""
    before_bytes = cache.window_bytes
    if event.kv.mod_revision > cache.loaded_revision:
        if event.type == "PUT":
            cache.put(key, event.kv.value, event.kv.mod_revision)
        else:
            cache.delete(key, event.kv.mod_revision)
    return max(cache.window_bytes - before_bytes, 0)


def split_key(key: bytes, directories: Mapping[str, object]) -> tuple[str, str] | None:
    """Splits an etcd key into a directory and the key of an object. Returns None if no directory fits."""
    first, _, rest = key[len(keys.ROOT) :].decode().partition("/")
    if first in directories:
        return (first, rest)
    second, _, rest = rest.partition("/")
    directory = f"{first}/{second}"
    return (directory, rest) if directory in directories else None


def _resolve(reached: "asyncio.Future[bool]", value: bool) -> None:
    if not reached.done():
        reached.set_result(value)
