"""What a diagnosis knows about the machines. `machine_tool.examination` reads it. The defaults describe no problem."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from k8sfromscratch.api.backup_status import BackupStatus
from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.provisioning.members.decisions.topology import Etcd
from k8sfromscratch.provisioning.rollout.decisions.rollout import Release


class Service(NamedTuple):
    state: Literal["running", "stopped", "crashing", "missing"] = "running"
    is_enabled: bool = True
    log: str = ""
    """The last line of a service that crashes."""


class Disk(NamedTuple):
    path: str
    free_bytes: int
    has_inodes: bool = True
    largest_volume: str = ""


@dataclass(frozen=True)
class Examination:
    clock_s: Sequence[float]
    """The machine's time at the beginning and at the end."""
    services: Mapping[str, Service] = field(default_factory=dict)
    """Our services and timers, by the name of their unit."""
    problems: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The name of each failed health check → its unit and its error. A check follows those that it depends on."""
    disks: Sequence[Disk] = ()
    certificates: Mapping[str, Sequence[float]] = field(default_factory=dict)
    """File → beginning and end of the validity, in seconds since 1970. Empty if the file contains no certificate."""
    wrong_sysctls: Sequence[str] = ()
    closed_ports: Sequence[tuple[str, int, str]] = ()
    """(address, TCP port, `blocked` or `refused`) of other machines."""
    listening_ports: Sequence[int] = ()
    changed_files: Sequence[str] = ()
    release: Release | None = None
    bundle_date: str = ""
    unfinished: Literal["", "apply", "rollback", "restore"] = ""
    """The command that was interrupted."""
    has_etcd_data: bool = False
    is_etcd_damaged: bool = False
    etcd: Etcd | None = None
    keys: KeySet | None = None
    """A master's copy, with only the files that are no secrets."""
    backup: BackupStatus | None = None


@dataclass(frozen=True)
class Observed:
    """A machine of the cluster file."""

    name: str
    address: str
    is_master: bool
    found: Examination | None
    problem: str = ""
    """Why it was not examined. Empty if it only lacks our software."""
    is_reached: bool = True
    asked_s: tuple[float, float] = (0, 0)
    """The control host's time before and after the examination."""
    quota_bytes: int = 0
    """Of its member of etcd, according to the file. 0 if it has no member."""


def list_examined(machines: Sequence[Observed]) -> list[tuple[Observed, Examination]]:
    return [(machine, machine.found) for machine in machines if machine.found]
