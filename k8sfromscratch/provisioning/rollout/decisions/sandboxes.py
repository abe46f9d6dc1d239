"""Decides in which order the pods of a node get new sandboxes."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from k8sfromscratch.provisioning.disruption.decisions.workloads import Workloads


@dataclass(frozen=True)
class StaleSandbox:
    """A sandbox whose OCI runtime cannot start a container for the present containerd."""

    id: str
    pod: str
    """NAMESPACE/NAME"""
    oci_runtime: str
    is_runtime_missing: bool = False
    """True if the program no longer exists. containerd then cannot stop the pod either."""


def plan_rounds(pods: Collection[str], found: Workloads) -> Sequence[Sequence[str]]:
    """Returns groups of pods that restart together. Each has at most one pod of a workload.

    Pods that are not ready come first: their restart interrupts nothing, and may repair them.
    """
    turns = dict.fromkeys(pods, 0)
    for workload in found.by_key.values():
        ready = [pod.name for pod in workload.ready_pods if pod.name in turns]
        turns |= {name: turn for turn, name in enumerate(ready, 1)}
    return [sorted(name for name in turns if turns[name] == turn) for turn in sorted({*turns.values()})]
