"""Decides which workloads a step disturbs, whether it may begin, and when they are as ready as before.

Example: a StatefulSet wants 3 pods, of which 2 are ready. Its `Readiness` is (2, 1). After the step, it must have 2 ready
pods again. If its owner scales it to 2 meanwhile, 1 is enough, because one was missing before.
"""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

PODS_SHOWN = 3


@dataclass(frozen=True)
class Pod:
    name: str
    """NAMESPACE/NAME"""
    node: str
    problem: str = ""
    """Why it is not ready."""
    is_stuck: bool = False
    """True if waiting does not help."""
    containers: str = ""
    """The IDs of its containers. They change with a reboot, whereas its status can be from the time before."""
    claims: tuple[str, ...] = ()
    is_unproven: bool = False
    """True if a container without a readiness probe has just started."""
    is_node_down: bool = False
    labels: Mapping[str, str] = field(default_factory=dict, compare=False)

    @property
    def is_ready(self) -> bool:
        return not self.problem


@dataclass(frozen=True)
class Workload:
    pods: tuple[Pod, ...]
    wanted: int | None = None
    """The number of its pods. It is unknown for the objects of operators."""
    is_addon: bool = False
    problem: str = ""
    """Why its controller cannot create a pod."""

    @property
    def ready_pods(self) -> list[Pod]:
        return [pod for pod in self.pods if pod.is_ready]


class Budget(NamedTuple):
    """A PodDisruptionBudget, and the number of evictions that it allows at the moment."""

    namespace: str
    selector: Mapping[str, Any] | None
    allowed: int


class Readiness(NamedTuple):
    ready: int
    missing: int


Record = Mapping[str, Readiness]
"""By the key of the workload: `APIVERSION KIND NAMESPACE/NAME`."""
Places = Mapping[str, Counter[str]]
"""By the key of the workload: the number of its ready pods on each node."""
PodTest = Callable[[Pod], bool]


@dataclass(frozen=True)
class Workloads:
    by_key: Mapping[str, Workload]
    record: Record
    """What this command or an interrupted one has stored in the cluster."""
    drained: tuple[str, ...] = ()
    """The nodes that a command has cordoned, and that are ready."""
    budgets: tuple[Budget, ...] = ()

    @property
    def pods(self) -> list[Pod]:
        return [pod for workload in self.by_key.values() for pod in workload.pods]


class Missing(NamedTuple):
    text: str
    is_stuck: bool


def parse_workloads(found: Mapping[str, Any]) -> dict[str, Workload]:
    """Converts the result of `machine_tool.workloads.summarize`."""
    workloads = {}
    for key, fields in found.items():
        pods = tuple(Pod(**pod | {"claims": tuple(pod["claims"])}) for pod in fields["pods"])
        workloads[key] = Workload(**fields | {"pods": pods})
    return workloads


def parse_record(found: Mapping[str, Sequence[int]]) -> Record:
    return {key: Readiness(*numbers) for key, numbers in found.items()}


def describe(key: str) -> str:
    """Returns a text such as `StatefulSet default/db`."""
    return key.partition(" ")[2]


def is_daemon_set(key: str) -> bool:
    return key.startswith("apps/v1 DaemonSet ")


def select_affected(found: Workloads, is_disturbed: PodTest) -> dict[str, Readiness]:
    """Returns the present readiness of each workload of which a ready pod is disturbed."""
    affected = {}
    for key, workload in found.by_key.items():
        ready = len(workload.ready_pods)
        if any(map(is_disturbed, workload.ready_pods)):
            affected[key] = Readiness(ready, max((workload.wanted or 0) - ready, 0))
    return affected


def merge_records(earlier: Record, later: Record) -> dict[str, Readiness]:
    """Keeps the better state of each workload, because an earlier step may have caused the worse one."""
    better = {key: now for key, now in later.items() if key not in earlier or now.ready > earlier[key].ready}
    return {**earlier, **better}


def locate_ready_pods(found: Workloads, keys: Collection[str], earlier: Places) -> Places:
    """Adds the present places of these workloads to the earlier ones. Each node keeps its highest number."""
    present = {key: Counter(pod.node for pod in found.by_key[key].ready_pods) for key in keys}
    return {**earlier, **{key: nodes | earlier.get(key, Counter()) for key, nodes in present.items()}}


