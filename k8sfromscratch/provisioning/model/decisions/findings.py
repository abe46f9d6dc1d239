"""The result of a diagnosis."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal, get_args

Topic = Literal[
    "machines", "requirements", "certificates", "services", "ports", "etcd", "deployments", "backups",
    "nodes", "add-ons", "admission", "workloads",
    "pods", "logs and exec", "pod network", "Services", "DNS", "volumes", "ingress", "metrics",
]  # fmt: skip
TOPICS: tuple[Topic, ...] = get_args(Topic)
APPLY = "run `kfs cluster apply`"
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
