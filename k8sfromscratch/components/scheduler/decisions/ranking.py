"""Ranks the nodes once for all pods of a template, and then updates only the nodes that have changed (KEP-5598).

Two nodes have the same *kind* if a pod of the template gets the same score on them, regardless of other nodes. A
cluster can have thousands of nodes, but has few kinds. So a decision computes one score per kind. Placing a pod moves
one node to another kind.

    kind                                        nodes (rows, ascending)
    score 495, no matching pod, zone a          0 3 6 9
    score 495, no matching pod, zone b          1 4 7
    score 490, 1 matching pod, zone b           10               node 10 has received a pod

The result is always the same as without a ranking, since both algorithms use the same scores and the same order of
equal nodes. The ranking includes soft topology spread and the system's default constraints. `algorithm.schedule`
compares all nodes for

    - pods with host ports, with claims for volumes or devices, with hard topology spread, or with required or preferred pod affinity or anti-affinity
    - pods of a profile without some of the filters
    - pods that an affinity or anti-affinity term of a running pod selects
    - pods of a template with more than KINDS_MAX kinds of nodes
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

import numpy as np

from k8sfromscratch.components.scheduler.decisions import filters, scores, topology_spread
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.device_filters import needs_devices
from k8sfromscratch.components.scheduler.decisions.domain_counts import Ints
from k8sfromscratch.core.scheduling.pod import PodInfo, SpreadConstraint

Kind: TypeAlias = tuple[Any, ...]
"""The score without topology spread, then a value for each spread constraint (see `_Spread`)."""

PLAIN_FIRST = 4
"""Number of a template's pods that are placed without a ranking after a node object has changed. Building a ranking
costs as much as several decisions without one.
"""
KINDS_MAX = 256
"""With more kinds, comparing all nodes is about as fast."""
LOADS_MAX = 512
"""Maximum number of cached resource scores, one per combination of node size and load."""


class _Spread:
    """One constraint of soft topology spread.

    If each domain has only one node, as for hostnames, a domain is represented by its number of matching pods. So these
    nodes can have the same kind. Otherwise, a domain is represented by its id, so that a new pod does not change the
    kind of its nodes.
    """

    def __init__(self, constraint: SpreadConstraint, cluster: ClusterState) -> None:
        self.constraint = constraint
        domains = cluster.domains(constraint.topology_key)
        self.ids: Ints = (
            domains.ids[: cluster.rows] if domains is not None else np.full(cluster.rows, -1, dtype=np.int64)
        )
        """The domain of each row, -1 if the node lacks the key."""
        self.weight = 0.0
        self._has_one_node_each = bool(np.bincount(self.ids[self.ids >= 0], minlength=1).max() <= 1)

    def column(self, pod: PodInfo, cluster: ClusterState) -> list[int]:
        """Returns `value` for all rows."""
        if not self._has_one_node_each:
            return self.ids.tolist()
        return np.where(self.ids >= 0, topology_spread.matching(pod, cluster, self.constraint)[self.ids], -1).tolist()

    def value(self, pod: PodInfo, cluster: ClusterState, row: int) -> int:
        """Returns the part of a node's kind that belongs to this constraint."""
        domain = int(self.ids[row])
        if domain < 0 or not self._has_one_node_each:
            return domain
        return int(topology_spread.matching(pod, cluster, self.constraint)[domain])

    def cost_factors(self, pod: PodInfo, cluster: ClusterState) -> tuple[Callable[[int], int], float, int]:
        """Returns the parts of the cost formula `count(value) * factor + summand` for values of at least 0."""
        count_of = int if self._has_one_node_each else topology_spread.matching(pod, cluster, self.constraint).item
        return count_of, self.weight, self.constraint.max_skew - 1


