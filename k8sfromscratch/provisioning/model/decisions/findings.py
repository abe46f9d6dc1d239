"""The result of a diagnosis."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal, get_args

Topic = Literal[
    "machines", "requirements", "certificates", "services", "ports", "etcd", "deployments", "backups",
    "nodes", "add-ons", "admission", "workloads", "alerts",
    "pods", "logs and exec", "pod network", "Services", "DNS", "volumes", "ingress", "metrics",
]  # fmt: skip
TOPICS: tuple[Topic, ...] = get_args(Topic)
APPLY = "run `kfs cluster apply`"
RESTORE = "run `kfs cluster restore` with a backup"
REPAIR_FIRST = "repair the failures first"


@dataclass(frozen=True)
class Finding:
    topic: Topic
    machine: str
    """Empty if it concerns the whole cluster."""
    cause: str
    remedy: str
    is_warning: bool = False
    """True if the cluster works anyway."""
    is_blocking: bool = False
    """True if the API cannot work again until the user acts, so that a deployment need not wait."""
    is_isolated: bool = False
    """True if it does not disturb the tests of other topics."""
    service: str = ""
    """The unit whose log may explain it."""

    @property
    def outlasts_restarts(self) -> bool:
        """Whether it is a failure of a clock, a disk, a certificate or the like, with which services may not start."""
        return self.is_blocking or (self.topic in ("machines", "certificates") and not self.is_warning)

    def __str__(self) -> str:
        return f"{self.cause}: {self.remedy}"


@dataclass(frozen=True)
class Diagnosis:
    findings: tuple[Finding, ...] = ()
    skipped: Mapping[Topic, str] = field(default_factory=dict)
    """The topics that were not tested, with the reason."""
    notes: Mapping[Topic, str] = field(default_factory=dict)
    """What the test of a topic has found, or what it is limited to."""

    @property
    def failures(self) -> list[Finding]:
        return [finding for finding in self.findings if not finding.is_warning]


def list_broken(findings: Iterable[Finding]) -> set[str]:
    """Returns the machines on which further failures are expected. "" stands for all of them."""
    return {
        finding.machine
        for finding in findings
        if not finding.is_warning and not finding.is_isolated and finding.topic not in ("backups", "deployments")
    }


def split_problem(name: str, problem: str) -> tuple[str, str]:
    """Returns the cause and the remedy in a message of the preflight about the machine `name`."""
    cause, _, remedy = problem.partition(": ")
    return f"{name}: {cause}", f"on {name}, {remedy}"


def advise_on_lost(name: str, *, is_master: bool, is_only_master: bool = False) -> str:
    if is_only_master:
        return f"start {name}. If it is lost, list another master in the file and run `kfs cluster restore`"
    change = "replace it in" if is_master else "remove it from"
    return f"start {name}. If it is lost, {change} the file and run `kfs cluster apply --prune`"


def describe_lost_quorum(down: Collection[str], masters: int) -> Finding:
    """`down` are the names of the masters that do not respond."""
    rescue = "`kfs cluster backup create` still saves the data of the others. Then " if len(down) < masters else ""
    remedy = f"start {', '.join(down)}. If they are lost, {rescue}replace them in the file, and {RESTORE}"
    cause = f"etcd has no quorum, because {len(down)} of {masters} masters are down"
    return Finding("etcd", "", cause, remedy, is_blocking=True)
