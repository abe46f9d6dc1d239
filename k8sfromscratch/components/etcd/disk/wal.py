"""The write-ahead log: stores Raft's entries and hard state so that they survive crashes and power failures.

    SEQUENCE-FIRST.wal     a segment of frames (`frames`); FIRST is the index of the next entry at its creation
    ENTRY                  index 8 | term 8 | type 1 | data       replaces all entries from this index on
    HARD_STATE             term 8 | vote 8 | commit 8             the last one is valid
    RESTART                index 8 | term 8                       a leader's snapshot has replaced all earlier entries

    entries 5 6 7 (term 2), then 6 (term 3), then 7 (term 3)   are   5 of term 2, 6 and 7 of term 3

Each segment begins with the hard state. Earlier segments can therefore be deleted when their entries are in the
database file and not needed for slow members. Sequence numbers have no gaps, so a missing segment is detected.

The last segment ends with padding, which the next frames overwrite. Their syncs then change neither the file's size
nor its blocks, so the file system need not write its journal too. On ext4, this saves a third of a sync's time.
"""

import os
import shutil
import struct
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.components.etcd.disk import frames
from k8sfromscratch.components.etcd.disk.frames import HEADER, RECORD, WalError
from k8sfromscratch.components.etcd.disk.reserve import Reserve
from k8sfromscratch.components.etcd.raft.types import Entry, EntryType, HardState
from k8sfromscratch.linux.durable_files import sync_folders
from k8sfromscratch.linux.file_locks import lock_file

__all__ = ["Found", "Wal", "WalError"]

SEGMENT_BYTES = 64 * 1024 * 1024
"""The size from which on a new segment is started. The value is etcd's."""
PADDING_BYTES = 128 * 1024
SMALL_FRAME_BYTES = PADDING_BYTES // 8
"""Larger frames add no padding: writing it would cost more than their few syncs gain."""
FREE_BYTES_MIN = 16 * 1024 * 1024
"""On a disk with less room, the log adds no padding."""

ENTRY, HARD_STATE, RESTART = 1, 2, 3
_ENTRY_RECORD = struct.Struct("<IBQQB")
_ENTRY = struct.Struct("<QQB")
_STATE = struct.Struct("<QQQ")
_RESTART = struct.Struct("<QQ")


class _Segment(NamedTuple):
    sequence: int
    first: int
    path: Path


@dataclass(slots=True)
class Found:
    """The content of the log: the entries after (offset, offset_term)."""

    offset: int
    offset_term: int
    entries: list[Entry] = field(default_factory=list)
    state: HardState | None = None
    void: bool = False
    """True if a crash occurred after a snapshot replaced the database file and before the log was restarted."""


