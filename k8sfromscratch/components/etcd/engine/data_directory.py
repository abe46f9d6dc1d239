"""Opens the data directory of a member: the state in the database file, the log after it, and the identity.

    directory is empty, first members are known    new cluster: all members start as if entry 1 had created the group
    directory is empty, no first members           joining member: starts empty and waits for a leader
    otherwise                                      state of the database file and the log after its index

Each case needs at most one synced transaction of the file, before anything else changes. A crash therefore leaves
either the old or the new state.

Data of another member, or in a format from before release 0.37.1, is rejected. So is data whose log is missing, unless
the member continues alone (`--force-new-cluster`) or has written nothing yet.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import lmdb

from k8sfromscratch.components.etcd.disk.frames import WalError
from k8sfromscratch.components.etcd.disk.lmdb_backend import Identity, LmdbBackend, Meta, read_identity
from k8sfromscratch.components.etcd.disk.wal import Found, Wal
from k8sfromscratch.components.etcd.engine.group import ForeignData, Group, MemberInfo
from k8sfromscratch.components.etcd.engine.membership import Membership
from k8sfromscratch.components.etcd.engine.state_machine import StateMachine
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.components.etcd.raft.node import Start
from k8sfromscratch.components.etcd.raft.types import NONE, ConfState, HardState
from k8sfromscratch.linux.durable_files import sync_folders
from k8sfromscratch.storage.interface import StorageError


class DatabaseFailed(StorageError):
    """The database file cannot be read or written."""


@dataclass(slots=True)
class Opened:
    machine: StateMachine
    backend: LmdbBackend
    wal: Wal
    meta: Meta
    start: Start


def identity(data_dir: Path) -> Identity | None:
    """Returns the identity in a data directory, or None if it is empty.

    No other process may have opened the directory. Raises DatabaseFailed.
    """
    file = data_dir / "db" / "data.mdb"
    with _telling(file):
        return read_identity(file) if file.exists() else None


@contextmanager
def _telling(file: Path) -> Iterator[None]:
    """Converts errors of LMDB to DatabaseFailed with the file's path and advice."""
    try:
        yield
    except lmdb.Error as error:
        raise DatabaseFailed(
            f"{file}: cannot use the database: {error}; unless the disk is full, the file is damaged: restore from a"
            " backup"
        ) from error


def load(backend: LmdbBackend, now: float) -> tuple[StateMachine, Meta]:
    """Reads the state from the database file. The leases' time starts at `now`."""
    meta, leases, buckets = backend.load()
    store = MvccStore(backend)
    machine = StateMachine(store)
    machine.restore(buckets)
    store.restore(backend.values(), meta.revision, meta.compact_revision)
    store.leases.restore(leases, now)
    store.attach_leases()
    return machine, meta


def open_data(
    data_dir: Path, group: Group, quota_bytes: int, now: float, *, wal_dir: Path | None = None, sync: bool = True
) -> Opened:
    """Opens a data directory. Blocks, so call it in a thread. Raises WalError, ForeignData, DatabaseFailed, OSError.

    The write-ahead log is in `data_dir`, unless `wal_dir` names another directory. If `sync` is false, writes are not
    synced to the disk.
    """
    if not data_dir.exists():
        data_dir.mkdir(mode=0o700, parents=True)
        sync_folders(data_dir.parent)
    wal = Wal(wal_dir or data_dir / "wal", sync=sync)
    backend = None
    try:
        wal.lock()
        with _telling(data_dir / "db" / "data.mdb"):
            backend = LmdbBackend(data_dir / "db", quota_bytes, sync=sync)
            return _open(backend, wal, group, now)
    except BaseException:
        wal.close()
        if backend is not None:
            backend.close()
        raise


def _open(backend: LmdbBackend, wal: Wal, group: Group, now: float) -> Opened:
    machine, meta = load(backend, now)
    mine, there = Identity(group.cluster_id, group.member_id), backend.identity()
    if there is None:
        _check_empty(meta, wal)
        meta = _begin(backend, machine, meta, group)
    elif there != mine:
        raise ForeignData(
            f"the data directory belongs to member {there.member_id:x} of cluster {there.cluster_id:x}, not to member"
            f" {mine.member_id:x} of cluster {mine.cluster_id:x}"
        )
    found = wal.read(meta.index, meta.term, group.catch_up_entries)
    state = _hard_state(found, meta, group)
    wal.begin(found, state)
    return Opened(
        machine,
        backend,
        wal,
        meta,
        Start(meta.conf_state, state, found.entries, found.offset, found.offset_term, meta.index),
    )


def _check_empty(meta: Meta, wal: Wal) -> None:
    """Raises ForeignData if a directory without an identity has data, which a new member would overwrite."""
    if meta.index or any("-" not in segment.stem for segment in wal.folder.glob("*.wal")):
        raise ForeignData(
            "the data directory has a format from before release 0.37.1: start release 0.37.1 with it once, or use an"
            " empty directory"
        )


def _begin(backend: LmdbBackend, machine: StateMachine, meta: Meta, group: Group) -> Meta:
    """Stores the identity of a new member, and the first state if it creates the group."""
    mine = Identity(group.cluster_id, group.member_id)
    if not group.first_members:
        backend.identify(mine)
        return meta
    machine.membership = Membership(group.first_members)
    voters = _ids(group.first_members, learners=False)
    learners = _ids(group.first_members, learners=True)
    begun = Meta(1, machine.store.revision, machine.store.compact_revision, 1, ConfState(voters, learners))
    backend.begin_commit()
    backend.commit(begun, machine.store.leases.times(), machine.buckets(), mine)
    backend.end_commit()
    return begun


def _ids(members: Iterable[MemberInfo], *, learners: bool) -> tuple[int, ...]:
    return tuple(sorted(each.id for each in members if each.is_learner == learners))


def _hard_state(found: Found, meta: Meta, group: Group) -> HardState:
    """Returns the hard state. Raises WalError if votes or acknowledged writes may be lost."""
    state = found.state
    if state is None:
        if not group.alone_from_now:
            _check_beginning(meta, group.member_id)
        state = HardState(meta.term, NONE, meta.index)
    if state.term < meta.term:  # crash after a snapshot was installed: this member sent nothing in that term yet
        state = HardState(meta.term, NONE, state.commit)
    last = found.offset + len(found.entries)
    return state._replace(commit=min(max(state.commit, meta.index), last))


def _check_beginning(meta: Meta, member: int) -> None:
    """Raises WalError for a missing log, unless nothing was written since the file was created."""
    if meta.conf_state.voters == (member,):
        if meta.term > 1:
            raise WalError(
                "the write-ahead log is missing, so the last acknowledged writes may be lost; restore from a backup, or"
                " start once with --force-new-cluster to continue with the data in the database"
            )
    elif meta.index > 1:
        raise WalError(
            "the write-ahead log is missing, so this member does not know its votes; remove it from the cluster and add"
            " it again"
        )
