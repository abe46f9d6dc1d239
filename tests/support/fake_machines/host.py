"""One fake machine: its `System` and `Releases`, the data of etcd and of volumes, and the damage that a test can cause."""

from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.model.decisions.topology import EtcdData
from k8sfromscratch.volume_store.shared import Source
from tests.support.fake_machines.processes import Process
from tests.support.fake_machines.releases import Releases

RENEWED = (".kubeconfig", "/apiserver.crt", "/kubelet.crt", "/etcd/server.crt", "/etcd/peer.crt")
"""The ends of the paths of certificates that expire long before those of the CAs."""


@dataclass
class Host(Releases):
    name: str
    addresses: tuple[str, ...]

    # What a test can damage
    is_on: bool = True
    hangs: bool = False
    has_hung_disk: bool = False
    """True if only the calls hang that write."""
    is_root: bool = True
    facts: dict[str, Any] = field(default_factory=dict)
    """Fields of `MachineFacts` that differ from those of a suitable machine."""
    free_bytes: int = 2**34
    disk_bytes: int = 2**35
    clock_offset_s: float = 0
    blocked_ports: tuple[int, ...] = ()
    crashes: dict[str, str] = field(default_factory=dict)
    """Unit → the version or the flag with which it crashes. With "", it always does."""
    lock: tuple[str, str] | None = field(default=None, compare=False)
    """The process and the holder. The lock of the running command has no process."""
    has_stale_tokens: bool = False
    """True if its pods keep their tokens until the kubelet restarts."""
    container_problem: str = ""
    """Why no container starts."""
    own_storage: str = ""
    """The file system that it has in the place of the shared one."""
    storage_problem: str = ""
    network: str = "works"
    """With `cni: none`, the user's plugin can also be `missing` or `broken`."""

    # The disk
    data: EtcdData | None = None
    staged: EtcdData | None = None
    data_aside: tuple[EtcdData, ...] = ()
    is_restore_unfinished: bool = False
    is_remembered: bool = False
    has_joined: bool = False
    volumes: dict[str, bytes] = field(default_factory=dict)
    uploaded: dict[str, bytes] = field(default_factory=dict)
    volumes_aside: tuple[bytes, ...] = ()
    deleted_volumes: dict[str, bytes] = field(default_factory=dict)
    stranded_volumes: tuple[str, ...] = ()
    """Volumes that the earlier release cannot mount."""
    deep_volumes: tuple[str, ...] = ()
    """Volumes with a path that is too long for the kernel."""
    pinned_volumes: tuple[str, ...] = ()
    """Their pods run despite a drain."""
    shared_source: Source | None = None
    boots: int = 0
    updates: int = 0

    @property
    def responds(self) -> bool:
        return self.is_on and not self.hangs

    def expire_certificates(self) -> None:
        self.expired = {path for path in self.files if path.startswith(layout.KUBERNETES) and path.endswith(RENEWED)}

    def is_crashing(self, name: str) -> bool:
        process = self.running.get(name)
        if process is None or name not in self.crashes:
            return process is not None and process.lacks_files
        return self.crashes[name] in ("", process.code and process.code.version, *process.unit.command)

    def find_working(self, name: str) -> Process | None:
        """Returns the service's process, if it has started, does not crash, and has valid certificates."""
        if name in self.running and self.responds and name not in self.starting and not self.is_crashing(name):
            process = self.running[name]
            return process if self.expired.isdisjoint(process.files) else None
        return None

    def start(self, name: str) -> None:
        """The unit of etcd has the condition that data exist."""
        if name == ETCD and self.data is None:
            self.stop(name)
        else:
            super().start(name)

    def boot(self) -> None:
        self.boots += 1
        for name in (*self.running, *self.timers):
            self.stop(name)
        self.reload()
        for name in sorted(self.enabled):
            self.start(name)

    def set_data_aside(self) -> None:
        self.data_aside += tuple(filter(None, [self.data]))
        self.data = None
