"""PodTopologySpread: distributes the pods that a selector matches evenly over the domains of a topology key (KEP-895).

skew of a domain = its number of matching pods, including the new one - the lowest number in any eligible domain

Pods that are being deleted do not count, and an empty selector counts no pods.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.selectors.labels import is_empty, matches
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.domain_counts import Domains, Ints, Selection, selects
from k8sfromscratch.components.scheduler.decisions.filters import node_affinity, taint_toleration
from k8sfromscratch.core.scheduling.pod import Group, PodInfo, SpreadConstraint, read_spread_constraint

REASON = "node(s) didn't match pod topology spread constraints"
MISSING_REASON = "node(s) didn't match pod topology spread constraints (missing required label)"


def default_constraints(selector: Mapping[str, Any]) -> tuple[SpreadConstraint, ...]:
    """Returns the constraints for pods of a service or workload that define none: soft, by node and by zone."""
    return tuple(
        SpreadConstraint(key, skew, False, selector, 1, True, False, repr((key, selector)))
        for key, skew in (("kubernetes.io/hostname", 3), ("topology.kubernetes.io/zone", 5))
    )


def find_default_constraints(pod: PodInfo, owners: Iterable[Object]) -> tuple[SpreadConstraint, ...]:
    """Returns constraints for the pods that belong to all `owners` that select this pod.

    `owners` are Services, ReplicaSets and StatefulSets of its namespace. A pod with own constraints gets none.
    """
    labels = dict(pod.labels)
    selectors = [each for each in map(selector_of, owners if not pod.spread else ()) if each and matches(each, labels)]
    if not selectors:
        return ()
    selector: Object = {
        "matchLabels": {key: labels[key] for each in selectors for key in each.get("matchLabels") or ()}
    }
    if expressions := [expression for each in selectors for expression in each.get("matchExpressions") or ()]:
        selector["matchExpressions"] = expressions
    listed = pod.profile.default_spread
    if listed is None:
        return default_constraints(selector)
    return tuple(read_spread_constraint({**each, "labelSelector": selector}, labels) for each in listed)


def selector_of(owner: Object) -> Object | None:
    """Returns the selector of a Service or a workload as a LabelSelector, or None if it has none."""
    selector = spec_of(owner).get("selector")
    if not selector:
        return None
    # A Service's selector contains only labels.
    is_service = all(isinstance(value, str) for value in selector.values())
    return {"matchLabels": selector} if is_service else selector


def has_labels(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows that have the topology keys of all hard constraints."""
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for constraint in pod.spread:
        if constraint.hard:
            mask &= _inside(cluster, constraint)
    return mask


def within_skew(pod: PodInfo, cluster: ClusterState) -> Mask:
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for constraint in pod.spread:
        if not constraint.hard:
            continue
        domains = cluster.domains(constraint.topology_key)
        if domains is None:
            return np.zeros(cluster.rows, dtype=np.bool_)
        eligible = _eligible(pod, cluster, constraint, domains)
        counts = _matching(pod, cluster, constraint, eligible.domains, eligible.identity)
        fewest = counts[eligible.present].min() if len(eligible.present) >= max(constraint.min_domains, 1) else 0
        itself = constraint.selector is not None and matches(constraint.selector, pod.labels)
        ids = domains.ids[: cluster.rows]
        mask &= (counts + itself - fewest <= constraint.max_skew)[ids] & (ids >= 0)
    return mask


def score(
    pod: PodInfo, cluster: ClusterState, feasible: Mask, constraints: Sequence[SpreadConstraint], *, require_all: bool
) -> npt.NDArray[np.float64] | None:
    """Returns the cost per row: the number of matching pods in its domains, weighted by the number of domains.

    Lower is better.

    With `require_all`, which the pod's own constraints need, rows without one of the keys get NaN. The system's default
    constraints ignore missing keys.
    """
    if not constraints:
        return None
    counted = feasible
    ignored = np.zeros(cluster.rows, dtype=np.bool_)
    if require_all:
        for constraint in constraints:
            ignored |= ~_inside(cluster, constraint)
        counted = feasible & ~ignored
    cost = np.zeros(cluster.rows, dtype=np.float64)
    for constraint in constraints:
        domains = cluster.domains(constraint.topology_key)
        if domains is None:
            continue
        by_domain = matching(pod, cluster, constraint) * weight(pod, cluster, constraint, counted) + (
            constraint.max_skew - 1
        )
        by_domain[-1] = 0.0
        cost += by_domain[domains.ids[: cluster.rows]]
    cost = np.round(cost)
    if require_all:
        cost[ignored] = np.nan
    return cost