class Wal:
    """The open log. `append`, `restart` and `drop_below` block on the disk.

    Only one `append` or `restart` may run at a time. `drop_below` may run in parallel in another thread.
    """

    def __init__(self, folder: Path, *, sync: bool = True) -> None:
        """If `sync` is false, writes return before they are on the disk, and a power failure can destroy the log."""
        self._folder, self._is_synced = folder, sync
        self._segments: list[_Segment] = []
        self._file = -1
        self._lock = -1
        self._size, self._salt = 0, b""
        """The size of the current segment without its padding, and its salt."""
        self._padding_bytes = 0
        self._state = HardState()
        self.reserve = Reserve()
        self.next_index = 1
        self.syncing = threading.Event()
        """Set when a frame is written and only waits for the disk, which does not need Python's interpreter lock."""

    def lock(self) -> None:
        """Locks the log until `close`, because two writing processes would destroy it. Raises WalError."""
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._lock = os.open(self._folder, os.O_RDONLY)
        if not lock_file(self._lock, wait=False):
            raise WalError(
                f"{self._folder}: another process uses this log: is etcd already running with this data directory?"
            )

    @property
    def folder(self) -> Path:
        return self._folder

    # Start

    def read(self, filed: int, filed_term: int, keep: int) -> Found:
        """Returns the entries after index `filed`, which the database file contains, and up to `keep` entries before
        it. Repairs the end of the log. Raises WalError.
        """
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        parts = sorted(
            (*(int(part, 16) for part in path.stem.split("-")), path) for path in self._folder.glob("*-*.wal")
        )
        self._segments = [_Segment(*part) for part in parts]  # type: ignore[arg-type]
        reader = _Reader(self._folder, filed, keep)
        for before, segment in zip([None, *self._segments], self._segments, strict=False):
            if before is not None and segment.sequence != before.sequence + 1:
                raise WalError(
                    f"{segment.path}: number {segment.sequence} follows {before.sequence}: a segment is missing"
                )
            last = segment is self._segments[-1]
            reader.segment(segment.path, segment.first, last=last)
        found = reader.found(filed_term)
        self.next_index = found.offset + len(found.entries) + 1
        return found

    def begin(self, found: Found, state: HardState) -> None:
        """Opens the last segment, so that `append` continues after the entries that `read` has found.

        Starts a new log if it has no segments, or if a snapshot has replaced the database file since its last entry.
        """
        self._state = state
        empty = self._segments and self._segments[-1].path.stat().st_size <= HEADER.size
        if empty:
            self._segments.pop().path.unlink()  # empty because of a crash; the next segment gets its number
        if found.void or not self._segments:
            self._restart(found.offset, found.offset_term, [])
        elif empty:
            self._new_segment(self._segments[-1].sequence + 1)
        else:
            last = self._segments[-1].path
            self._size, self._salt = last.stat().st_size, frames.read_salt(last, last=True)
            self._file = os.open(last, os.O_WRONLY)
            os.lseek(self._file, self._size, os.SEEK_SET)

    # Writing

    def append(self, entries: Sequence[Entry], state: HardState | None) -> None:
        """Writes entries and hard state. Returns when they are on the disk."""
        if self._size >= SEGMENT_BYTES and self.reserve.has_room(self._folder):
            self.reserve.release(self._segments[-1].path)
            self._new_segment(self._segments[-1].sequence + 1)
        if state is not None:
            self._state = state
        self._write(_encode_entries(entries) + (_encode_state(state) if state is not None else b""))
        self.reserve.fill(self._segments[-1].path)
        if entries:
            self.next_index = entries[-1].index + 1

    def restart(self, index: int, term: int, entries: Sequence[Entry], state: HardState | None) -> None:
        """Continues the log with these entries after a snapshot that is in the database file. Returns when this is on
        the disk.
        """
        if state is not None:
            self._state = state
        self._restart(index, term, entries)

    def _restart(self, index: int, term: int, entries: Sequence[Entry]) -> None:
        self.next_index = index + 1
        sequence = self._segments[-1].sequence + 1 if self._segments else 0
        given_up = self._segments
        self._segments = []
        self._new_segment(sequence, _encode(RESTART, _RESTART.pack(index, term)) + _encode_entries(entries))
        if entries:
            self.next_index = entries[-1].index + 1
        for segment in given_up:
            segment.path.unlink()

    def droppable(self, index: int) -> bool:
        return len(self._segments) > 1 and self._segments[1].first <= index

    def drop_below(self, index: int) -> None:
        """Deletes segments whose entries are all below `index`, which must be applied."""
        while self.droppable(index):
            self._segments.pop(0).path.unlink()

    def close(self) -> None:
        """Leaves the padding, because a truncation would also free the reserve."""
        self._close_segment()
        if self._lock >= 0:
            os.close(self._lock)
            self._lock = -1

    def _write(self, body: bytes) -> None:
        data = frames.encode_frame(body, self._salt, self._size)
        if self._is_synced and self._padding_bytes < len(data) <= SMALL_FRAME_BYTES:
            self._add_padding()
        _write_all(self._file, data)
        self.syncing.set()
        if self._is_synced:
            _sync(self._file)
        self._size += len(data)
        self._padding_bytes = max(self._padding_bytes - len(data), 0)

    def _add_padding(self) -> None:
        """The padding has its own sync. Otherwise, a power failure could leave zeros after a torn frame."""
        if shutil.disk_usage(self._folder).free < FREE_BYTES_MIN:
            return
        with suppress(OSError):  # the frame may still fit, for example into a quota
            end = self._size + self._padding_bytes
            self._padding_bytes += os.pwrite(self._file, frames.PADDING * PADDING_BYTES, end)
        _sync(self._file)

    def _remove_padding(self) -> None:
        """Only the last segment may have padding, so this must be on the disk before another one exists."""
        if self._padding_bytes:
            self._padding_bytes = 0
            os.ftruncate(self._file, self._size)
            os.fsync(self._file)

    def _close_segment(self) -> None:
        if self._file >= 0:
            os.close(self._file)
            self._file = -1

    def _new_segment(self, sequence: int, body: bytes = b"") -> None:
        self._remove_padding()
        self._close_segment()
        path = self._folder / f"{sequence:016x}-{self.next_index:016x}.wal"
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        header, self._salt = frames.new_header()
        _write_all(self._file, header)
        self._size = len(header)
        if self._is_synced:
            os.fsync(self._file)
            sync_folders(self._folder, self._folder.parent)
        self._write(_encode_state(self._state) + body)
        self._segments.append(_Segment(sequence, self.next_index, path))