def excuse_lost(found: Workloads, record: Record, places: Places, lost: Collection[str]) -> tuple[Workloads, Record]:
    """Returns the workloads without their pods on the `lost` nodes, and a record that does not expect these pods.

    It also excuses pods that a drain has evicted from such a node, because they may need its volumes.
    """
    if not lost:
        return found, record
    by_key = dict(found.by_key)
    lowered = dict(record)
    for key in record.keys() & by_key.keys():
        workload = by_key[key]
        before = places.get(key, Counter())
        absent = Counter(pod.node for pod in workload.pods if pod.node in lost)
        # Pods that were not ready before are part of `missing` already.
        new = max(sum(count for node, count in absent.items() if not before[node]) - record[key].missing, 0)
        count = sum(before[node] for node in lost) + new
        by_key[key] = replace(workload, pods=tuple(pod for pod in workload.pods if pod.node not in lost))
        lowered[key] = Readiness(record[key].ready - count, record[key].missing + count)
    return replace(found, by_key=by_key), lowered


def list_users(found: Workloads, claims: Collection[str]) -> set[str]:
    """Returns the keys of the workloads with a pod that needs one of the claims."""
    return {
        key
        for key, workload in found.by_key.items()
        if any(claim in claims for pod in workload.pods for claim in pod.claims)
    }


def list_missing(found: Workloads, record: Record, counts: PodTest) -> dict[str, Missing]:
    """Returns the workloads that have fewer pods than before for which `counts` is true. Deleted ones are not missed."""
    missing = {}
    for key, before in record.items():
        if (workload := found.by_key.get(key)) is None:
            continue
        expected = before.ready if workload.wanted is None else min(before.ready, workload.wanted - before.missing)
        count = sum(map(counts, workload.pods))
        if count < expected:
            waiting = [pod for pod in workload.pods if not counts(pod)]
            text = f"{describe(key)} has {count} of {expected} ready pods{_explain(workload, waiting)}"
            missing[key] = Missing(text, bool(waiting) and all(pod.is_stuck for pod in waiting))
    return missing


def list_unreturned(found: Workloads, record: Record, counts: PodTest) -> dict[str, Missing]:
    """Like `list_missing`, but a pod of the user counts only when it has proven that it keeps running."""
    unproven = {
        pod.name
        for workload in found.by_key.values()
        if not workload.is_addon
        for pod in workload.pods
        if pod.is_unproven
    }
    return list_missing(found, record, lambda pod: counts(pod) and pod.name not in unproven)


def _explain_pod(pod: Pod) -> str:
    return pod.problem or ("it has just started, and may end again" if pod.is_unproven else "it has not restarted")


def _explain(workload: Workload, waiting: list[Pod]) -> str:
    causes = [f"{pod.name}: {_explain_pod(pod)}" for pod in waiting[:PODS_SHOWN]]
    return "".join(f"; {cause}" for cause in (*causes, workload.problem) if cause)


def list_at_risk(found: Workloads, is_disturbed: PodTest) -> dict[str, str]:
    """Returns the replicated workloads that would lose their last ready pod, because those on other nodes are down.

    A workload whose pods all share one node has no such protection, and the plan names it instead. The add-ons have
    their own disruption budgets. The result has a text for each key.
    """
    risks = {}
    for key, workload in found.by_key.items():
        ready = workload.ready_pods
        if workload.is_addon or is_daemon_set(key) or not ready or not all(map(is_disturbed, ready)):
            continue
        is_spread = any(pod.node not in ("", ready[0].node) for pod in workload.pods)
        was_better = bool(list_missing(found, {key: found.record.get(key, Readiness(0, 0))}, _is_ready))
        if workload.wanted != 1 and (is_spread or was_better):
            waiting = [pod for pod in workload.pods if not pod.is_ready]
            risks[key] = f"{describe(key)}{_explain(workload, waiting)}"
    return risks


def list_last_nodes(found: Workloads) -> set[str]:
    """Returns the nodes for whose pods `list_at_risk` finds a workload."""
    nodes = {key: {pod.node for pod in workload.ready_pods} for key, workload in found.by_key.items()}
    on_one_node = {key: found.by_key[key] for key in nodes if len(nodes[key]) == 1}
    return {node for key in list_at_risk(replace(found, by_key=on_one_node), _is_ready) for node in nodes[key]}


def _is_ready(pod: Pod) -> bool:
    return pod.is_ready


def list_interrupted(found: Workloads, is_disturbed: PodTest, *, is_drained: bool) -> list[str]:
    """Returns the workloads that have no ready pod for a while. A drain moves replicas without claims one at a time."""
    interrupted = []
    for key, workload in found.by_key.items():
        ready = workload.ready_pods
        can_alternate = is_drained and len(ready) > 1 and not any(pod.claims for pod in ready)
        if ready and all(map(is_disturbed, ready)) and not can_alternate and not is_daemon_set(key):
            interrupted.append(describe(key))
    return sorted(interrupted)


def waits_for_removal(pod: Pod) -> bool:
    """Returns whether the pod may only find a node when the drained one is deleted. Until then, that is an empty domain."""
    return pod.is_stuck and "topology spread constraints" in pod.problem
