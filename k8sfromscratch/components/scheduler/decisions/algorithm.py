"""Makes one scheduling decision: filters all nodes, scores the feasible ones and selects the best.

pod, cluster ──► FILTERS in upstream's order ──► feasible rows ──► scores ──► best node (`tie` selects among equal ones)
                      │
                      └─► Unschedulable: for each node, the first plugin that rejected it, and the reason

Both results need a fixed number of array operations. The number does not depend on the number of nodes.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import numpy as np

from k8sfromscratch.components.scheduler.decisions import device_filters, filters, pod_affinity, scores, topology_spread
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.device_filters import (
    DeviceCheck,
    explain_claims,
    fits_devices,
    needs_devices,
)
from k8sfromscratch.components.scheduler.decisions.ranking import find_ranking
from k8sfromscratch.components.scheduler.decisions.volume_filters import VOLUME_CHECKS, Reasons, explain_missing_claims
from k8sfromscratch.core.scheduling.pod import PodInfo, SpreadConstraint


@dataclass(frozen=True, slots=True)
class Filter:
    """A filter plugin, or one part of a plugin with its own reason."""

    plugin: str
    mask: Callable[[PodInfo, ClusterState], Mask]
    reasons: Reasons
    """Groups the rejected rows by reason."""
    resolvable: bool = False
    """True if evicting pods could help. Upstream distinguishes Unschedulable and UnschedulableAndUnresolvable."""
    applies: Callable[[PodInfo], bool] = lambda pod: True

    def is_used(self, pod: PodInfo) -> bool:
        return self.plugin not in pod.profile.unused_filters and self.applies(pod)


def _fixed(text: str) -> Reasons:
    return lambda pod, cluster, refused: ((text, refused),)


def _fits(pod: PodInfo, cluster: ClusterState) -> Mask:
    return cluster.cache.by_row(pod.template, "fits", cluster.rows, lambda rows: filters.fits(pod, cluster, rows))


NODE_FILTERS: tuple[Filter, ...] = (
    Filter(
        "NodeAffinity",
        filters.named_nodes,
        _fixed("node(s) didn't satisfy plugin(s) [NodeAffinity]"),
        applies=filters.names_nodes,
    ),
    Filter("NodeUnschedulable", filters.unschedulable, _fixed("node(s) were unschedulable")),
    Filter(
        "NodeName",
        filters.node_name,
        _fixed("node(s) didn't match the requested node name"),
        applies=lambda pod: bool(pod.node_name),
    ),
    Filter("TaintToleration", filters.taint_toleration, filters.taint_reasons),
    Filter(
        "NodeAffinity",
        filters.added_affinity,
        _fixed("node(s) didn't match scheduler-enforced node affinity"),
        applies=lambda pod: pod.profile.added_node_terms is not None,
    ),
    Filter("NodeAffinity", filters.node_affinity, _fixed("node(s) didn't match Pod's node affinity/selector")),
)
"""Filters whose results depend only on the pod's template and the node objects."""

POD_FILTERS: tuple[Filter, ...] = (
    Filter(
        "NodePorts",
        filters.node_ports,
        _fixed("node(s) didn't have free ports for the requested pod ports"),
        True,
        lambda pod: bool(pod.ports),
    ),
    Filter("NodeResourcesFit", _fits, filters.fit_reasons, True),
    *(
        Filter(
            plugin,
            mask,
            _fixed(reason) if isinstance(reason, str) else reason,
            resolvable,
            lambda pod: bool(pod.claims),
        )
        for plugin, mask, reason, resolvable in VOLUME_CHECKS
    ),
    Filter(
        "PodTopologySpread",
        topology_spread.has_labels,
        _fixed(topology_spread.MISSING_REASON),
        applies=lambda pod: bool(pod.spread),
    ),
    Filter(
        "PodTopologySpread",
        topology_spread.within_skew,
        _fixed(topology_spread.REASON),
        True,
        lambda pod: bool(pod.spread),
    ),
    Filter(
        "InterPodAffinity",
        pod_affinity.required_affinity,
        _fixed(pod_affinity.AFFINITY_REASON),
        applies=lambda pod: bool(pod.required_affinity),
    ),
    Filter(
        "InterPodAffinity",
        pod_affinity.required_anti_affinity,
        _fixed(pod_affinity.ANTI_AFFINITY_REASON),
        True,
        lambda pod: bool(pod.required_anti_affinity),
    ),
    Filter("InterPodAffinity", pod_affinity.existing_anti_affinity, _fixed(pod_affinity.EXISTING_REASON), True),
)
"""The other filters, except DynamicResources. `device_filters` checks devices only on nodes that pass all others."""

