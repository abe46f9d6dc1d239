"""Decides whether and how a restore proceeds.

All machines finish one of the `STEPS` of a restore before the next begins. So no old member runs while a new one has
data. No step deletes data or keys. Each run repeats all steps, so a killed restore needs no record of its progress. A
deployment then starts the cluster.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.rollout import OLDEST_VERSION, parse_version

STEPS = ("stage data", "block deployments", "stop", "install keys", "set aside", "use data", "allow deployments")
REVISIONS_PER_S = 100_000
"""More than a cluster writes. The revisions stay below 2**53, which JSON clients can represent, for 2,800 years."""
BUMP_MIN = 1_000_000_000
"""The amount that etcd's documentation recommends."""
RESERVE_BYTES = 256 * 1024 * 1024
"""Room for the write-ahead log of the restored member."""


def choose_bump(revision: int, now: datetime) -> int:
    """Returns the amount by which a restore raises the snapshot's revision.

    The result must exceed each revision that a client has seen. A fixed amount fails if the same backup is restored
    twice, so the new revision is derived from the time.
    """
    bump = int(now.timestamp() * REVISIONS_PER_S) - revision
    return bump if bump > 0 else BUMP_MIN


@dataclass(frozen=True)
class Target:
    """A machine of the cluster that is restored."""

    name: str
    is_master: bool
    is_reached: bool = True
    free_bytes: int = 0
    other_keys: Sequence[str] = ()
    """The keys that it has, and that differ from the backup's."""


@dataclass(frozen=True)
class Restore:
    """What the backup contains, and what was found on the control host and the machines."""

    targets: Sequence[Target]
    data_bytes: int
    backup_version: str
    version: str
    backup_settings: Mapping[str, str]
    settings: Mapping[str, str]
    serving: Sequence[str] = ()
    """Addresses of earlier masters that are not among the targets, and that accept connections."""
    has_external_etcd: bool = False
    may_replace_keys: bool = False


def find_restore_problems(restore: Restore) -> list[str]:
    """Returns the reasons against a restore, each with its remedy."""
    problems = []
    if restore.has_external_etcd:
        problems.append(
            Code.RESTORE_TO_EXTERNAL_ETCD.mark(
                "the cluster has `external_etcd`, whose members this tool does not manage. Remove the setting to"
                " restore into the masters' own etcd, or restore the snapshot from `kfs cluster backup extract` with"
                " etcdutl"
            )
        )
    saved = parse_version(restore.backup_version)
    own = parse_version(restore.version)
    if saved < parse_version(OLDEST_VERSION):
        problem = f"version {restore.backup_version} wrote the backup: restore it with {OLDEST_VERSION}, then upgrade"
        problems.append(Code.VERSION_UNSUPPORTED.mark(problem))
    elif saved > own or own[:2] > [saved[0], saved[1] + 1]:  # an upgrade also skips no minor version
        problems.append(
            Code.VERSION_UNSUPPORTED.mark(
                f"release {restore.backup_version} wrote the backup, and this is {restore.version}: install that"
                " release"
            )
        )
    for name, value in restore.backup_settings.items():
        wanted = restore.settings.get(name, value)
        if wanted != value:
            problems.append(
                Code.IMMUTABLE_SETTING.mark(
                    f"{name} is {value} in the backup and cannot be changed (got {wanted}): restore it"
                )
            )
    needed = restore.data_bytes + RESERVE_BYTES
    for target in restore.targets:
        if target.is_master and not target.is_reached:
            problems.append(
                Code.MACHINES_MISSING.mark(
                    f"the master {target.name} is not reached, and could serve the old data: start {target.name} and"
                    " do not use --limit, or power it off and replace it in the list"
                )
            )
        elif not target.is_reached and any(other.other_keys for other in restore.targets):
            problems.append(
                Code.MACHINES_MISSING.mark(
                    f"{target.name} is not reached, and would keep other keys than the backup's: start {target.name}."
                    " If it is lost, remove it from the file"
                )
            )
        elif target.is_master and target.free_bytes < needed:
            problems.append(
                Code.DISK_LOW.mark(
                    f"{target.name} has {target.free_bytes // 2**20} MiB for etcd's data, but needs {needed // 2**20}"
                    f" MiB beside the old data: free some space on {target.name}"
                )
            )
        if target.other_keys and not restore.may_replace_keys:
            problems.append(
                Code.KEYS_DIFFER.mark(
                    f"{target.name} has other keys than the backup ({', '.join(target.other_keys)}): the backup is of"
                    " another cluster, or from before a rotation. To return to the backup's keys, use --replace-keys"
                )
            )
    problems += [
        Code.EARLIER_MASTER_RUNS.mark(
            f"the earlier master {address} still serves, and is not in the list: power it off. If another cluster now"
            f" uses its address, use --ignore-address {address}"
        )
        for address in restore.serving
    ]
    return problems
