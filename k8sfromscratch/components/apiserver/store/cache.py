"""The watch cache of one resource: its current objects and its latest events.

    etcd ──► Feed ──► ResourceCache ──┬── entries, sorted by key          GET and LIST read them
                                      └── log, a window of events         each watcher reads it at its own cursor

Watchers share the log and have no queues of their own. A thousand watchers therefore need no more memory than one, and
each event is encoded once. If a watcher is so slow that the log no longer contains its next event, its stream ends, and
the client lists the objects again.

Entries contain encoded JSON, so that reads decode no objects. `feed` fills the caches and waits until they contain a
revision. `verbs.watches` sends the events to clients.
"""

import asyncio
import logging
import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from itertools import accumulate
from weakref import WeakSet

from k8sfromscratch.api.selectors.field_reader import FieldReader
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.components.apiserver.store.events import CacheEvent, Cursor, WindowPassed, copy_at_revision
from k8sfromscratch.components.apiserver.store.listeners import Listener, Listeners, Term
from k8sfromscratch.components.apiserver.store.snapshot import Snapshot
from k8sfromscratch.components.apiserver.store.sorted_entries import SortedEntries

log = logging.getLogger(__name__)

WINDOW_EVENTS = 4096
"""The smallest number of events in a full log. When the log has twice as many, its older half is removed.

At 4,000 writes per second, a watcher can be late by one second. `limit_windows` removes events earlier if they are large.
"""
WINDOW_S = 300.0
"""The time for which a log keeps events. Upstream's keeps them for 75 s, unless it has fewer than OLD_EVENTS_MAX."""
OLD_EVENTS_MAX = 100
"""The last events of a log stay at any age, so that watches of a quiet resource can continue without bookmarks."""
WINDOWS_BYTES_MAX = 64 * 1024**2
"""The size of the old states of objects that the logs of all resources keep together."""
_ENCODED_BYTES_MAX = 4 * 1024**2
"""Enough for the largest object. Watchers that keep up read the same events at nearly the same time."""


class CacheReplaced(Exception):
    """The cache of a custom resource no longer receives changes. The handler repeats the request with the new cache."""