COMPARED_MAX = 100
"""Maximum number of nodes that are compared for claims with selectors or `firstAvailable`."""


@dataclass(frozen=True, slots=True)
class Placed:
    node: str
    feasible: int
    """The number of feasible nodes."""


@dataclass(frozen=True, slots=True, eq=False)
class Refusal:
    """The nodes that one filter rejected for one reason."""

    plugin: str
    reason: str
    rows: Mask
    resolvable: bool


@dataclass(frozen=True, slots=True, eq=False)
class Unschedulable:
    nodes: int
    refusals: Sequence[Refusal]
    """Each node belongs to the first filter that rejected it."""
    problem: str = ""
    """The reason, if it does not depend on the nodes. Then no node was checked."""

    @property
    def plugins(self) -> frozenset[str]:
        """The plugins that rejected nodes. The queue retries the pod only after events that these plugins react to."""
        return frozenset(refusal.plugin for refusal in self.refusals)

    def resolvable(self, cluster: ClusterState) -> Mask:
        """Returns the rows where evicting pods could make room."""
        return _any_of([refusal for refusal in self.refusals if refusal.resolvable], cluster)

    def message(self) -> str:
        """Returns the text for `kubectl describe`: `0/3 nodes are available: 1 node(s) were unschedulable, 2
        Insufficient cpu.`
        """
        if not self.nodes:
            return "no nodes available to schedule pods"
        if self.problem:
            return f"0/{self.nodes} nodes are available: {self.problem}."
        counts: Counter[str] = Counter()
        for refusal in self.refusals:
            counts[refusal.reason] += int(np.count_nonzero(refusal.rows))
        listed = sorted(f"{count} {text}" for text, count in counts.items())
        return f"0/{self.nodes} nodes are available: {', '.join(listed)}."