class Ranking:
    """The feasible nodes, grouped by kind.

    invariant after `update`: each feasible row is in the list of its kind, and no list is empty.
    """

    def __init__(
        self, pod: PodInfo, cluster: ClusterState, allowed: Mask, constraints: Sequence[SpreadConstraint]
    ) -> None:
        """`allowed` are the rows that pass the filters over node objects."""
        all_rows = slice(0, cluster.rows)
        self._seen = cluster.cache.changes
        self._allowed = allowed
        self.feasible: Mask = allowed & filters.fits(pod, cluster, all_rows)
        """Each change replaces the array, because the cache of the spread's weights keeps a reference to it."""
        self._loads = cluster.cache.by_node(pod.template, "loads", dict[bytes, tuple[bool, float]])
        """The results of `_load`, which do not depend on the pod's namespace and labels."""
        self._of_node_objects = scores.of_node_objects(pod, cluster, self.feasible)
        self._spread = [_Spread(constraint, cluster) for constraint in constraints]
        self._weigh(pod, cluster)
        static = scores.resources(pod, cluster, all_rows) + self._of_node_objects
        kinds = list(zip(static.tolist(), *(spread.column(pod, cluster) for spread in self._spread), strict=True))
        self._kind_of: list[Kind | None] = [None] * cluster.rows
        self._rows_of: dict[Kind, list[int]] = {}
        equal: dict[Kind, Kind] = {}
        for row in np.flatnonzero(self.feasible).tolist():
            kind = self._kind_of[row] = equal.setdefault(kinds[row], kinds[row])
            self._rows_of.setdefault(kind, []).append(row)
        self.count = int(np.count_nonzero(self.feasible))

    @property
    def is_short(self) -> bool:
        return len(self._rows_of) <= KINDS_MAX

    def update(self, pod: PodInfo, cluster: ClusterState) -> bool:
        """Updates the nodes whose pods have changed. Returns False if the caller must build a new ranking."""
        changed = cluster.cache.rows_changed_since(self._seen)
        if changed is None:
            return False
        self._seen = cluster.cache.changes
        before = self.feasible
        for row in set(changed):
            if self._allowed[row]:
                fits, resources = self._load(pod, cluster, row)
                static = resources + float(self._of_node_objects[row])
                self._move(
                    row, (static, *(spread.value(pod, cluster, row) for spread in self._spread)) if fits else None
                )
        if self.feasible is before:
            return True
        self._weigh(pod, cluster)
        return np.array_equal(self._of_node_objects, scores.of_node_objects(pod, cluster, self.feasible))

    def select(self, pod: PodInfo, cluster: ClusterState, tie: Callable[[int], int]) -> int:
        """Returns the row of the best node. At least one must be feasible."""
        spread_scores = self._spread_scores(pod, cluster) if self._spread else [0] * len(self._rows_of)
        ranked = [
            kind[0] + pod.profile.weights.topology_spread * score
            for kind, score in zip(self._rows_of, spread_scores, strict=True)
        ]
        highest = max(ranked)
        best = [rows for rows, score in zip(self._rows_of.values(), ranked, strict=True) if score == highest]
        count = sum(map(len, best))
        return _nth(best, tie(count) if count > 1 else 0, cluster.rows)

    def _spread_scores(self, pod: PodInfo, cluster: ClusterState) -> list[int]:
        """Returns for each kind the score that `scores.total` computes for each node."""
        parts = [(place, *spread.cost_factors(pod, cluster)) for place, spread in enumerate(self._spread, 1)]
        costs: list[int | None] = []
        for kind in self._rows_of:
            cost = 0.0
            for place, count_of, weight, constant in parts:
                value = kind[place]
                if value >= 0:
                    cost += count_of(value) * weight + constant
                elif pod.spread:
                    costs.append(None)
                    break
            else:
                costs.append(round(cost))
        known = [cost for cost in costs if cost is not None]
        low, high = min(known, default=0), max(known, default=0)
        if not high:
            return [0 if cost is None else scores.MAX_SCORE for cost in costs]
        return [0 if cost is None else scores.MAX_SCORE * (high + low - cost) // high for cost in costs]

    def _weigh(self, pod: PodInfo, cluster: ClusterState) -> None:
        """Computes the weight of each spread constraint. Must be called when `feasible` has changed."""
        counted = self.feasible
        if pod.spread:
            for spread in self._spread:
                counted = counted & (spread.ids >= 0)
        for spread in self._spread:
            spread.weight = topology_spread.weight(pod, cluster, spread.constraint, counted)

    def _load(self, pod: PodInfo, cluster: ClusterState, row: int) -> tuple[bool, float]:
        """Returns whether the pod fits, and the resource score. Nodes with the same size and load share the result."""
        load = cluster.allocatable[row].tobytes() + cluster.requested[row].tobytes() + cluster.nonzero[row].tobytes()
        if load not in self._loads:
            if len(self._loads) >= LOADS_MAX:
                self._loads.clear()
            only = np.array([row], dtype=np.int64)
            self._loads[load] = (
                bool(filters.fits(pod, cluster, only)[0]),
                float(scores.resources(pod, cluster, only)[0]),
            )
        return self._loads[load]

    def _move(self, row: int, kind: Kind | None) -> None:
        before = self._kind_of[row]
        if kind == before:
            return
        self._kind_of[row] = kind
        if before is not None:
            rows = self._rows_of[before]
            del rows[bisect_left(rows, row)]
            if not rows:
                del self._rows_of[before]
        if kind is not None:
            insort(self._rows_of.setdefault(kind, []), row)
        if (kind is None) != (before is None):
            self.feasible = self.feasible.copy()
            self.feasible[row] = kind is not None
            self.count += 1 if kind is not None else -1


@dataclass(slots=True)
class _TemplateState:
    """State of one template since a node object last changed."""

    plain: int = 0
    ranking: Ranking | None = None


def find_ranking(
    pod: PodInfo, cluster: ClusterState, allowed: Callable[[], Mask], soft_spread: Sequence[SpreadConstraint]
) -> Ranking | None:
    """Returns an up-to-date ranking for this pod, or None if all nodes must be compared."""
    if (
        pod.profile.unused_filters
        or pod.ports
        or pod.claims
        or needs_devices(pod, cluster)
        or pod.required_affinity
        or pod.required_anti_affinity
        or pod.preferred_affinity
        or any(c.hard for c in pod.spread)
    ):
        return None
    if any(terms.selecting(pod.group, cluster.term_selects) for terms in (cluster.anti_terms, cluster.soft_terms)):
        return None
    constraints = pod.spread or soft_spread
    signature = (pod.template, pod.namespace, bool(pod.spread), *((c.identity, c.max_skew) for c in constraints))
    state = cluster.cache.by_node(signature, "ranking", _TemplateState)
    if state.plain < PLAIN_FIRST:
        state.plain += 1
        return None
    if state.ranking is None or (state.ranking.is_short and not state.ranking.update(pod, cluster)):
        state.ranking = Ranking(pod, cluster, allowed(), constraints)
    return state.ranking if state.ranking.is_short else None


def _nth(lists: Sequence[Sequence[int]], index: int, end: int) -> int:
    """Returns the item at `index` of the merged lists. Each is ascending, and all items are below `end`."""
    if len(lists) == 1:
        return lists[0][index]
    low, high = 0, end - 1
    while low < high:
        middle = (low + high) // 2
        if sum([bisect_right(items, middle) for items in lists]) > index:
            high = middle
        else:
            low = middle + 1
    return low
