"""Reasons why a node rejects a pod whose resources it cannot allocate, and why a kubelet cannot continue.

    AllocationFailed              reason UnexpectedAdmissionError
    ├── SmtAlignmentError         reason SMTAlignmentError: only part of a core would be allocated
    └── TopologyAffinityError     reason TopologyAffinityError: the resources are in different NUMA nodes

    InvalidState                  the stored allocations do not fit to the machine or to the flags

Reasons and messages are those of upstream's kubelet.
"""


class InvalidState(ValueError):
    pass


class AllocationFailed(Exception):
    reason = "UnexpectedAdmissionError"

    def describe(self) -> str:
        """Returns the message for the pod's status."""
        return f"Allocate failed due to {self}, which is unexpected"


class SmtAlignmentError(AllocationFailed):
    reason = "SMTAlignmentError"

    def describe(self) -> str:
        return f"SMT Alignment Error: {self}"


class TopologyAffinityError(AllocationFailed):
    reason = "TopologyAffinityError"

    def describe(self) -> str:
        return "Resources cannot be allocated with Topology locality"
