"""The database file: maps revisions to values in an LMDB B+tree. The write-ahead log makes changes durable before.

    put ─► `_fresh` (a dict) ─► commit in a thread: one synced transaction with the values and their last log index

A read searches the new changes, then those that are being committed, then the file. NOSYNC is never used, because a
power failure would corrupt the file.

The memory map has the size of the quota from the start, so it never needs to move. Address space costs nothing, and
the file grows only with its content. The read transaction is renewed after each commit, so that pages of old versions
can be reused.
"""

import os
import struct
import threading
import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import lmdb

from k8sfromscratch.components.etcd.disk.reserve import Reserve
from k8sfromscratch.components.etcd.mvcc.key_index import Revision
from k8sfromscratch.components.etcd.mvcc.lease import LeaseTime
from k8sfromscratch.components.etcd.raft.raftpb import decode_conf_state, encode_conf_state
from k8sfromscratch.components.etcd.raft.types import ConfState
from k8sfromscratch.core.protocols.etcd.types import KeyValue
from k8sfromscratch.linux.durable_files import sync_folders
from k8sfromscratch.storage.interface import StorageError

_REVISION = struct.Struct(">QQ")
_VALUE = struct.Struct(">QQQQI")
_VALUE_BYTES, _unpack_value, _new = _VALUE.size, _VALUE.unpack_from, tuple.__new__
_META = struct.Struct(">QQQ")
_IDENTITY = struct.Struct(">QQ")
_TERM = struct.Struct(">Q")
_LIFE = struct.Struct(">QQ")
_UNSIGNED = 2**64 - 1
COPY = "defragmented.mdb"
"""The temporary file of a defragmentation."""


@dataclass(frozen=True, slots=True)
class Meta:
    """The position of the file's content: it contains every log entry up to `index`."""

    index: int
    revision: int
    compact_revision: int
    term: int = 0
    """The term of the entry at `index`, or 0 if the file is still empty."""
    conf_state: ConfState = field(default_factory=ConfState)


class CopyFailed(StorageError):
    """The file could not be copied, for example because the disk is full. The file itself is unchanged."""


class Identity(NamedTuple):
    """The member to which the file belongs."""

    cluster_id: int
    member_id: int


Buckets = Mapping[bytes, Mapping[bytes, bytes]]
"""name -> key -> value of users, roles, alarms and members."""


@dataclass(frozen=True, slots=True)
class Frozen:
    """A consistent view of the whole file. `raw` yields the encoded values in the order of revisions."""

    meta: Meta
    leases: dict[int, LeaseTime]
    buckets: Buckets
    raw: Iterator[tuple[Revision, bytes]]

    def values(self) -> Iterator[tuple[Revision, KeyValue]]:
        for revision, raw in self.raw:
            yield revision, _decode(raw)


@dataclass(frozen=True, slots=True)
class Checksum:
    """The hash of the data between two revisions. It is equal on members with the same data."""

    crc32: int
    revision: int
    compact_revision: int


@dataclass(slots=True)
class _Batch:
    puts: dict[Revision, KeyValue]
    drops: list[Revision]


