"""Reads and writes snapshots in upstream's format: all data of a member at one revision in a single file.

LMDB ── write_snapshot ──► a bbolt database with upstream's buckets, followed by its SHA-256    `etcdctl snapshot save`
LMDB ◄── read_snapshot ─── the same, from our etcd or upstream's                      `components.etcd.restore`

bucket        key                                          value
key           main revision 8 | "_" | sub 8 [| "t"]        KeyValue; a tombstone ("t") has only the key
lease         ID 8                                         Lease
meta          consistent_index, scheduledCompactRev,       integers of 8 bytes, revisions as in `key`
              finishedCompactRev
auth, authUsers, authRoles, alarm                          see `decisions.auth` and `state_machine`
members, members_removed                                   see `membership`; a restore replaces them
"""

import hashlib
import mmap
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from google.protobuf.message import DecodeError

from k8sfromscratch.components.etcd.disk.bbolt import BboltError, Reader, Writer
from k8sfromscratch.components.etcd.disk.lmdb_backend import Frozen, LmdbBackend, Meta
from k8sfromscratch.components.etcd.engine.group import MemberInfo
from k8sfromscratch.components.etcd.engine.membership import MEMBERS, REMOVED, Membership
from k8sfromscratch.components.etcd.mvcc.key_index import Revision
from k8sfromscratch.components.etcd.mvcc.lease import LeaseTime
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.components.etcd.raft.node import first_start
from k8sfromscratch.core.protocols.etcd import convert
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import KeyValue

CHUNK_BYTES = 1024 * 1024
COMMIT_VALUES = 10_000
"""The number of values per transaction of a restore."""
REVISION_MAX = 2**63 - 1
SMALL_BUCKETS = (b"auth", b"authUsers", b"authRoles", b"alarm")
EMPTY_BUCKETS = (b"cluster",)
"""Upstream's restore requires this bucket and clears it."""

_TOMBSTONE = b"t"
_DIGEST_BYTES = hashlib.sha256().digest_size
_ALIGNED_BYTES = 512
"""The size of a database is a multiple of this. The remainder shows whether a checksum follows, which upstream's
clients check.
"""


class SnapshotError(Exception):
    """The file is not a snapshot or is damaged."""


def write_snapshot(backend: LmdbBackend, file: BinaryIO) -> None:
    """Writes a snapshot. Blocks, so call it in a thread. `file` must be empty, readable and writable."""
    with backend.frozen() as frozen:
        writer = Writer(file)
        for name in EMPTY_BUCKETS:
            writer.bucket(name, ())
        for name in (*SMALL_BUCKETS, MEMBERS, REMOVED):
            writer.bucket(name, sorted(frozen.buckets.get(name, {}).items()))
        writer.bucket(b"lease", sorted((_number(i), _stored(i, life)) for i, life in frozen.leases.items()))
        writer.bucket(b"meta", _meta_entries(frozen.meta))
        writer.bucket(b"key", _key_entries(frozen))
        writer.finish()
    digest = hashlib.sha256()
    file.seek(0)
    while chunk := file.read(CHUNK_BYTES):
        digest.update(chunk)
    file.write(digest.digest())
    file.flush()


def read_snapshot(
    path: Path, backend: LmdbBackend, members: Sequence[MemberInfo], *, check: bool = True, bump: int = 0
) -> int:
    """Fills an empty database for a new cluster with these members, and returns its revision.

    Without `check`, it also accepts a copy of a member's database, which has no checksum. `bump` is added to the
    snapshot's revision, and all earlier revisions are then compacted. Raises SnapshotError, OSError.
    """
    with _open(path, check=check) as reader:
        return _fill(reader, backend, members, bump)


def read_revision(path: Path) -> int:
    """Returns the revision of a snapshot. Raises SnapshotError, OSError."""
    with _open(path, check=True) as reader:
        compacted = _main(dict(reader.bucket(b"meta")).get(b"scheduledCompactRev", b""))
        return max(1, compacted, max((_main(key[:17]) for key, _ in reader.bucket(b"key")), default=0))


