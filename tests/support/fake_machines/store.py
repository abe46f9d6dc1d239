"""An etcd cluster with the objects that the procedures use, and its form in snapshots and restored databases."""

import gzip
import json
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any

from k8sfromscratch.core.etcd.mvcc.types import KeyValue
from k8sfromscratch.core.lifecycle.topology import EtcdData
from k8sfromscratch.provisioning.backup.restored_data import REVOKED
from k8sfromscratch.storage.disk.lmdb_backend import LmdbBackend, Meta, read_identity
from k8sfromscratch.storage.engine.snapshot import write_snapshot

NODES, CONTENT = b"/registry/minions/", b"/registry/configmaps/default/content"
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

    @property
    def voters(self) -> list[int]:
        return [number for number, member in self.members.items() if not member.is_learner]

    @property
    def revision(self) -> int:
        return 10 + len(self.objects)

    def write_snapshot(self, output: IO[bytes]) -> None:
        """Writes a snapshot in etcd's format, because a restore reads and edits it."""
        content = {name: getattr(self, name) for name in ("objects", "secret_key", "authority", "addons")}
        values = {CONTENT: content, REVOKED: {"data": self.revoked}}
        values |= {NODES + name.encode(): vars(node) for name, node in self.nodes.items()}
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
        key.removeprefix(NODES).decode(): _read_node(each) for key, each in values.items() if key.startswith(NODES)
    }
    store = Store(identity.cluster_id, nodes=nodes, revoked=values[REVOKED]["data"], **values[CONTENT])
    return EtcdData(identity.cluster_id, identity.member_id), store


def _read_node(found: dict[str, Any]) -> FakeNode:
    tuples: dict[str, Any] = {name: tuple(each) for name, each in found.items() if isinstance(each, list)}
    return FakeNode(**found | tuples)
