"""The pools that have `max`, and the change of their size."""

from dataclasses import dataclass

from k8sfromscratch.api.objects import Object
from k8sfromscratch.provisioning.model.decisions.reserves import select_memory_reserve_mib

KERNEL_SHARE = 0.08
"""A virtual machine reports less memory than it has."""
THRESHOLD_MIB = 100
"""The kubelet evicts pods below this."""


@dataclass(frozen=True)
class Pool:
    name: str
    machines: tuple[str, ...]
    can_shrink: bool
    next_node: Object | None
    """The name, labels, taints and estimated resources of its next machine. None at the size `max`."""


@dataclass(frozen=True)
class Resize:
    """A removal that fails or is killed becomes an addition, which restores whatever the removal has undone."""

    machine: str
    cause: str
    is_addition: bool
    is_reversal: bool = False
    has_left: bool = False
    """Whether the cluster and the records of this host no longer know the machine."""
    failures: int = 0
    failed_s: float = 0.0


def estimate_memory_mib(memory_mb: int, layout: str) -> int:
    """Returns the memory for a worker's pods. It is rather too low, because a machine on which the pod does not fit is useless."""
    reserve_mib = select_memory_reserve_mib(memory_mb, layout, is_master=False)
    return int(memory_mb * (1 - KERNEL_SHARE)) - reserve_mib - THRESHOLD_MIB
