"""Builds the database of each member of a restored cluster on the control host, so that masters need no program for it.

    snapshot ─► raise the revision, compact ─► drop what belongs to lost machines ─► one copy for each member, gzipped

The members get a new cluster ID, so that they reject each member of the earlier cluster.
"""

import gzip
import secrets
import shutil
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

import lmdb
import orjson

from k8sfromscratch.api.objects import spec_of
from k8sfromscratch.components.etcd.restore import NewMember, RestoreFlags, restore
from k8sfromscratch.core.etcd.mvcc.types import KeyValue
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.storage.disk.lmdb_backend import CopyFailed, LmdbBackend
from k8sfromscratch.storage.engine.engine import QUOTA_BYTES

LEASES = (
    b"/registry/masterleases/",
    b"/registry/leases/kube-system/kube-controller-manager",
    b"/registry/leases/kube-system/kube-scheduler",
)
"""Their holders are stopped. The new processes would wait until they expire, and Services would use old addresses."""


@dataclass(frozen=True)
class RestoredData:
    files: Mapping[str, Path]
    """Each member's data.mdb, compressed with gzip, by its name."""
    size_bytes: int
    """Of one of them without compression."""
    revision: int


def build_members(
    snapshot: Path, folder: Path, peer_urls: Mapping[str, str], *, bump: int, lost_nodes: Collection[str]
) -> RestoredData:
    """Writes the files into `folder`. `lost_nodes` and their pods are left out, so that controllers replace the pods at
    once. Raises LabError, SnapshotError, OSError.
    """
    token = secrets.token_hex(16)
    cluster = ",".join(f"{name}={url}" for name, url in peer_urls.items())
    members = {
        name: NewMember.from_flags(
            RestoreFlags(
                name=name, initial_advertise_peer_urls=[url], initial_cluster=cluster, initial_cluster_token=token
            )
        )
        for name, url in peer_urls.items()
    }
    files = {name: folder / f"{name}.mdb.gz" for name in members}
    try:
        revision = restore(snapshot, folder / "data", next(iter(members.values())), bump=bump)
        backend = LmdbBackend(folder / "data" / "db", QUOTA_BYTES, sync=False)
        try:
            _drop_lost(backend, lost_nodes)
            for name, member in members.items():
                backend.identify(member.identity)
                copy = backend.compacted_copy()
                with copy.open("rb") as source, gzip.open(files[name], "wb", compresslevel=1) as output:
                    shutil.copyfileobj(source, output)
        finally:
            backend.close()
    except (lmdb.Error, CopyFailed) as error:
        raise LabError(f"this host cannot write the restored database in {folder.parent}: {error}") from error
    return RestoredData(files, copy.stat().st_size, revision)


def _drop_lost(backend: LmdbBackend, lost_nodes: Collection[str]) -> None:
    """After the compaction, each key has one value, and no watcher needs a tombstone. Alarms name earlier members."""
    backend.drop([revision for revision, kv in backend.values() if _is_lost(kv, lost_nodes)])
    meta, leases, buckets = backend.load()
    backend.begin_commit()
    backend.commit(meta, leases, {name: entries for name, entries in buckets.items() if name != b"alarm"})
    backend.end_commit()


def _is_lost(kv: KeyValue, lost_nodes: Collection[str]) -> bool:
    if kv.key.startswith(b"/registry/minions/"):
        return kv.key.rpartition(b"/")[2].decode() in lost_nodes
    if lost_nodes and kv.key.startswith(b"/registry/pods/"):
        try:
            return spec_of(orjson.loads(kv.value)).get("nodeName") in lost_nodes
        except (
            orjson.JSONDecodeError
        ):  # upstream's apiserver stores protobuf; the pod garbage collector then deletes it
            return False
    return kv.key.startswith(LEASES[0]) or kv.key in LEASES
