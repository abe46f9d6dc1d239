"""Eviction signals and thresholds: which amount of a resource must stay available on the node.

    --eviction-hard                      memory.available<100Mi,nodefs.available<10%
    --eviction-soft                      memory.available<500Mi
    --eviction-soft-grace-period         memory.available=1m30s
    --eviction-minimum-reclaim           nodefs.available=500Mi

`signals` compares the thresholds with the node's state.
"""

from collections.abc import Mapping

from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.common.records import record

DEFAULT_HARD = (
    "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,imagefs.available<15%,imagefs.inodesFree<5%"
)
"""Upstream's default. It contains no threshold for processes."""


@record
class Signal:
    """`condition` is the node's condition while the resource is scarce, `resource` its name in events."""

    condition: str
    resource: str


PODS_MEMORY = "allocatableMemory.available"
"""The memory that remains below the shared limit of all pods."""
SIGNALS = {
    "memory.available": Signal("MemoryPressure", "memory"),
    PODS_MEMORY: Signal("MemoryPressure", "memory"),
    "nodefs.available": Signal("DiskPressure", "ephemeral-storage"),
    "nodefs.inodesFree": Signal("DiskPressure", "inodes"),
    "imagefs.available": Signal("DiskPressure", "ephemeral-storage"),
    "imagefs.inodesFree": Signal("DiskPressure", "inodes"),
    "pid.available": Signal("PIDPressure", "pids"),
}
"""All signals, in the order in which the kubelet reclaims their resources. `nodefs` is the file system of the kubelet,
`imagefs` that of the container runtime.
"""
CONDITIONS = tuple(dict.fromkeys(signal.condition for signal in SIGNALS.values()))


@record
class Amount:
    """An amount of a resource, or a share of its capacity."""

    number: int = 0
    share: float = 0.0

    def of(self, capacity: int) -> int:
        return self.number or int(capacity * self.share)


@record
class Threshold:
    """The kubelet evicts pods if less than `minimum` of the resource is available.

    A hard threshold applies at once. A soft one has `grace_s`, the time for which it must be met. After the threshold was
    met, `minimum` and `reclaim` together must become available.
    """

    signal: str
    minimum: Amount
    reclaim: Amount = Amount()
    grace_s: float | None = None

    @property
    def is_hard(self) -> bool:
        return self.grace_s is None


def parse_minimums(text: str) -> dict[str, Amount]:
    """Parses a list such as `memory.available<100Mi,nodefs.available<10%`. A share of 0 % or 100 % disables a signal.

    Raises ValueError for an unknown signal or an invalid amount.
    """
    found = {}
    for part in filter(None, (p.strip() for p in text.split(","))):
        signal, less, amount = part.partition("<")
        if not less or signal not in SIGNALS:
            raise ValueError(
                f"eviction threshold {part!r}: expected SIGNAL<AMOUNT with SIGNAL one of {', '.join(SIGNALS)}"
            )
        if amount in ("0%", "100%"):
            continue
        found[signal] = _parse_amount(signal, amount)
        if found[signal] == Amount():
            raise ValueError(f"eviction threshold {part!r}: the amount must be positive")
    return found


def build_thresholds(
    hard: str, soft: str = "", soft_grace: Mapping[str, str] | None = None, reclaim: Mapping[str, str] | None = None
) -> tuple[Threshold, ...]:
    """Builds the thresholds from the values of the flags. `soft_grace` and `reclaim` are by signal.

    Raises ValueError for an invalid value, and for a soft threshold without a grace period.
    """
    periods = {_known(signal): parse_duration_s(text) for signal, text in (soft_grace or {}).items()}
    reclaims = {_known(signal): _parse_amount(signal, text) for signal, text in (reclaim or {}).items()}
    found = [
        Threshold(signal, minimum, reclaims.get(signal, Amount())) for signal, minimum in parse_minimums(hard).items()
    ]
    for signal, minimum in parse_minimums(soft).items():
        if signal not in periods:
            raise ValueError(f"grace period must be specified for the soft eviction threshold {signal}")
        found.append(Threshold(signal, minimum, reclaims.get(signal, Amount()), periods[signal]))
    return tuple(found)


def _known(signal: str) -> str:
    if signal not in SIGNALS:
        raise ValueError(f"unsupported eviction signal {signal}: expected one of {', '.join(SIGNALS)}")
    return signal


def _parse_amount(signal: str, text: str) -> Amount:
    try:
        amount = Amount(share=float(text[:-1]) / 100) if text.endswith("%") else Amount(parse_bytes(text))
    except ValueError as error:
        raise ValueError(f"eviction signal {signal}: amount {text!r}: {error}") from error
    if amount.number < 0 or amount.share < 0:
        raise ValueError(f"eviction signal {signal}: the amount {text!r} is negative")
    return amount