class ResourceCache:
    def __init__(
        self,
        read_fields: FieldReader,
        window: int = WINDOW_EVENTS,
        read_stored: Callable[[bytes], bytes] | None = None,
        upgrade: Callable[[bytes], bytes] = lambda stored: stored,
        pause_min_s: float = 0.0,
    ) -> None:
        """`read_stored` prunes a stored custom resource and adds default values, according to the current schema.

        `upgrade` changes a value that another apiserver has stored into the value that this one would store.
        For `pause_min_s`, see `Listeners`.
        """
        self.read_fields = read_fields
        self._read_stored, self.upgrade = read_stored, upgrade
        self.is_ended = False
        """Whether the resource is no longer served, or another cache has replaced this one.

        Watchers send the remaining events, and then end their streams.
        """
        self.changes = 0
        """The number of applied changes. If it is unchanged, the contents are unchanged, and derived data is valid."""
        self.unreadable: Mapping[str, str] = {}
        """The keys of stored values that are not valid objects, with the errors.

        `entries` does not contain them. `scope` rejects requests for them.
        """
        self.loaded_revision = 0
        """The revision at which all objects were read from the store."""
        self.window_bytes = 0
        """The size of the old states that only the log keeps."""
        self.encoded_events = BoundedCache[tuple[object, ...], bytes](_ENCODED_BYTES_MAX)
        """Recent events in other forms than the stored JSON, which all watchers share."""
        self.snapshots = WeakSet[Snapshot]()
        """Those of the open responses. They must forget each state that the cache no longer keeps."""
        self._entries: dict[str, Entry] = {}
        self.sorted = SortedEntries()
        self._window = window
        self._log: list[CacheEvent] = []
        self._log_base = self._logged_bytes = 0
        # The log contains all events after this revision.
        self._log_after = 0
        self._epoch = 0
        self.listeners = Listeners(pause_min_s)
        self._joined_lines = BoundedCache[tuple[int, int, str | None], bytes](_ENCODED_BYTES_MAX)

    # Objects

    @property
    def is_custom(self) -> bool:
        """Whether the objects are custom resources."""
        return self._read_stored is not None

    def check_current(self) -> None:
        """Raises CacheReplaced if the cache lacks changes up to the feed's revision. Call it after waiting for the feed."""
        if self.is_ended:
            raise CacheReplaced

    def get(self, key: str) -> Entry | None:
        return self._entries.get(key)

    def find_states(self, revisions: Mapping[str, int], revision: int) -> dict[str, Entry]:
        """Returns those objects at a revision that the cache or its log has. `revisions` has their last changes."""
        present = (self._entries.get(key) for key in revisions)
        states = {entry.key: entry for entry in present if entry is not None and entry.revision == revisions[entry.key]}
        if len(states) < len(revisions):
            start = bisect_right(self._log, revision, key=lambda event: event.entry.revision)
            for event in self._log[start:]:
                if event.previous is not None and event.previous.revision == revisions.get(event.previous.key):
                    states[event.previous.key] = event.previous
        return states

    def __len__(self) -> int:
        return len(self._entries)

    def entries(self, namespace: str | None = None) -> list[Entry]:
        """Returns the objects of one namespace or of all, sorted by key."""
        return self.sorted.entries[self.sorted.find_range(namespace)]

    def keys(self, namespace: str | None = None) -> Sequence[str]:
        return self.sorted.keys if namespace is None else self.sorted.keys[self.sorted.find_range(namespace)]

    # Changes from the feed

    def load(self, stored: Iterable[tuple[str, bytes, int]], revision: int) -> None:
        """Replaces all objects of this cache by those in the store at `revision`.

        `stored` contains the key, the value and the last revision of each object. The caller applies `upgrade`.
        """
        self.unreadable = {}
        self.replace([entry for item in stored if (entry := self._read(*item)) is not None], revision)

    def replace(self, entries: Iterable[Entry], revision: int) -> None:
        """Replaces all objects. The present watches end, because the events up to `revision` are unknown."""
        self._forget(self._log, self._entries.values())
        self._entries = {entry.key: entry for entry in entries}
        self.sorted = SortedEntries(self._entries.values())
        self._log_base += len(self._log)
        self._log, self.window_bytes = [], 0
        self._joined_lines.clear()
        self.encoded_events.clear()
        self._log_after = self.loaded_revision = revision
        self._epoch += 1
        self.changes += 1
        self.listeners.wake_all()

    def build_entry(self, key: str, stored: bytes, revision: int) -> Entry:
        """Converts a stored value to an entry of this cache.

        If the value is not a valid object, the exception can have any type.
        """
        return Entry.from_stored(key, self.complete(stored), revision)

    def build_old_entry(self, key: str, stored: bytes, revision: int) -> Entry:
        """Returns the entry for a value of any age from the store. Another apiserver may have written it."""
        return self.build_entry(key, self.upgrade(stored), revision)

    def complete(self, stored: bytes) -> bytes:
        """Adds the default values of the storage version to a stored custom resource. Removes its unknown fields.

        The stored object can lack them, for example if it was created in another version or without its status.
        """
        return stored if self._read_stored is None else self._read_stored(stored)

    def _read(self, key: str, stored: bytes, revision: int) -> Entry | None:
        """Returns the entry of a stored value, or None if the value is not a valid object.

        Notes the key of an invalid value in `unreadable`. The other objects remain available.
        """
        others = {name: reason for name, reason in self.unreadable.items() if name != key}
        try:
            entry = self.build_entry(key, stored, revision)
        except Exception as error:
            log.exception("the stored value of %s at revision %d cannot be read", key, revision)
            self.unreadable = {**others, key: f"{type(error).__name__}: {error}"}
            return None
        self.unreadable = others
        return entry

    def end(self) -> None:
        """Ends the watches of this cache after their last events."""
        self.is_ended = True
        self.listeners.wake_all()

    def put(self, key: str, stored: bytes, revision: int) -> None:
        entry = self._read(key, stored, revision)
        if entry is None:
            return  # Watchers keep the last valid state.
        previous = self._entries.get(key)
        self.sorted.put(entry)
        self._entries[key] = entry
        self._append(CacheEvent("ADDED" if previous is None else "MODIFIED", entry, previous))

    def delete(self, key: str, revision: int) -> None:
        self.unreadable = {name: reason for name, reason in self.unreadable.items() if name != key}
        previous = self._entries.pop(key, None)
        if previous is None:
            return
        self.sorted.delete(key)
        self._append(CacheEvent("DELETED", copy_at_revision(previous, revision), previous))

    def _append(self, event: CacheEvent) -> None:
        self.listeners.notice(partial(self._read_values, event))
        event.end_bytes = self._logged_bytes = self._logged_bytes + len(event.entry.raw)
        self._log.append(event)
        if event.previous is not None:
            event.previous.release()
            self.window_bytes += event.kept_bytes
        if self._joined_lines:
            self._joined_lines.clear()
        self.changes += 1
        if len(self._log) >= 2 * self._window:
            # Each removal from the front of a list moves all its elements, so remove many events at once.
            self._drop_events(self._window)

    def _read_values(self, event: CacheEvent, field: str) -> set[str] | None:
        namespace, _, name = event.entry.key.rpartition("/")
        if field in ("metadata.name", "metadata.namespace"):
            return {name if field == "metadata.name" else namespace}
        try:
            entries = (event.entry, event.previous or event.entry)
            return {entry.selectable(self.read_fields)[1].get(field, "") for entry in entries}
        except ValueError:  # another program has stored invalid JSON. Only the watchers may fail, not the feed.
            return None

    def halve_window(self) -> None:
        """Removes the oldest events, until the log keeps at most half of its present bytes."""
        totals = list(accumulate(event.kept_bytes for event in self._log))
        self._drop_events(bisect_left(totals, self.window_bytes / 2) + 1)

    def expire_events(self, revision: int) -> None:
        """Removes the events up to a revision, but keeps the last OLD_EVENTS_MAX of the log."""
        expired = bisect_right(self._log, revision, key=lambda event: event.entry.revision)
        if (count := min(expired, len(self._log) - OLD_EVENTS_MAX)) > 0:
            self._drop_events(count)
        self.encoded_events.clear()

    def _drop_events(self, count: int) -> None:
        self._log_after = self._log[count - 1].entry.revision
        self.window_bytes -= sum(event.kept_bytes for event in self._log[:count])
        self._forget(self._log[:count])
        del self._log[:count]
        self._log_base += count

    def _forget(self, events: Sequence[CacheEvent], entries: Iterable[Entry] = ()) -> None:
        if self.snapshots:
            dropped = {*entries, *(event.previous for event in events if event.previous is not None)}
            for snapshot in self.snapshots:
                snapshot.forget(dropped)

    # Watchers

    def cursor_after(self, revision: int) -> Cursor:
        """Returns the position of the first event after `revision`.

        Raises WindowPassed if the log no longer contains all events after it.
        """
        if revision < self._log_after:
            raise WindowPassed
        index = bisect_left(self._log, revision + 1, key=lambda event: event.entry.revision)
        return Cursor(self._log_base + index, self._epoch)

    def cursor_now(self) -> Cursor:
        """Returns the position of the next event."""
        return Cursor(self._log_base + len(self._log), self._epoch)

    def read(self, cursor: Cursor, bytes_max: float = math.inf) -> Sequence[CacheEvent]:
        """Returns the events from the cursor on, and moves the cursor after them.

        Those after the first have at most `bytes_max` together. Raises WindowPassed if the log no longer contains all of them.
        """
        index = cursor.position - self._log_base
        if index < 0 or cursor.epoch != self._epoch:
            raise WindowPassed
        log, end = self._log, len(self._log)
        if end - index > 1 and self._logged_bytes > (last_bytes := log[index].end_bytes + bytes_max):
            end = bisect_right(log, last_bytes, index, key=lambda event: event.end_bytes)
        events = log[index:end]
        cursor.position += len(events)
        return events

    def measure_next(self, cursor: Cursor, bytes_max: int) -> int:
        """Returns about how many bytes `read` would return."""
        index = cursor.position - self._log_base
        if not 0 <= index < len(self._log):
            return 0
        first = self._log[index]
        return len(first.entry.raw) + min(self._logged_bytes - first.end_bytes, bytes_max)

    def has_events(self, cursor: Cursor) -> bool:
        """Returns whether events follow the cursor."""
        return cursor.position < self._log_base + len(self._log)

    def join_lines(self, cursor: Cursor, count: int, namespace: str | None) -> bytes:
        """Returns the last `count` events before the cursor as lines of JSON.

        `namespace` selects the events of one namespace. All watchers at the same position share the result.
        """
        key = (cursor.position, count, namespace)
        joined = self._joined_lines.get(key)
        if joined is None:
            end = cursor.position - self._log_base
            events = self._log[end - count : end]
            prefix = "" if namespace is None else f"{namespace}/"
            joined = b"".join([event.line for event in events if event.entry.key.startswith(prefix)])
            self._joined_lines.put(key, joined, len(joined))
        return joined

    def listen(self, cursor: Cursor, term: Term | None) -> Listener:
        """Returns the listener of a watcher. While it waits, the cursor skips the changes of objects without the term."""

        def skip() -> None:
            cursor.position = self._log_base + len(self._log)

        return Listener(self.listeners, term, skip)

    async def wait_for_change(self, timeout_s: float) -> None:
        """Returns after the next change of any object of this resource, or after the timeout."""
        listener = Listener(self.listeners)
        try:
            await listener.wait(asyncio.get_running_loop().time() + timeout_s)
        finally:
            listener.close()

    @property
    def oldest_revision(self) -> int:
        """The oldest revision from which a watch can continue."""
        return self._log_after


def limit_windows(caches: Collection[ResourceCache]) -> None:
    """Shortens the largest logs until all of them fit into WINDOWS_BYTES_MAX."""
    while sum(cache.window_bytes for cache in caches) > WINDOWS_BYTES_MAX:
        max(caches, key=lambda cache: cache.window_bytes).halve_window()