def weight(pod: PodInfo, cluster: ClusterState, constraint: SpreadConstraint, counted: Mask) -> float:
    """Returns the weight of a soft constraint. It grows with the number of domains that contain counted nodes."""
    domains = cluster.domains(constraint.topology_key)
    return (
        float(np.log(_domains_with(pod, cluster, constraint.topology_key, domains, counted) + 2))
        if domains is not None
        else 0.0
    )


def matching(pod: PodInfo, cluster: ClusterState, constraint: SpreadConstraint) -> Ints:
    """Returns the number of pods per domain that match a soft topology spread constraint.

    The last entry is 0, for nodes without the key.
    """
    domains = cluster.domains(constraint.topology_key)
    if domains is None:
        return np.zeros(1, dtype=np.int64)
    if constraint.honor_taints or pod.node_selector or pod.required_node_terms or len(pod.spread) > 1:
        eligible = _eligible(pod, cluster, constraint, domains)
        return _matching(pod, cluster, constraint, eligible.domains, eligible.identity)
    return _matching(pod, cluster, constraint, domains, ())


class _Eligible(NamedTuple):
    """The nodes that count for the skew."""

    domains: Domains
    """The domains; nodes that do not count have the id -1."""
    present: npt.NDArray[np.int64]
    """Ids of the domains with at least one node that counts."""
    identity: Hashable


def _eligible(pod: PodInfo, cluster: ClusterState, constraint: SpreadConstraint, domains: Domains) -> _Eligible:
    peers = [each for each in pod.spread if each.hard == constraint.hard]

    def compute() -> _Eligible:
        rows = cluster.valid[: cluster.rows].copy()
        for peer in peers:
            rows &= _inside(cluster, peer)
        if constraint.honor_affinity:
            rows &= node_affinity(pod, cluster)
        if constraint.honor_taints:
            rows &= taint_toleration(pod, cluster)
        ids = np.full(len(domains.ids), -1, dtype=np.int64)
        ids[: cluster.rows][rows] = domains.ids[: cluster.rows][rows]
        return _Eligible(
            Domains(ids, domains.size), np.unique(ids[ids >= 0]), (cluster.node_version, pod.template, name)
        )

    keys = tuple(peer.topology_key for peer in peers)
    name = ("eligible", constraint.topology_key, keys, constraint.honor_affinity, constraint.honor_taints)
    return cluster.cache.by_node(pod.template, name, compute)


def _domains_with(pod: PodInfo, cluster: ClusterState, topology_key: str, domains: Domains, rows: Mask) -> int:
    """Returns the number of domains that contain at least one of these rows.

    Caches the last result, since it is usually the same for the next pod of the template.
    """
    last: dict[str, tuple[Mask, int]] = cluster.cache.by_node(pod.template, "domains", dict)
    if topology_key not in last or not np.array_equal(last[topology_key][0], rows):
        ids = domains.ids[: cluster.rows]
        last[topology_key] = rows, int(np.count_nonzero(np.bincount(ids[rows & (ids >= 0)], minlength=1)))
    return last[topology_key][1]


def _inside(cluster: ClusterState, constraint: SpreadConstraint) -> Mask:
    domains = cluster.domains(constraint.topology_key)
    return domains.ids[: cluster.rows] >= 0 if domains is not None else np.zeros(cluster.rows, dtype=np.bool_)


def _matching(
    pod: PodInfo, cluster: ClusterState, constraint: SpreadConstraint, domains: Domains, detail: Hashable
) -> Ints:
    """Returns per domain the pods that the constraint selects.

    `detail` identifies the nodes that `domains` leaves out.
    """

    def accepts(group: Group) -> bool:
        selector = constraint.selector
        return (
            selector is not None
            and not is_empty(selector)
            and selects(selector, frozenset({pod.namespace}), None, group, {})
        )

    selection = Selection(accepts, constraint.selector, (pod.namespace,))
    return cluster.pods_by_group.sums((pod.namespace, constraint.identity, detail), selection, domains)
