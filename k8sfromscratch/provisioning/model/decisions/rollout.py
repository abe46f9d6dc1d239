"""Decides how a running cluster gets new code or settings: the order of machines, and when a step is not safe.

    masters, one at a time ─► workers, in batches ─► add-ons

Rolling back uses the opposite order of machines, so that no node is ever newer than the masters.
"""

import math
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.provisioning.codes import Code

ETCD = "etcd.service"
APISERVER = "kube-apiserver.service"
KUBELET = "kubelet.service"
STOPPED = "it does not run"
"""The reason for a start that must follow a restart."""
OLDEST_VERSION = "0.37.1"
"""The oldest release whose clusters can be upgraded."""
CONTAINER_FLAGS = ("--cgroup-driver", "--container-runtime-endpoint", "--cpu-manager-policy", "--memory-manager-policy")
"""Flags of the kubelet that running containers cannot follow. Source: kubernetes.io, "Container Runtimes" and "Control
CPU Management Policies on the Node".
"""


@dataclass(frozen=True)
class Release:
    """The project's code on a machine. `identity` is the hash of its files, and `data_format` its DATA_FORMAT or 0."""

    version: str
    data_format: int
    identity: str

    def __post_init__(self) -> None:
        if not re.match(r"\d{1,9}\.\d{1,9}(\.|$)", self.version):
            raise ValueError(f"{self.version!r} is no version")

    @property
    def minor(self) -> int:
        return int(self.version.split(".")[1])

    def has_dependencies(self, dependencies_hash: str) -> bool:
        return self.identity.split()[:1] == [dependencies_hash]

    def is_same_code(self, other: "Release | None") -> bool:
        """Ignores the first word of `identity`: the hash of the wheels and programs differs between architectures."""
        return other is not None and self.identity.split()[1:] == other.identity.split()[1:]

    def __str__(self) -> str:
        return f"{self.version} ({self.identity[-16:][:8]})"


@dataclass(frozen=True)
class History:
    """What a machine can roll back to."""

    is_master: bool
    current: Release | None
    earlier: Release | None
    """The release before the last upgrade. None if the machine has had no upgrade, or was rolled back already."""
    is_unfinished: bool = False
    """True if a deployment has restarted services, and has not confirmed that the cluster is healthy."""
    is_going_back: bool = False
    """True if a rollback has begun on the machine."""
    changed_since: tuple[str, ...] = ()
    """Paths of the units and settings that have changed after that upgrade."""
    was_drained: bool = False
    """True if the last change needed a drain, so that rolling back needs one too."""


def check_version(name: str, installed: Release, wanted: Release) -> str | None:
    """Returns why the machine `name` must not get the release `wanted`, or None."""
    if parse_version(installed.version) < parse_version(OLDEST_VERSION):
        return Code.VERSION_UNSUPPORTED.mark(
            f"{name} runs {installed.version}, and only {OLDEST_VERSION} and later versions can be upgraded: deploy"
            f" {OLDEST_VERSION} first, or create a new cluster"
        )
    if wanted.data_format < installed.data_format:
        return Code.DATA_FORMAT_NEWER.mark(
            f"{name} runs {installed}, and {wanted} cannot read the data that it has stored: use {installed.version} or"
            " a later version, or restore a backup from before the upgrade on new machines"
        )
    if abs(wanted.minor - installed.minor) > 1:
        step = installed.minor + (1 if wanted.minor > installed.minor else -1)
        return Code.VERSION_UNSUPPORTED.mark(
            f"{name} runs {installed}, and {wanted.version} is more than one minor version away: deploy a version"
            f" {installed.version.split('.')[0]}.{step} first"
        )
    return None


def parse_version(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:3]]


def check_downgrade(name: str, installed: Release, wanted: Release) -> str | None:
    """Returns the problem if the release is older than the installed one. Two builds of one version have no order."""
    if parse_version(wanted.version) >= parse_version(installed.version):
        return None
    return Code.DOWNGRADE.mark(
        f"{name} runs {installed.version}, and this host has the older {wanted.version}: install {installed.version}"
        " on this host. For a downgrade, add --allow-downgrade (pyinfra: `--data allow_downgrade=true`)"
    )


def check_masters_first(worker: str, wanted: Release, skipped: Mapping[str, Release]) -> str | None:
    """Returns the problem if a worker would be newer than an apiserver. `skipped` has the masters outside of the run."""
    older = [
        name for name, release in skipped.items() if parse_version(release.version) < parse_version(wanted.version)
    ]
    if not older:
        return None
    return Code.VERSION_UNSUPPORTED.mark(
        f"{worker} would get {wanted.version} while {older[0]} runs {skipped[older[0]].version}, and no node may be newer"
        " than an apiserver: include all masters in --limit, or upgrade them first"
    )


def order_machines(masters: Sequence[str], workers: Sequence[str], is_healthy: Mapping[str, bool]) -> list[str]:
    """Returns the order of an upgrade. Masters whose member of etcd is not healthy come first, because their restart
    costs no vote and may repair them.
    """
    return [*sorted(masters, key=lambda name: is_healthy.get(name, True)), *workers]