@contextmanager
def _open(path: Path, *, check: bool) -> Iterator[Reader]:
    try:
        with (
            path.open("rb") as file,
            mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped,
            memoryview(mapped) as data,
        ):
            signed = len(data) % _ALIGNED_BYTES == _DIGEST_BYTES
            if check:
                _check(path, data, signed=signed)
            with data[: len(data) - _DIGEST_BYTES if signed else len(data)] as database:
                reader = Reader(database)
                try:
                    yield reader
                finally:
                    reader.release()
    except (BboltError, DecodeError, ValueError) as error:
        raise SnapshotError(f"{path}: {error}") from error


def _check(path: Path, data: memoryview, *, signed: bool) -> None:
    if not signed:
        raise SnapshotError(
            f"{path}: the database has no checksum; if the file was copied and not saved by etcdctl, use"
            " --skip-hash-check"
        )
    if hashlib.sha256(data[:-_DIGEST_BYTES]).digest() != bytes(data[-_DIGEST_BYTES:]):
        raise SnapshotError(f"{path}: the checksum does not match the database: the file is damaged")


def _fill(reader: Reader, backend: LmdbBackend, members: Sequence[MemberInfo], bump: int) -> int:
    leases = {int.from_bytes(key, "big", signed=True): _life(raw) for key, raw in reader.bucket(b"lease")}
    buckets = {name: dict(reader.bucket(name)) for name in SMALL_BUCKETS} | Membership(members).buckets()
    voters = first_start([each.id for each in members]).conf_state
    meta = dict(reader.bucket(b"meta"))
    scheduled, finished = (_main(meta.get(name, b"")) for name in (b"scheduledCompactRev", b"finishedCompactRev"))
    revision = max(scheduled, 1)
    waiting = 0

    def commit(compact_revision: int) -> None:
        backend.begin_commit()
        backend.commit(Meta(1, revision, compact_revision, 1, voters), leases, buckets)
        backend.end_commit()

    for at, kv in _values(reader):
        backend.put(at, kv)
        revision = max(revision, at[0])
        waiting += 1
        if waiting == COMMIT_VALUES:
            commit(finished)
            waiting = 0
    if bump:
        scheduled = revision = revision + bump
        if revision > REVISION_MAX:
            raise ValueError(f"the raised revision {revision} does not fit into 63 bits")
    commit(finished)
    if scheduled > finished:  # a snapshot can also contain a compaction that was not finished
        store = MvccStore(backend)
        store.restore(backend.values(), revision, finished)
        store.compact(scheduled)
        commit(scheduled)
    return revision


def _values(reader: Reader) -> Iterator[tuple[Revision, KeyValue]]:
    for key, raw in reader.bucket(b"key"):
        if len(key) not in (17, 18) or key[8:9] != b"_":
            raise SnapshotError(f"the key {key!r} is not a valid revision")
        at = int.from_bytes(key[:8], "big"), int.from_bytes(key[9:17], "big")
        kv = convert.key_value(m.KeyValue.FromString(raw))
        yield at, KeyValue(kv.key, b"", 0, at[0], 0) if key[17:] == _TOMBSTONE else kv


def _key_entries(frozen: Frozen) -> Iterator[tuple[bytes, bytes]]:
    for (main, sub), kv in frozen.values():
        key = _revision(main, sub)
        if kv.version:
            yield key, convert.kv_message(kv).SerializeToString()
        else:
            yield key + _TOMBSTONE, m.KeyValue(key=kv.key).SerializeToString()


def _stored(lease: int, life: LeaseTime) -> bytes:
    raw: bytes = m.StoredLease(ID=lease, TTL=life.ttl_s, RemainingTTL=life.remaining_s).SerializeToString()
    return raw


def _life(raw: bytes) -> LeaseTime:
    stored = m.StoredLease.FromString(raw)
    return LeaseTime(stored.TTL, stored.RemainingTTL)


def _meta_entries(meta: Meta) -> list[tuple[bytes, bytes]]:
    entries = [(b"consistent_index", _number(meta.index))]
    if meta.compact_revision:
        entries += [
            (b"finishedCompactRev", _revision(meta.compact_revision, 0)),
            (b"scheduledCompactRev", _revision(meta.compact_revision, 0)),
        ]
    return [*entries, (b"term", _number(meta.term))]


def _revision(main: int, sub: int) -> bytes:
    return b"%b_%b" % (_number(main), _number(sub))


def _main(raw: bytes) -> int:
    return int.from_bytes(raw[:8], "big") if len(raw) == 17 else 0


def _number(number: int) -> bytes:
    return (number & 2**64 - 1).to_bytes(8, "big")
