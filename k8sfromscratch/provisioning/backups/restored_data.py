"""Builds the database of each member of a restored cluster on the control host, so that masters need no program for it.

    snapshot ─► raise the revision, compact ─► add revocations and the workloads' record, drop lost machines
             ─► one copy for each member, gzipped

The members get a new cluster ID, so that they reject each member of the earlier cluster.
"""

import gzip
import secrets
import shutil
import uuid
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import lmdb
import orjson

from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.times import format_time
from k8sfromscratch.api.volume_fields import SELECTED_NODE
from k8sfromscratch.components.apiserver.decisions.authn import revocation
from k8sfromscratch.components.etcd.disk.lmdb_backend import CopyFailed, LmdbBackend
from k8sfromscratch.components.etcd.engine.engine import QUOTA_BYTES
from k8sfromscratch.components.etcd.mvcc.key_index import Revision
from k8sfromscratch.components.etcd.restore import NewMember, RestoreFlags, restore
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM, Copy
from k8sfromscratch.core.protocols.etcd.types import KeyValue
from k8sfromscratch.machine_tool import workloads
from k8sfromscratch.machine_tool.nodes import DISRUPTED
from k8sfromscratch.machine_tool.volumes import PLACEMENT_PLURALS
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.decisions.local_volumes import build_moved
from k8sfromscratch.provisioning.model.decisions.revocations import Entries, merge_revocations
from k8sfromscratch.provisioning.model.decisions.workloads import Workloads, parse_workloads, select_affected

LEASES = (
    b"/registry/masterleases/",
    b"/registry/leases/kube-system/kube-controller-manager",
    b"/registry/leases/kube-system/kube-scheduler",
)
"""Their holders are stopped. The new processes would wait until they expire, and Services would use old addresses."""
REVOKED = f"/registry/configmaps/{revocation.NAMESPACE}/{revocation.NAME}".encode()
RECORD = f"/registry/configmaps/kube-system/{DISRUPTED}".encode()
FOLDERS = {"nodes": "minions", "replicationcontrollers": "controllers"}
"""Where etcd has these resources. The others are below their plurals."""


@dataclass(frozen=True)
class RestoredData:
    files: Mapping[str, Path]
    """Each member's data.mdb, compressed with gzip, by its name."""
    size_bytes: int
    """Of one of them without compression."""
    revision: int


def build_members(
    snapshot: Path,
    folder: Path,
    peer_urls: Mapping[str, str],
    *,
    bump: int,
    lost_nodes: Collection[str],
    revoked: Entries,
    place_volumes: Callable[[dict[str, list[Object]]], Mapping[str, str]] = lambda objects: {},
    copies: Mapping[str, Copy] | None = None,
) -> RestoredData:
    """Writes the files into `folder`. `lost_nodes` and their pods are left out, so that controllers replace the pods at
    once. `revoked` is added to the revocations of the snapshot. Raises ProvisioningError, SnapshotError, OSError.

    `place_volumes` gets the objects of `list_placement_objects`, and returns new nodes of volumes. The next deployment
    replaces the files of each volume in `copies`.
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
            if revoked:
                _add_revocations(backend, revoked, revision)
            objects = _list_objects(backend)
            _change_volumes(backend, place_volumes(objects), copies or {})
            _record_workloads(backend, objects, revision)
            _drop_lost(backend, lost_nodes)
            for name, member in members.items():
                backend.identify(member.identity)
                copy = backend.compacted_copy()
                with copy.open("rb") as source, gzip.open(files[name], "wb", compresslevel=1) as output:
                    shutil.copyfileobj(source, output)
        finally:
            backend.close()
    except (lmdb.Error, CopyFailed) as error:
        raise ProvisioningError(f"this host cannot write the restored database in {folder.parent}: {error}") from error
    return RestoredData(files, copy.stat().st_size, revision)


def _add_revocations(backend: LmdbBackend, revoked: Entries, revision: int) -> None:
    """Writes the ConfigMap at the raised revision, which no other key has. An apiserver knows it from its first request."""
    metadata = {"name": revocation.NAME, "namespace": revocation.NAMESPACE, "uid": str(uuid.uuid4())}
    metadata["creationTimestamp"] = format_time(datetime.now(UTC))
    config_map: dict[str, Any] = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
    for stored_at, kv in backend.values():
        if kv.key == REVOKED:
            backend.drop([stored_at])
            with suppress(orjson.JSONDecodeError):  # upstream's apiserver stores protobuf; `revoked` has its entries
                config_map = orjson.loads(kv.value)
    config_map["data"] = merge_revocations(config_map.get("data") or {}, revoked)
    backend.put((revision, 0), KeyValue(REVOKED, orjson.dumps(config_map), revision, revision, 1))


def _read_objects(backend: LmdbBackend, folder: str) -> Iterator[tuple[Revision, KeyValue, Object]]:
    prefix = f"/registry/{folder}/".encode()
    for stored_at, kv in backend.values():
        if kv.key.startswith(prefix) and kv.value.startswith(b"{"):
            yield stored_at, kv, orjson.loads(kv.value)


def _list_objects(backend: LmdbBackend) -> dict[str, list[Object]]:
    found = {}
    for plural in (*PLACEMENT_PLURALS, *workloads.CONTROLLERS):
        found[plural] = [stored for *_, stored in _read_objects(backend, FOLDERS.get(plural, plural))]
    return found


def _record_workloads(backend: LmdbBackend, objects: Mapping[str, list[Object]], revision: int) -> None:
    """Lets the deployment after the restore wait until the workloads are as ready as in the snapshot."""
    found = Workloads(parse_workloads(workloads.summarize(objects, now_s=0)), {})  # no pod has just started
    affected = select_affected(found, lambda pod: True)
    record = {key: readiness for key, readiness in affected.items() if not found.by_key[key].is_addon}
    backend.drop([stored_at for stored_at, kv in backend.values() if kv.key == RECORD])
    if record:
        config_map = workloads.build_record(record)
        config_map["metadata"] |= {"uid": str(uuid.uuid4()), "creationTimestamp": format_time(datetime.now(UTC))}
        backend.put((revision, 1), KeyValue(RECORD, orjson.dumps(config_map), revision, revision, 1))


def _change_volumes(backend: LmdbBackend, nodes: Mapping[str, str], copies: Mapping[str, Copy]) -> None:
    def write(stored_at: Revision, kv: KeyValue, changed: Object) -> None:
        backend.put(stored_at, KeyValue(kv.key, orjson.dumps(changed), kv.create_revision, kv.mod_revision, kv.version))

    if not nodes and not copies:
        return
    for stored_at, kv, volume in _read_objects(backend, "persistentvolumes"):
        name = key_of(volume)
        if name in copies:
            volume["metadata"]["annotations"][RESTORE_FROM] = copies[name].format()
        if name in nodes or name in copies:
            write(stored_at, kv, build_moved(volume, nodes[name]) if name in nodes else volume)
    for stored_at, kv, claim in _read_objects(backend, "persistentvolumeclaims"):
        if node := nodes.get(spec_of(claim).get("volumeName", "")):
            claim["metadata"].setdefault("annotations", {})[SELECTED_NODE] = node
            write(stored_at, kv, claim)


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
        except orjson.JSONDecodeError:
            # Upstream's apiserver stores protobuf. The pod garbage collector then deletes the pod.
            return False
    return kv.key.startswith(LEASES[0]) or kv.key in LEASES
