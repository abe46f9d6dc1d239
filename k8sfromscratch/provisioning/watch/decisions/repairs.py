"""Selects the machine that is repaired, and the next step of its repair.

    FENCE ──► EVACUATE ──► START ──► BOOT ──► its kubelet reports
      ▲           │                   │ ▲
      │           └► DELETE ► DEPLOY ─┼─┘     after BOOTS_MAX failed boots, if it has no data
      └───────── the boot fails ──────┘

Invariants:

1. The taint is set only after the machine is confirmed to be off.
2. The machine starts only after the taint is removed. With the taint, the pod collector deletes pods without asking their
   kubelet. A pod on a running machine could then run twice.
3. The taint stays until the old pods have left the API, so that the kubelet does not start them again.

Each step can be repeated, and the Node shows whether it has the taint. A repair can therefore continue after any kill.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, metadata_of, spec_of
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.components.controller_manager.decisions.nodes.taints import OUT_OF_SERVICE, taints_of
from k8sfromscratch.core.node_failures import (
    WITNESSES_MIN,
    is_agreed_unreachable,
    read_renewal_s,
    read_suspects,
    was_running,
)
from k8sfromscratch.core.pods.tolerations import find_tolerations

TAINT = {"key": OUT_OF_SERVICE, "value": "fenced", "effect": "NoExecute"}
"""Its value distinguishes it from a user's."""
LATE_S = 1.0
"""A renewal counts as missed if it is this late."""
SKEW_S = 5.0
"""Between the clocks of a lab's machine and of this host."""
EVACUATION_S = 120.0
"""If pods remain so long, their deletion may need a webhook that only this machine can run."""
RECOVERY_S = 30.0
"""After an outage of the API, a kubelet has this time to report again."""
RETRY_S = 30.0
FAILURES_MAX = 4
"""Attempts of one step."""
BOOTS_MAX = 2
REPAIRS_MAX = 3
PERIOD_S = 3600.0
"""A machine gets at most REPAIRS_MAX repairs in this time."""
INVENTORY_S = 300.0
"""Time between two searches for data on a machine. The disk of a dead one cannot be read."""


class Phase(Enum):
    FENCE = "fence"
    EVACUATE = "evacuate"
    START = "start"
    BOOT = "boot"
    DELETE = "delete"
    DEPLOY = "deploy"


class Step(Enum):
    WAIT = auto()
    FENCE = auto()
    RECORD_FENCE = auto()
    RELEASE = auto()
    RECORD_RELEASE = auto()
    CANCEL = auto()
    """The machine has returned by itself. It is started anyway, because the cut may have followed its return."""
    START = auto()
    FAIL_BOOT = auto()
    DELETE = auto()
    DEPLOY = auto()
    GIVE_UP = auto()
    FINISH = auto()


@dataclass(frozen=True)
class Repair:
    machine: str
    cause: str
    phase: Phase
    since_s: float
    """The beginning of the phase, or its last failure."""
    renewal: str = ""
    """The lease's `renewTime` when the machine was last known to be down. Another one proves a kubelet, without a clock."""
    failures: int = 0
    failed_boots: int = 0

    def enter(self, phase: Phase, now_s: float) -> "Repair":
        return replace(self, phase=phase, since_s=now_s, failures=0)


@dataclass(frozen=True)
class Machine:
    """A machine of the applied file."""

    name: str
    is_master: bool
    node: Object | None = None
    lease: Object | None = None
    """It is read only while a node is down or a repair runs."""
    stopped_s: float = 0.0
    started_s: float = 0.0
    """The times of the last `kfs cluster stop` and `start`."""
    witnesses: int = 0
    """The ready nodes that report it as silent."""

    @property
    def is_up(self) -> bool:
        """Whether its kubelet reports. A fence does not help against its other problems."""
        return (condition_of(self.node or {}, "Ready") or {}).get("status") in ("True", "False")

    @property
    def is_fenced(self) -> bool:
        return any(map(is_fence, taints_of(self.node or {})))

    @property
    def renewal(self) -> str:
        return str(spec_of(self.lease or {}).get("renewTime") or "")

    @property
    def renewed_s(self) -> float:
        renewed = parse_optional_time(self.renewal or None)
        return renewed.timestamp() if renewed else 0.0

    @property
    def is_stopped_on_purpose(self) -> bool:
        is_stopped = self.stopped_s > self.started_s and self.stopped_s + SKEW_S >= self.renewed_s
        return is_stopped or not was_running(self.lease)


def is_fence(taint: Object) -> bool:
    return TAINT.items() <= taint.items()


def count_witnesses(nodes: Iterable[Object]) -> Counter[str]:
    return Counter(name for node in nodes if is_condition_true(node, "Ready") for name in read_suspects(node))