def node_rows(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows that pass the filters over node objects."""

    def compute() -> Mask:
        mask = cluster.valid[: cluster.rows].copy()
        for check in NODE_FILTERS:
            if check.is_used(pod):
                mask &= check.mask(pod, cluster)
        return mask

    return cluster.cache.by_node(pod.template, "feasible", compute)


def feasible_rows(pod: PodInfo, cluster: ClusterState) -> Mask:
    mask = _rows_without_devices(pod, cluster)
    return fits_devices(pod, cluster, mask) if needs_devices(pod, cluster) else mask


def is_feasible(pod: PodInfo, cluster: ClusterState, row: int) -> bool:
    mask = _rows_without_devices(pod, cluster)
    if mask[row] and needs_devices(pod, cluster):
        mask = fits_devices(pod, cluster, np.arange(cluster.rows) == row)
    return bool(mask[row])


def _rows_without_devices(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows that pass all filters except DynamicResources."""
    mask = node_rows(pod, cluster).copy()
    for check in POD_FILTERS:
        if check.is_used(pod):
            mask &= check.mask(pod, cluster)
    return mask


def schedule(
    pod: PodInfo,
    cluster: ClusterState,
    *,
    tie: Callable[[int], int],
    soft_spread: Sequence[SpreadConstraint] = (),
    preferred: str = "",
    refused: Sequence[Refusal] = (),
) -> Placed | Unschedulable:
    """Returns the best node, or the reasons why no node fits.

    `tie(n)` selects one of n equal nodes, 0 <= result < n. `soft_spread` contains the system's default constraints for
    this pod. The node `preferred` is selected if it is feasible. `refused` contains nodes that are excluded in advance.
    """
    if pod.claims and (problem := explain_missing_claims(pod, cluster.storage)):
        return refuse_all(cluster, "VolumeBinding", problem)
    if needs_devices(pod, cluster) and (problem := explain_claims(pod, cluster.devices)):
        return refuse_all(cluster, device_filters.PLUGIN, problem)
    ranking = find_ranking(pod, cluster, lambda: node_rows(pod, cluster), soft_spread) if not refused else None
    if ranking is None or not ranking.count:
        return compare_all_nodes(pod, cluster, tie=tie, soft_spread=soft_spread, preferred=preferred, refused=refused)
    row = cluster.row_of.get(preferred)
    if row is None or not ranking.feasible[row]:
        row = ranking.select(pod, cluster, tie)
    return Placed(cluster.names[row], ranking.count)


def compare_all_nodes(
    pod: PodInfo,
    cluster: ClusterState,
    *,
    tie: Callable[[int], int],
    soft_spread: Sequence[SpreadConstraint] = (),
    preferred: str = "",
    refused: Sequence[Refusal] = (),
) -> Placed | Unschedulable:
    """Returns the same as `schedule`, but scores all nodes and does not use the ranking for the pod's template."""
    feasible = _rows_without_devices(pod, cluster)
    if refused:
        feasible &= ~_any_of(refused, cluster)
    count = int(np.count_nonzero(feasible))
    if not count:
        return diagnose(pod, cluster, refused)
    if needs_devices(pod, cluster):
        ranked = scores.total(pod, cluster, feasible, soft_spread)
        return _place_with_devices(pod, cluster, feasible, ranked, tie, preferred) or diagnose(pod, cluster, refused)
    row = cluster.row_of.get(preferred)
    if row is not None and feasible[row]:
        return Placed(preferred, count)
    if count == 1:
        return Placed(cluster.names[int(feasible.argmax())], 1)
    ranked = np.where(feasible, scores.total(pod, cluster, feasible, soft_spread), -np.inf)
    best = np.flatnonzero(ranked == ranked.max())
    return Placed(cluster.names[best[tie(len(best)) if len(best) > 1 else 0]], count)


def _place_with_devices(
    pod: PodInfo,
    cluster: ClusterState,
    feasible: Mask,
    ranked: scores.Scores,
    tie: Callable[[int], int],
    preferred: str,
) -> Placed | Unschedulable | None:
    """Returns the best feasible node that has the devices for the pod's claims, or None.

    Checks the nodes in the order of their scores, and stops at the first one. If the claims have preferences, it
    compares several nodes. It also does so for their own selectors: one that fails on any node keeps the pod pending.
    """
    check = DeviceCheck(pod, cluster)
    rows = np.flatnonzero(feasible)
    rows = np.roll(rows, -tie(len(rows)))
    rows = rows[np.argsort(-ranked[rows], kind="stable")]
    favorite = cluster.row_of.get(preferred)
    if favorite is not None and feasible[favorite] and not check.explain(favorite):
        return Placed(preferred, 1)
    found: list[int] = []
    for row in rows.tolist():
        if not check.explain(row):
            found.append(row)
            if not (check.has_preferences or check.has_selectors) or len(found) == COMPARED_MAX:
                break
        elif check.error:
            return refuse_all(cluster, device_filters.PLUGIN, check.error)
    if not found:
        return None
    ranks = {row: check.rank(row) if check.has_preferences else 0 for row in found}
    highest = max(ranks.values()) or 1
    weight = pod.profile.weights.dynamic_resources
    best = max(found, key=lambda row: ranked[row] + weight * (scores.MAX_SCORE * ranks[row] // highest))
    return Placed(cluster.names[best], len(found))


def refuse_all(cluster: ClusterState, plugin: str, problem: str) -> Unschedulable:
    """Returns the result for a problem that does not depend on the nodes."""
    rejected = Refusal(plugin, problem, cluster.valid[: cluster.rows].copy(), False)
    return Unschedulable(len(cluster.row_of), (rejected,), problem)


def diagnose(pod: PodInfo, cluster: ClusterState, refused: Sequence[Refusal] = ()) -> Unschedulable:
    """Returns why each node was rejected, by the first filter that rejected it. Upstream reports the same filter."""
    left = cluster.valid[: cluster.rows] & ~_any_of(refused, cluster)
    refusals = list(refused)
    for check in (*NODE_FILTERS, *POD_FILTERS):
        if not check.is_used(pod):
            continue
        passed = check.mask(pod, cluster)
        stopped = left & ~passed
        if stopped.any():
            found = check.reasons(pod, cluster, stopped)
            refusals += [Refusal(check.plugin, text, rows, check.resolvable) for text, rows in found if rows.any()]
        left &= passed
    if needs_devices(pod, cluster) and left.any():
        groups = device_filters.group_by_reason(pod, cluster, left)
        refusals += [Refusal(device_filters.PLUGIN, text, rows, False) for text, rows in groups.items()]
    return Unschedulable(len(cluster.row_of), refusals)


def _any_of(refusals: Sequence[Refusal], cluster: ClusterState) -> Mask:
    mask = np.zeros(cluster.rows, dtype=np.bool_)
    for refusal in refusals:
        mask |= refusal.rows
    return mask