class LmdbBackend:
    """Implements `mvcc.store.Backend`. All methods except `commit` must be called in the event loop's thread."""

    def __init__(self, folder: Path, quota_bytes: int, *, sync: bool = True) -> None:
        """If `sync` is false, commits are not synced, and a power failure can destroy the file."""
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._is_synced = sync
        self._folder, self._map_bytes = folder, 2 * quota_bytes
        (folder / COPY).unlink(missing_ok=True)  # left by an interrupted defragmentation
        self._fresh = _Batch({}, [])
        self._committing: _Batch | None = None
        self._guard, self._reading = threading.Lock(), threading.Lock()
        """Held while the file is written, and while all of it is read. `close` waits for both."""
        self._closing, self.reserve = False, Reserve()
        self._open()

    def _open(self) -> None:
        new = not (self._folder / "data.mdb").exists()
        self._env = lmdb.open(
            str(self._folder),
            map_size=self._map_bytes,
            max_dbs=4,
            metasync=self._is_synced,
            sync=self._is_synced,
            writemap=False,
            max_readers=8,
            mode=0o600,
        )
        try:
            with self._env.begin(write=True) as transaction:  # a single transaction, because each one is synced twice
                self._values, self._leases, self._meta, self._buckets = (
                    self._env.open_db(name, transaction) for name in (b"values", b"leases", b"meta", b"buckets")
                )
            if new:
                sync_folders(self._folder, self._folder.parent)
            self._reader = self._env.begin(db=self._values)
        except BaseException:
            self._env.close()
            raise

    def put(self, revision: Revision, kv: KeyValue) -> None:
        self._fresh.puts[revision] = kv

    def get(self, revision: Revision) -> KeyValue | None:
        kv = self._fresh.puts.get(revision)
        if kv is None and self._committing is not None:
            kv = self._committing.puts.get(revision)
        if kv is None:
            raw = self._reader.get(_REVISION.pack(*revision))
            kv = _decode(raw) if raw is not None else None
        return kv

    def get_all(self, revisions: Sequence[Revision]) -> list[KeyValue]:
        """Reads values with one call of LMDB. Separate calls took two thirds of the time of a Range of 100 keys."""
        fresh, committing = self._fresh.puts, self._committing.puts if self._committing is not None else {}
        waiting = {
            revision: fresh.get(revision) or committing[revision]
            for revision in revisions
            if revision in fresh or revision in committing
        }
        filed = [revision for revision in revisions if revision not in waiting] if waiting else revisions
        with self._reader.cursor() as cursor:
            found = cursor.getmulti([_REVISION.pack(*revision) for revision in filed])
        if len(found) != len(filed):
            raise KeyError(next(revision for revision in filed if self.get(revision) is None))
        values = [_decode(raw) for _, raw in found]
        if not waiting:
            return values
        rest = iter(values)
        return [waiting.get(revision) or next(rest) for revision in revisions]

    def drop(self, revisions: Iterable[Revision]) -> None:
        for revision in revisions:
            if self._fresh.puts.pop(revision, None) is None:
                self._fresh.drops.append(revision)

    @property
    def fresh(self) -> int:
        """The number of changes that no commit contains yet."""
        return len(self._fresh.puts) + len(self._fresh.drops)

    def begin_commit(self) -> None:
        """Starts a commit of all new changes. Only one commit may be active."""
        assert self._committing is None, "commits do not overlap"
        self._committing, self._fresh = self._fresh, _Batch({}, [])

    def commit(
        self, meta: Meta, leases: dict[int, LeaseTime], buckets: Buckets | None = None, identity: Identity | None = None
    ) -> None:
        """Writes the changes to disk. Blocks, so call it in a thread between `begin_commit` and `end_commit`. Buckets
        and identity remain unchanged if they are None.
        """
        batch = self._committing
        assert batch is not None, "call begin_commit first"
        with self._guard, self._env.begin(write=True) as transaction:
            for revision in batch.drops:
                transaction.delete(_REVISION.pack(*revision), db=self._values)
            with transaction.cursor(db=self._values) as cursor:
                cursor.putmulti([(_REVISION.pack(*revision), _encode(kv)) for revision, kv in batch.puts.items()])
            transaction.drop(self._leases, delete=False)
            for lease, life in leases.items():
                transaction.put((lease & _UNSIGNED).to_bytes(8, "big"), _LIFE.pack(*life), db=self._leases)
            if buckets is not None:
                transaction.drop(self._buckets, delete=False)
                for name, entries in buckets.items():
                    for key, value in entries.items():
                        transaction.put(name + b"\0" + key, value, db=self._buckets)
            transaction.put(b"meta", _META.pack(meta.index, meta.revision, meta.compact_revision), db=self._meta)
            transaction.put(b"raft", _TERM.pack(meta.term) + encode_conf_state(meta.conf_state), db=self._meta)
            if identity is not None:
                transaction.put(b"identity", _IDENTITY.pack(*identity), db=self._meta)
        self.reserve.fill(self._folder / "data.mdb")

    def end_commit(self) -> None:
        self._committing = None
        self._reader.abort()
        self._reader = self._env.begin(db=self._values)

    def load(self) -> tuple[Meta, dict[int, LeaseTime], Buckets]:
        """Returns the position of the file, the leases and the small buckets."""
        with self._env.begin() as transaction:
            return self._load(transaction)

    def _load(self, transaction: lmdb.Transaction) -> tuple[Meta, dict[int, LeaseTime], Buckets]:
        raw = transaction.get(b"meta", db=self._meta)
        meta = _read_meta(raw, transaction.get(b"raft", db=self._meta))
        with transaction.cursor(db=self._leases) as cursor:
            leases = {int.from_bytes(key, "big", signed=True): LeaseTime(*_LIFE.unpack(value)) for key, value in cursor}
        buckets: dict[bytes, dict[bytes, bytes]] = {}
        with transaction.cursor(db=self._buckets) as cursor:
            for key, value in cursor:
                name, _, rest = bytes(key).partition(b"\0")
                buckets.setdefault(name, {})[rest] = bytes(value)
        return meta, leases, buckets

    def identity(self) -> Identity | None:
        """Returns the identity of the member, or None if the file is new."""
        with self._env.begin() as transaction:
            return _identity(transaction.get(b"identity", db=self._meta))

    def identify(self, identity: Identity) -> None:
        """Stores the identity. Blocks on the disk."""
        with self._guard, self._env.begin(write=True) as transaction:
            transaction.put(b"identity", _IDENTITY.pack(*identity), db=self._meta)

    def values(self) -> Iterator[tuple[Revision, KeyValue]]:
        """Yields everything in the file in the order of revisions."""
        with self._env.begin(db=self._values) as transaction, transaction.cursor() as cursor:
            for key, raw in cursor:
                main, sub = _REVISION.unpack(key)
                yield (main, sub), _decode(raw)

    @contextmanager
    def frozen(self) -> "Iterator[Frozen]":
        """Provides a consistent view of the file that another thread may read slowly. Only one can be open. Closing
        the file interrupts the reader.
        """
        with self._reading, self._env.begin(db=self._values) as transaction:
            meta, leases, buckets = self._load(transaction)

            def raw() -> Iterator[tuple[Revision, bytes]]:
                with transaction.cursor() as cursor:
                    for key, value in cursor:
                        if self._closing:
                            raise InterruptedError("the store is closing")
                        main, sub = _REVISION.unpack(key)
                        yield (main, sub), value

            yield Frozen(meta, leases, buckets, raw())

    def checksum(self, revision: int) -> Checksum:
        """Returns the CRC-32 of all values and tombstones up to a revision (0: the whole file).

        The result contains the revisions of the file, because the store continues to change in the meantime.
        """
        found = 0
        with self.frozen() as frozen:
            last = revision or frozen.meta.revision
            for at, raw in frozen.raw:
                if at[0] > last:
                    break
                found = zlib.crc32(raw, zlib.crc32(_REVISION.pack(*at), found))
        return Checksum(found, last, frozen.meta.compact_revision)

    def compacted_copy(self) -> Path:
        """Creates a synced copy without free pages. Blocks on the disk. Call it only between commits: the copy would
        lack a later commit.
        """
        copy = self._folder / COPY
        with self._guard:
            try:
                self._copy(copy)
            except CopyFailed:
                copy.unlink(missing_ok=True)
                raise
        return copy

    def copy_for_peer(self, path: Path) -> Meta:
        """Creates a consistent copy while writes continue, and returns its position. Blocks on the disk."""
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with self._reading:
            self._copy(path)
        return read_meta(path)

    def _copy(self, path: Path) -> None:
        """Copies the file without free pages. Raises CopyFailed."""
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
            try:
                self._env.copyfd(descriptor, compact=True)
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
        except (lmdb.Error, OSError) as error:
            raise CopyFailed(f"cannot copy the database: {error}") from error

    def adopt(self, copy: Path, *, other_content: bool = False) -> None:
        """Replaces the file by the copy. After a crash, one of them is complete. With `other_content`, uncommitted
        changes are discarded.
        """
        with self._guard, self._reading:
            if other_content:
                self._fresh = _Batch({}, [])
            self._reader.abort()
            self._env.close()
            copy.replace(self._folder / "data.mdb")
            sync_folders(self._folder)
            self._open()

    def size_bytes(self) -> tuple[int, int]:
        """Returns the size of the file and that of its used pages."""
        info, total = self._env.info(), 0
        with self._env.begin() as transaction:
            for db in (self._values, self._leases, self._meta, self._buckets):
                stat = transaction.stat(db)
                total += stat["psize"] * (stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"])
        return (info["last_pgno"] + 1) * self._env.stat()["psize"], total

    def close(self) -> None:
        self._closing = True
        with self._guard, self._reading:
            self._reader.abort()
            self._env.close()


def read_meta(path: Path) -> Meta:
    """Reads the position of a database that no process writes. Raises lmdb.Error if the file is not a database."""
    with _only_read(path) as values:
        return _read_meta(values.get(b"meta"), values.get(b"raft"))


def read_identity(path: Path) -> Identity | None:
    """Reads the identity of a database that no process writes. Raises lmdb.Error if the file is not a database."""
    with _only_read(path) as values:
        return _identity(values.get(b"identity"))


@contextmanager
def _only_read(path: Path) -> Iterator[dict[bytes, bytes]]:
    """Provides the small values of a database, without locking or changing it."""
    env = lmdb.open(str(path), subdir=False, readonly=True, lock=False, max_dbs=4)
    try:
        with env.begin() as transaction:
            try:
                meta = env.open_db(b"meta", transaction, create=False)
            except lmdb.NotFoundError:
                yield {}
                return
            with transaction.cursor(db=meta) as cursor:
                yield {bytes(key): bytes(value) for key, value in cursor}
    finally:
        env.close()


def _identity(raw: bytes | memoryview | None) -> Identity | None:
    return Identity(*_IDENTITY.unpack(raw)) if raw is not None else None


def _read_meta(meta: bytes | memoryview | None, raft: bytes | memoryview | None) -> Meta:
    index, revision, compact_revision = _META.unpack(meta) if meta is not None else (0, 1, 0)
    if raft is None:
        return Meta(index, revision, compact_revision)
    return Meta(
        index, revision, compact_revision, _TERM.unpack_from(raft)[0], decode_conf_state(bytes(raft[_TERM.size :]))
    )


def _encode(kv: KeyValue) -> bytes:
    return (
        _VALUE.pack(kv.create_revision, kv.mod_revision, kv.version, kv.lease & _UNSIGNED, len(kv.key))
        + kv.key
        + kv.value
    )


def _decode(raw: bytes) -> KeyValue:
    created, modified, version, lease, length = _unpack_value(raw)
    split = _VALUE_BYTES + length
    # Twice as fast as KeyValue(…), which matters for a Range with many keys.
    return _new(
        KeyValue,
        (raw[_VALUE_BYTES:split], raw[split:], created, modified, version, lease if lease < 2**63 else lease - 2**64),
    )