def has_failed(machine: Machine, now_s: float) -> bool:
    """The nodes never agree on a machine that dies long after their reports. Without an agreement, the caller must confirm
    that it does not respond. A kubelet that returns renews its lease before it corrects the node's condition.
    """
    is_reported = not machine.is_up and machine.witnesses >= WITNESSES_MIN
    return (
        (is_agreed_unreachable(machine.node or {}) or is_reported)
        and not machine.is_stopped_on_purpose
        and abs(now_s - machine.renewed_s) > read_renewal_s(machine.lease) + LATE_S
    )


def explain_restraint(
    machine: Machine, machines: Sequence[Machine], now_s: float, boot_s: float, drain_mark: str
) -> str:
    """Returns why a failed machine is left alone for now, or "". `drain_mark` is the annotation of our own cordons."""
    node = machine.node or {}
    if machine.renewed_s < machine.started_s > now_s - boot_s:
        return "it boots after `kfs cluster start`"
    if spec_of(node).get("unschedulable") and drain_mark not in annotations_of(node):
        return "a user has cordoned it"
    if any(taint["key"] == OUT_OF_SERVICE for taint in taints_of(node)):
        return "a user has set the taint out-of-service"
    if 2 * sum(has_failed(other, now_s) for other in machines) > len(machines):
        return "most machines are unreachable, so the cause is probably the network"
    return ""


def keeps_quorum(healthy_others: int, masters: int) -> bool:
    """An unreachable master may still vote in etcd."""
    return healthy_others > masters // 2


def list_recent(began_s: Sequence[float], now_s: float) -> list[float]:
    return [time_s for time_s in began_s if now_s - time_s < PERIOD_S]


def begin(machine: Machine, now_s: float) -> Repair:
    cause = (condition_of(machine.node or {}, "Ready") or {}).get("message") or "The node is unreachable."
    return Repair(machine.name, cause, Phase.FENCE, now_s, machine.renewal)


def is_evacuated(name: str, pods: Sequence[Object], attachments: Sequence[Object]) -> bool:
    """Returns whether the taint has no more work. `pods` are those of the node. The volumes of those that stay remain attached."""
    remaining = [pod for pod in pods if metadata_of(pod).get("deletionGracePeriodSeconds") != 0]
    if not all(map(_stays, remaining)):
        return False
    volumes = [volume for pod in remaining for volume in spec_of(pod).get("volumes") or ()]
    has_claims = any(volume.keys() & {"persistentVolumeClaim", "ephemeral"} for volume in volumes)
    return has_claims or not any(spec_of(attachment).get("nodeName") == name for attachment in attachments)


def _stays(pod: Object) -> bool:
    tolerations = find_tolerations(spec_of(pod).get("tolerations") or (), TAINT)
    return not is_deleting(pod) and bool(tolerations) and "tolerationSeconds" not in tolerations[0]


def choose_step(
    repair: Repair, machine: Machine, now_s: float, *, is_empty: bool, seen_since_s: float, boot_s: float
) -> Step:
    """`is_empty` is the result of `is_evacuated`. The API has responded since `seen_since_s`."""
    phase = repair.phase
    if machine.is_fenced:
        if phase is not Phase.EVACUATE:
            return Step.RECORD_FENCE
        is_late = now_s > max(repair.since_s, seen_since_s) + EVACUATION_S
        return Step.RELEASE if is_empty or is_late or machine.is_up else Step.WAIT
    if phase is Phase.EVACUATE:
        return Step.RECORD_RELEASE
    if machine.node is None or machine.is_stopped_on_purpose:
        return Step.FINISH
    has_renewed = machine.renewal != repair.renewal
    if phase is Phase.BOOT:
        is_late = now_s > max(max(repair.since_s, machine.started_s) + boot_s, seen_since_s + RECOVERY_S)
        if has_renewed and (machine.is_up or is_late):
            return Step.FINISH
        return Step.FAIL_BOOT if is_late else Step.WAIT
    if phase in (Phase.FENCE, Phase.DELETE) and (has_renewed or machine.is_up or machine.started_s > repair.since_s):
        return Step.CANCEL
    if repair.failures >= FAILURES_MAX:
        return Step.GIVE_UP
    if repair.failures and now_s < repair.since_s + RETRY_S:
        return Step.WAIT
    return Step[phase.name]


def follow_release(repair: Repair, now_s: float) -> Repair:
    return repair.enter(Phase.START if repair.failed_boots < BOOTS_MAX else Phase.DELETE, now_s)


def follow_failed_boot(repair: Repair, cause: str, now_s: float, *, may_replace: bool) -> Repair | None:
    """Returns None if no attempt is left."""
    failed_boots = repair.failed_boots + 1
    if failed_boots >= BOOTS_MAX + may_replace:
        return None
    return replace(repair.enter(Phase.FENCE, now_s), cause=cause, failed_boots=failed_boots)


def is_known_empty(machine: Machine, empty_s: float | None) -> bool:
    """Returns whether a search for data at `empty_s` was recent when the machine failed."""
    return empty_s is not None and empty_s > machine.renewed_s - 2 * INVENTORY_S
