"""An etcd cluster with the objects that the procedures use, and its form in snapshots and restored databases."""

import gzip
import json
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.api.objects import Object, annotations_of, key_of
from k8sfromscratch.api.volume_fields import LOCAL_NODE
from k8sfromscratch.components.etcd.disk.lmdb_backend import LmdbBackend, Meta, read_identity
from k8sfromscratch.components.etcd.engine.snapshot import write_snapshot
from k8sfromscratch.core.lifecycle.volume_copies import LAST_COPY, Copy
from k8sfromscratch.core.protocols.etcd.types import KeyValue
from k8sfromscratch.machine_tool import layout, workloads
from k8sfromscratch.machine_tool.nodes import CORDONED
from k8sfromscratch.provisioning.backups.restored_data import RECORD, REVOKED
from k8sfromscratch.provisioning.model.decisions.topology import EtcdData
from k8sfromscratch.provisioning.model.decisions.workloads import Record, parse_record

NODES, CONTENT = b"/registry/minions/", b"/registry/configmaps/default/content"
VOLUMES = b"/registry/persistentvolumes/"
QUOTA_BYTES = 2**24


@dataclass
class FakeMember:
    name: str
    """Empty until the member has started."""
    address: str
    is_learner: bool = False


@dataclass
class FakeNode:
    addresses: tuple[str, ...] = ()
    is_master: bool = False
    cordoned_by: str = ""
    """`deployment`, `user`, or nothing."""
    pods: tuple[str, ...] = ()
    """Pods that a drain evicts, and that a controller then starts elsewhere."""
    unmanaged_pods: tuple[str, ...] = ()
    protected_pods: tuple[str, ...] = ()
    """Pods whose disruption budget allows no eviction."""
    volumes: tuple[str, ...] = ()
    """Those of other provisioners, which cannot move."""
    pods_max: int = 110
    """Of the replicas of `Applications`."""

    def build_object(self, name: str) -> Object:
        taints = [{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}] * self.is_master
        metadata = {"name": name, "annotations": {CORDONED: "true"} if self.cordoned_by == "deployment" else {}}
        return {"metadata": metadata, "spec": {"taints": taints, "unschedulable": bool(self.cordoned_by)}}


def build_volume_object(name: str, node: str) -> Object:
    spec = {"local": {"path": f"{layout.VOLUMES}/{name}"}, "claimRef": {"namespace": "default", "name": name}}
    spec |= {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local-path"}
    spec |= {"persistentVolumeReclaimPolicy": "Delete"}
    annotations = {LOCAL_NODE: node, LAST_COPY: Copy(f"volumes-00/{name}", "snapshot", 0, "", 0).format()}
    return {"metadata": {"name": name, "annotations": annotations}, "spec": spec, "status": {"phase": "Bound"}}


@dataclass
class Store:
    id: int
    members: dict[int, FakeMember] = field(default_factory=dict)
    """Empty for an external etcd, which always has a quorum."""
    leader: int = 0
    objects: dict[str, str] = field(default_factory=dict)
    """The user's data."""
    secret_key: str = ""
    """The key with which the Secrets are encrypted. The first apiserver sets it, and `authority`."""
    authority: str = ""
    nodes: dict[str, FakeNode] = field(default_factory=dict)
    revoked: dict[str, str] = field(default_factory=dict)
    addons: str = ""
    """The version of the add-ons."""
    volumes: dict[str, str] = field(default_factory=dict)
    """The node of each local volume."""
    stranded: dict[str, str] = field(default_factory=dict)
    """The node of each volume's pod, if the volume has left that node while it was down."""
    moves: dict[str, Object] = field(default_factory=dict)
    record: Record = field(default_factory=dict)
    """Of the workloads that a command has disturbed."""
    objects_bytes: int = 10**6
    history_bytes: int = 0
    has_alarm: bool = False
    heavy_writers: list[Object] = field(default_factory=list)

    @property
    def used_bytes(self) -> int:
        return self.objects_bytes + self.history_bytes

    def list_volume_pods(self) -> list[Object]:
        return [
            {
                "metadata": {
                    "name": name,
                    "namespace": "default",
                    "ownerReferences": [{"uid": name, "controller": True}],
                },
                "spec": {
                    "nodeName": self.stranded.get(name, node),
                    "volumes": [{"persistentVolumeClaim": {"claimName": name}}],
                    "containers": [],
                },
            }
            for name, node in self.volumes.items()
        ]

    @property
    def voters(self) -> list[int]:
        return [number for number, member in self.members.items() if not member.is_learner]

    @property
    def revision(self) -> int:
        return 10 + len(self.objects)

    def write_snapshot(self, output: IO[bytes], objects: Mapping[str, list[Object]]) -> None:
        """Writes a snapshot in etcd's format, because a restore reads and edits it. `objects` are those of `Applications`."""
        content = {name: getattr(self, name) for name in ("objects", "secret_key", "authority", "addons")}
        values = {CONTENT: content, REVOKED: {"data": self.revoked}}
        values |= {
            NODES + key_of(node).encode(): node | {"fake": vars(self.nodes[key_of(node)])} for node in objects["nodes"]
        }
        for plural in ("pods", "statefulsets"):
            values |= {f"/registry/{plural}/{key_of(found)}".encode(): found for found in objects[plural]}
        values |= {VOLUMES + name.encode(): build_volume_object(name, node) for name, node in self.volumes.items()}
        with tempfile.TemporaryDirectory() as folder, Path(folder, "snapshot").open("w+b") as file:
            backend = LmdbBackend(Path(folder, "db"), QUOTA_BYTES, sync=False)
            for place, (key, value) in enumerate(values.items()):
                backend.put((self.revision, place), KeyValue(key, json.dumps(value).encode(), 2, self.revision, 1))
            backend.begin_commit()
            backend.commit(Meta(1, self.revision, 0), {})
            backend.end_commit()
            write_snapshot(backend, file)
            backend.close()
            file.seek(0)
            output.write(file.read())


def read_database(compressed: Path) -> tuple[EtcdData, Store]:
    """Returns the identity and the objects in the database that a restore has built for one member."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "data.mdb").write_bytes(gzip.decompress(compressed.read_bytes()))
        identity = read_identity(Path(folder, "data.mdb"))
        backend = LmdbBackend(Path(folder), QUOTA_BYTES, sync=False)
        values = {kv.key: json.loads(kv.value) for _, kv in backend.values()}
        backend.close()
    assert identity is not None
    nodes = {
        key.removeprefix(NODES).decode(): _read_node(each["fake"])
        for key, each in values.items()
        if key.startswith(NODES)
    }
    store = Store(identity.cluster_id, nodes=nodes, revoked=values[REVOKED]["data"], **values[CONTENT])
    store.record = parse_record(workloads.parse_record(values.get(RECORD, {})))
    store.volumes = {
        key_of(each): annotations_of(each)[LOCAL_NODE] for key, each in values.items() if key.startswith(VOLUMES)
    }
    return EtcdData(identity.cluster_id, identity.member_id), store


def _read_node(found: dict[str, Any]) -> FakeNode:
    tuples: dict[str, Any] = {name: tuple(each) for name, each in found.items() if isinstance(each, list)}
    return FakeNode(**found | tuples)
