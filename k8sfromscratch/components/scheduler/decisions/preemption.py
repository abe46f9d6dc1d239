"""DefaultPreemption: selects pods of lower priority to evict, so that a pod of higher priority fits.

For each node on which an eviction can help, the search removes all pods of lower priority. If the pod then fits, the
search adds them again, as long as the pod still fits: first those that a disruption budget protects, then the others,
the most important ones first. The pods that it cannot add again are the victims. The node with the fewest violated budgets
and the least important victims is selected. If there is no such node, `explain_preemption` reports why.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import numpy as np

from k8sfromscratch.components.scheduler.decisions.algorithm import (
    Refusal,
    Unschedulable,
    diagnose,
    is_feasible,
    node_rows,
)
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.device_filters import needs_devices
from k8sfromscratch.components.scheduler.decisions.disruption_budgets import find_protected
from k8sfromscratch.components.scheduler.decisions.filters import device_columns, group_by_resource, needed_resources
from k8sfromscratch.core.scheduling.pod import PodInfo

NOT_STARTED = "~"
"""Follows all times when texts are sorted."""


@dataclass(frozen=True, slots=True)
class Eviction:
    """The pods to evict from a node. `violations` of them are protected by a disruption budget."""

    node: str
    victims: tuple[PodInfo, ...]
    violations: int = 0


def preempt(
    pod: PodInfo,
    cluster: ClusterState,
    failure: Unschedulable,
    *,
    tie: Callable[[int], int],
    started_at: Callable[[PodInfo], str] = lambda pod: NOT_STARTED,
) -> Eviction | None:
    """Returns the best eviction, or None if no eviction helps.

    `tie(n)` returns the index from which to search a list of n nodes, so that repeated attempts cover all nodes.
    `started_at(pod)` returns a time in RFC 3339, or NOT_STARTED. The search changes `cluster` and restores it.
    """
    if pod.preemption_policy == "Never" or not pod.profile.can_preempt:
        return None
    rows = np.flatnonzero(
        failure.resolvable(cluster)
        & node_rows(pod, cluster)
        & _has_lower_priorities(pod, cluster)
        & ~_find_lacking(pod, cluster, pod.priority).any(axis=1)
    )
    # Preemption stays fast in large clusters, because one attempt checks only some of the nodes.
    checked = max(pod.profile.candidates_min, len(cluster.row_of) * pod.profile.candidates_percent // 100)
    if len(rows) > checked:
        rows = np.roll(rows, -tie(len(rows)))[:checked]
    search = _find_victims_by_resources if _needs_only_resources(pod, cluster) else _find_victims
    evictions = []
    for row in rows.tolist():
        lower = sorted(
            (p for p in cluster.pods_on[row].values() if p.priority < pod.priority),
            key=lambda p: (-p.priority, started_at(p), p.key),
        )
        protected = find_protected(lower, cluster.budgets) if cluster.budgets else frozenset()
        lower.sort(key=lambda p: p.key not in protected)
        if victims := search(pod, cluster, row, lower):
            violations = sum(victim.key in protected for victim in victims)
            evictions.append(Eviction(cluster.names[row], tuple(victims), violations))
    return max(evictions, key=lambda eviction: _value(eviction, started_at), default=None)


def explain_preemption(pod: PodInfo, cluster: ClusterState, failure: Unschedulable) -> str:
    """Returns why `preempt` has found no eviction, in the form of the message about the filters."""
    if pod.preemption_policy == "Never":
        return "not eligible due to preemptionPolicy=Never."
    reasons: list[tuple[str, Mask]] = []
    left = failure.resolvable(cluster)
    too_small = _find_lacking(pod, cluster, None)
    too_small[:, cluster.resources["pods"]] = False
    hopeless = too_small.any(axis=1)
    for refusal in failure.refusals:
        if refusal.plugin == "NodeResourcesFit":
            left &= ~(refusal.rows & hopeless)
    reasons.append(("Preemption is not helpful for scheduling", cluster.valid[: cluster.rows] & ~left))
    has_victims = _has_lower_priorities(pod, cluster)
    reasons.append(("No preemption victims found for incoming pod", left & ~has_victims))
    left &= has_victims
    if not pod.ports and left.any():  # only the filter for ports precedes the one for resources
        lacking = _find_lacking(pod, cluster, pod.priority)
        reasons += group_by_resource(cluster, lacking, left)
        left = left & ~lacking.any(axis=1)
    for row in np.flatnonzero(left)[: pod.profile.candidates_min].tolist():
        only = np.arange(cluster.rows) == row
        with _without(
            cluster, row, [other for other in cluster.pods_on[row].values() if other.priority < pod.priority]
        ):
            reasons += [(each.reason, only) for each in diagnose(pod, cluster).refusals if each.rows[row]]
        left = left & ~only
    if left.any():
        reasons += [(refusal.reason, refusal.rows & left) for refusal in failure.refusals]
    refusals = [Refusal("DefaultPreemption", text, rows, False) for text, rows in reasons if rows.any()]
    return Unschedulable(failure.nodes, refusals).message()


def _has_lower_priorities(pod: PodInfo, cluster: ClusterState) -> Mask:
    found = np.zeros(cluster.rows, dtype=np.bool_)
    for priority, requested in cluster.requested_by_priority.items():
        if priority < pod.priority:
            found |= requested[: cluster.rows, cluster.resources["pods"]] > 0
    return found


def _find_lacking(pod: PodInfo, cluster: ClusterState, lowest: int | None) -> Mask:
    """Returns the resources that each row lacks if only pods of at least the `lowest` priority stay, or no pods."""
    wanted, devices = needed_resources(pod, cluster), device_columns(pod, cluster)  # these can add columns
    free = cluster.allocatable[: cluster.rows].copy()
    for priority, requested in cluster.requested_by_priority.items():
        if lowest is not None and priority >= lowest:
            free -= requested[: cluster.rows]
    lacking: Mask = (free < wanted) & (wanted > 0)
    for column in devices:
        lacking[:, column] &= cluster.allocatable[: cluster.rows, column] > 0
    return lacking


@contextmanager
def _without(cluster: ClusterState, row: int, removed: Sequence[PodInfo]) -> Iterator[None]:
    """Removes pods from their node. At the end, adds those again that `removed` then contains."""
    for other in removed:
        cluster.remove_pod(other.key)
    try:
        yield
    finally:
        for other in removed:
            cluster.add_pod(other, cluster.names[row])


def _needs_only_resources(pod: PodInfo, cluster: ClusterState) -> bool:
    """Returns whether an eviction can help this pod only by freeing resources."""
    if (
        pod.profile.unused_filters
        or pod.profile.ignored_resources
        or pod.ports
        or pod.claims
        or needs_devices(pod, cluster)
        or pod.required_affinity
        or pod.required_anti_affinity
        or any(constraint.hard for constraint in pod.spread)
    ):
        return False
    return not cluster.anti_terms.selecting(pod.group, cluster.term_selects)


def _find_victims_by_resources(
    pod: PodInfo, cluster: ClusterState, row: int, lower: Sequence[PodInfo]
) -> list[PodInfo]:
    """Returns the same as `_find_victims`, but only compares resources, which is much faster."""
    free = {}
    for resource, wanted in pod.requests.items():
        column = cluster.resources[resource]
        evicted = sum(other.requests.get(resource, 0) for other in lower)
        if wanted:
            free[resource] = int(cluster.allocatable[row, column] - cluster.requested[row, column]) + evicted - wanted
    victims = []
    for other in lower:
        if all(amount >= other.requests.get(resource, 0) for resource, amount in free.items()):
            free = {resource: amount - other.requests.get(resource, 0) for resource, amount in free.items()}
        else:
            victims.append(other)
    return victims


def _find_victims(pod: PodInfo, cluster: ClusterState, row: int, lower: Sequence[PodInfo]) -> list[PodInfo]:
    """Returns the pods of `lower` that must be evicted, or an empty list if evicting all of them does not help."""
    node, removed = cluster.names[row], list(lower)
    with _without(cluster, row, removed):
        if not is_feasible(pod, cluster, row):
            return []
        for other in lower:
            cluster.add_pod(other, node)
            if is_feasible(pod, cluster, row):
                removed.remove(other)
            else:
                cluster.remove_pod(other.key)
        return list(removed)


def _value(eviction: Eviction, started_at: Callable[[PodInfo], str]) -> tuple[int, int, int, str]:
    """Orders evictions like upstream.

    The best one violates the fewest budgets. Then the highest priority of a victim, and the sum of priorities, should be
    low, and the most important victims should have started late. The sum counts each pod with a positive number, so that
    few victims are better than many.
    """
    highest = max(victim.priority for victim in eviction.victims)
    total = sum(victim.priority + 2**31 for victim in eviction.victims)
    started = min(started_at(victim) for victim in eviction.victims if victim.priority == highest)
    return -eviction.violations, -highest, -total, started