def check_quorum(name: str, is_healthy: Mapping[str, bool]) -> str | None:
    """Returns why the member `name` must not restart now, or None. `is_healthy` contains all members.

    With one or two members, each restart interrupts etcd, so waiting would not help.
    """
    majority = len(is_healthy) // 2 + 1
    others = sum(healthy for other, healthy in is_healthy.items() if other != name)
    if len(is_healthy) < 3 or not is_healthy[name] or others >= majority:
        return None
    sick = ", ".join(other for other, healthy in is_healthy.items() if not healthy)
    return Code.QUORUM_AT_RISK.mark(
        f"etcd would lose its quorum while {name} restarts, because it is not healthy on {sick}: start {sick},"
        " or first replace or remove these masters in a deployment without other changes"
    )


def resolve_share(share: int | str, workers: int) -> float:
    """Returns the number of workers for a setting such as `3` or `10%`."""
    return share if isinstance(share, int) else int(share.removesuffix("%")) * workers / 100


def count_tolerated(share: int | str, workers: int) -> int:
    """Returns how many of these workers may fail. If all fail, the cause is not their own."""
    return max(min(math.ceil(resolve_share(share, workers)), workers - 1), 0)


def check_losses(share: int | str, workers: int, lost: Sequence[str], restarted: Collection[str] = ()) -> str | None:
    """Returns why a run must not continue without the `lost` workers, or None.

    A change can cut a machine off. So the share also applies among the workers that are `restarted` already: the first
    one must survive.
    """
    if len(lost) > (tolerated := count_tolerated(share, workers)):
        return Code.TOO_MANY_FAILED.mark(
            f"{len(lost)} of {workers} workers have failed, and `max_failed_workers` allows {tolerated}: repair or start"
            f" {', '.join(lost)}"
        )
    suspects = [name for name in lost if name in restarted]
    if len(suspects) > count_tolerated(share, len(restarted)):
        return Code.TOO_MANY_FAILED.mark(
            f"{len(suspects)} of {len(restarted)} workers have failed after their restart, so the change may be the"
            f" cause: repair or start {', '.join(suspects)}"
        )
    return None


def needs_drain(running: Sequence[str], wanted: Sequence[str]) -> bool:
    """Returns whether the containers of a node must restart if its kubelet gets the command line `wanted`.

    Another program cannot continue the pods either: our kubelet and upstream's keep different records of them. Each
    program has its own directory.
    """

    def select(words: Iterable[str]) -> dict[str, str]:
        return {flag: value for flag, _, value in (word.partition("=") for word in words) if flag in CONTAINER_FLAGS}

    return running[0].rpartition("/")[0] != wanted[0].rpartition("/")[0] or select(running) != select(wanted)


def describe_effect(unit: str, *, masters: int, is_drained: bool) -> str:
    """Returns what users notice while the unit restarts."""
    if unit in (ETCD, APISERVER):
        return "the other masters serve the API" if masters >= 3 else "the API is unavailable for some seconds"
    return "the node is drained, so its pods restart" if unit == KUBELET and is_drained else "pods keep running"


def check_rollback_format(machines: Mapping[str, History]) -> str | None:
    """Returns why the stored data do not allow the earlier release, or None. Only masters store data."""
    for name, history in machines.items():
        if (
            history.is_master
            and history.current
            and history.earlier
            and history.earlier.data_format < history.current.data_format
        ):
            return Code.DATA_FORMAT_NEWER.mark(
                f"{name} has run {history.current}, and {history.earlier} cannot read the data that it has stored:"
                " stay with this version, or restore a backup from before the upgrade on new machines"
            )
    return None


def plan_rollback(machines: Mapping[str, History]) -> list[str] | str:
    """Returns the machines that roll back, in order, or the reason why none may. `machines` is in the order of upgrades.

    If a deployment is unfinished, only that one is rolled back. An interrupted rollback continues.
    """
    chosen = {
        name: history for name, history in machines.items() if history.is_unfinished and not history.is_going_back
    }
    if chosen:
        return check_rollback_format(chosen) or list(reversed(chosen))
    # The masters are upgraded first and roll back last, so the first machine knows the last upgrade.
    first = next((history for history in machines.values() if history.earlier or history.is_going_back), None)
    target = (first.earlier or first.current) if first else None
    if first is None or target is None:
        return Code.NO_EARLIER_VERSION.mark(
            "no machine has an earlier version: the cluster has had no upgrade, or was rolled back already"
        )
    instead = f"install {target.version} on this host and deploy instead, with --allow-downgrade"
    chosen = {
        name: history
        for name, history in machines.items()
        if history.is_going_back or (history.current and not target.is_same_code(history.current))
    }
    if first.earlier and target.is_same_code(first.current):  # the upgrade has only changed wheels or programs
        chosen = {
            name: history
            for name, history in machines.items()
            if name in chosen or target.is_same_code(history.earlier)
        }
    for name, history in chosen.items():
        if not history.is_going_back and not target.is_same_code(history.earlier):
            return Code.NO_EARLIER_VERSION.mark(f"{name} has not run {target} before its present version: {instead}")
        if not history.is_going_back and history.changed_since:
            return Code.CHANGED_SINCE_UPGRADE.mark(
                f"{name} has had other changes since the upgrade ({', '.join(history.changed_since)}), which a rollback"
                f" would lose: revert them in the cluster's file and deploy first, or {instead}"
            )
    return check_rollback_format(chosen) or list(reversed(chosen))
