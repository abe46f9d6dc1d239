"""The events in the log of a watch cache, and the positions of watchers in it. `cache` keeps the log."""

from typing import Literal

from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.components.apiserver.store.entries import Entry

_ADDED, _MODIFIED, _DELETED = (
    b'{"type":"ADDED","object":',
    b'{"type":"MODIFIED","object":',
    b'{"type":"DELETED","object":',
)
_HEADS = {"ADDED": _ADDED, "MODIFIED": _MODIFIED, "DELETED": _DELETED}
EventType = Literal["ADDED", "MODIFIED", "DELETED"]


@mutable_record
class CacheEvent:
    """One change of an object.

    `entry` is the object after the change. After a deletion, it is the last state, with the revision of the deletion.
    `previous` is the object before the change, or None for a new object.
    """

    type: EventType
    entry: Entry
    previous: Entry | None
    end_bytes: int = 0
    """The size of the objects of all events of the cache up to this one."""

    @property
    def line(self) -> bytes:
        """The event as a line of JSON."""
        return encode_event_line(self.type, self.entry.raw)

    @property
    def kept_bytes(self) -> int:
        """The size of the states that the event keeps in memory, although they are no longer the present ones."""
        if self.previous is None:
            return 0
        return len(self.previous.raw) + (len(self.entry.raw) if self.type == "DELETED" else 0)


def encode_event_line(type: EventType, raw: bytes) -> bytes:
    return b"%b%b}\n" % (_HEADS[type], raw)


class WindowPassed(Exception):
    """The log no longer contains all requested events."""


@mutable_record
class Cursor:
    """The position of a watcher in the log.

    `position` counts the events since the cache was created. `epoch` changes when events were lost.
    """

    position: int
    epoch: int


def copy_at_revision(entry: Entry, revision: int) -> Entry:
    """Returns a copy of an object with another resourceVersion. DELETED events contain the revision of the deletion."""
    # `insert_revision` has made it the first field of the metadata.
    field = b'"resourceVersion":"%d"'
    copied = Entry(entry.key, entry.raw.replace(field % entry.revision, field % revision, 1), revision)
    if entry.converted is not None:
        copied.converted = {version: copy_at_revision(other, revision) for version, other in entry.converted.items()}
    return copied