class _Reader:
    """Combines the records of all segments. Keeps at most `keep` entries up to the index of the database file."""

    def __init__(self, folder: Path, filed: int, keep: int) -> None:
        self._folder, self._filed, self._keep = folder, filed, keep
        self._base: tuple[int, int] | None = None
        """Index and term before the first entry, or None if the beginning of the log was deleted."""
        self._floor = 0
        """The index of the last snapshot. Entries up to it cannot be replaced."""
        self._entries: list[Entry] = []
        self._state: HardState | None = None
        self._first = 0

    def segment(self, path: Path, first: int, *, last: bool) -> None:
        self._first = self._first or first
        for kind, payload in frames.records(path, last=last):
            match kind:
                case 1:
                    index, term, entry_type = _ENTRY.unpack_from(payload)
                    self._entry(path, Entry(term, index, payload[_ENTRY.size :], EntryType(entry_type)))
                case 2:
                    self._state = HardState(*_STATE.unpack(payload))
                case 3:
                    self._base = _RESTART.unpack(payload)
                    self._floor = self._base[0]
                    self._entries.clear()
                case _:
                    raise WalError(f"{path}: unknown kind of record {kind}: was it written by a newer version?")

    def _entry(self, path: Path, entry: Entry) -> None:
        entries = self._entries
        first = entries[0].index if entries else self._base[0] + 1 if self._base is not None else entry.index
        if self._floor < entry.index < first:
            # Replaces entries that were deleted or trimmed: they were not committed.
            entries.clear()
            self._base, first = None, entry.index
        if not first <= entry.index <= first + len(entries):
            raise WalError(
                f"{path}: entry {entry.index} does not follow the previous one, so the file was changed or the disk is"
                " faulty; restore from a backup"
            )
        del entries[entry.index - first :]
        entries.append(entry)
        if len(entries) > 2 * self._keep + 1000:
            self._trim()

    def _trim(self) -> None:
        surplus = min(self._filed, self._entries[-1].index) - self._entries[0].index + 1 - self._keep
        if surplus > 0:
            last = self._entries[surplus - 1]
            self._base = last.index, last.term
            del self._entries[:surplus]

    def found(self, filed_term: int) -> Found:
        """Returns the entries and the hard state. Raises WalError if entries are missing."""
        filed, entries = self._filed, self._entries
        first = (
            entries[0].index if entries else (self._base[0] + 1 if self._base is not None else self._first or filed + 1)
        )
        if first > filed + 1:
            raise WalError(
                f"{self._folder}: the log begins at entry {first} instead of {filed + 1}: segments are missing"
            )
        if self._base is None:
            if entries and first <= filed:
                self._base = first, entries[0].term
                del entries[0]
            else:
                self._base = filed, filed_term
        offset, offset_term = self._base
        last = offset + len(entries)
        term = offset_term if filed == offset else entries[filed - offset - 1].term if offset < filed <= last else None
        if term != filed_term:
            return Found(filed, filed_term, state=self._state, void=True)
        if entries:
            self._trim()
        return Found(*self._base, entries, self._state)


def _write_all(file: int, data: bytes) -> None:
    """Writes all data. A single write may be partial if the disk is almost full."""
    view = memoryview(data)
    while view:
        view = view[os.write(file, view) :]


def _encode(kind: int, payload: bytes) -> bytes:
    return RECORD.pack(len(payload), kind) + payload


def _encode_state(state: HardState) -> bytes:
    return _encode(HARD_STATE, _STATE.pack(*state))


def _encode_entries(entries: Sequence[Entry]) -> bytes:
    parts = []
    for entry in entries:
        data = entry.data
        parts.append(_ENTRY_RECORD.pack(len(data) + _ENTRY.size, ENTRY, entry.index, entry.term, entry.type))
        parts.append(data)
    return b"".join(parts)


def _sync(descriptor: int) -> None:
    """Writes a file's data to the disk. macOS has only fsync."""
    (os.fdatasync if hasattr(os, "fdatasync") else os.fsync)(descriptor)
