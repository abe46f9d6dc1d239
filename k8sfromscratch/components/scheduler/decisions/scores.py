"""Scores: rates each feasible node from 0 to 100 by several criteria.

The node with the highest weighted sum is selected.

The criteria and formulas are those of upstream's plugins. The weights belong to the pod's profile.
"""

from collections.abc import Callable, Mapping, Sequence

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api.pods.resources import is_extended
from k8sfromscratch.components.scheduler.decisions import pod_affinity, storage_scores, topology_spread
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.domain_counts import Ints
from k8sfromscratch.components.scheduler.decisions.filters import node_term, untolerated
from k8sfromscratch.components.scheduler.decisions.template_cache import Rows
from k8sfromscratch.core.scheduling.pod import PodInfo, SpreadConstraint

Scores = npt.NDArray[np.float64]

MAX_SCORE = 100
_IMAGE_MIN_BYTES = 23 * 1024 * 1024
_IMAGE_MAX_BYTES = 1000 * 1024 * 1024


def total(pod: PodInfo, cluster: ClusterState, feasible: Mask, soft_spread: Sequence[SpreadConstraint]) -> Scores:
    """Returns the weighted sum for each row. Only the values of feasible rows are valid."""
    of_pods: Scores = cluster.cache.by_row(
        pod.template, "resources", cluster.rows, lambda rows: resources(pod, cluster, rows)
    )
    score = of_pods + of_node_objects(pod, cluster, feasible)
    affinity = pod_affinity.score(pod, cluster)
    if affinity is not None:
        score += pod.profile.weights.pod_affinity * _stretch(affinity, feasible)
    own = [c for c in pod.spread if not c.hard]
    cost = topology_spread.score(pod, cluster, feasible, own or soft_spread, require_all=bool(own))
    if cost is not None:
        score += pod.profile.weights.topology_spread * _spread_score(cost, feasible)
    free_storage = storage_scores.score(pod, cluster) if pod.claims else None
    if free_storage is not None:
        score += pod.profile.weights.volume_binding * free_storage
    return score


def of_node_objects(pod: PodInfo, cluster: ClusterState, feasible: Mask) -> Scores:
    """Returns the part of the sum that depends only on node objects and on the set of feasible nodes."""
    cache, template, weights = cluster.cache, pod.template, pod.profile.weights
    images: Scores = cache.by_node(template, "images", lambda: weights.image_locality * image_locality(pod, cluster))
    disliked = cache.by_node(template, "disliked taints", lambda: _count_disliked_taints(pod, cluster))
    score = images + weights.taint_toleration * (
        _normalize(disliked, feasible, reverse=True) if disliked is not None else MAX_SCORE
    )
    if pod.preferred_node_terms:
        preferred = cache.by_node(template, "node affinity", lambda: _weigh_preferred_nodes(pod, cluster))
        score += weights.node_affinity * _normalize(preferred, feasible)
    return score


def resources(pod: PodInfo, cluster: ClusterState, rows: Rows) -> Scores:
    """Returns the weighted sum of NodeResourcesFit and NodeResourcesBalancedAllocation."""
    weights = pod.profile.weights
    fit = fit_score(pod, cluster, rows)
    return weights.resources_fit * fit + weights.balanced_allocation * balanced_allocation(pod, cluster, rows)


def fit_score(pod: PodInfo, cluster: ClusterState, rows: Rows) -> Scores:
    """Scores nodes by the used or free shares of their resources, depending on the profile's strategy."""
    strategy = pod.profile.strategy
    names = _scored_resources(pod, cluster, [name for name, _ in strategy.resources])
    columns = [cluster.resources[name] for name in names]
    capacity, wanted = cluster.allocatable[rows][:, columns], cluster.requested[rows][:, columns]
    wanted += [pod.requests.get(name, 0) for name in names]
    for place, name in enumerate(names):
        if name == "cpu":
            wanted[:, place] = cluster.nonzero[rows, 0] + pod.nonzero_cpu_m
        elif name == "memory":
            wanted[:, place] = cluster.nonzero[rows, 1] + pod.nonzero_memory
    shares = _FIT_STRATEGIES[strategy.kind](wanted, capacity)
    weights = np.array([weight for name, weight in strategy.resources if name in names], dtype=np.int64)
    if strategy.kind != "RequestedToCapacityRatio":
        counted = (weights * (capacity > 0)).sum(axis=1)
        mean: Scores = ((shares * weights).sum(axis=1) // np.maximum(counted, 1)).astype(np.float64)
        return mean
    shares = np.array(strategy.scores, dtype=np.int64)[shares] * (capacity > 0)
    counted = (weights * (shares > 0)).sum(axis=1)
    rounded: Scores = np.floor((shares * weights).sum(axis=1) / np.maximum(counted, 1) + 0.5)
    return rounded


def _used_percent(wanted: Ints, capacity: Ints) -> Ints:
    return np.minimum(wanted, capacity) * MAX_SCORE // np.maximum(capacity, 1)


def _free_percent(wanted: Ints, capacity: Ints) -> Ints:
    return np.maximum(capacity - wanted, 0) * MAX_SCORE // np.maximum(capacity, 1)


_FIT_STRATEGIES: Mapping[str, Callable[[Ints, Ints], Ints]] = {
    "LeastAllocated": _free_percent,
    "MostAllocated": _used_percent,
    "RequestedToCapacityRatio": _used_percent,
}


def balanced_allocation(pod: PodInfo, cluster: ClusterState, rows: Rows) -> Scores:
    """Scores nodes by how much the pod makes the used shares of their resources more similar: from 50 to 100, and 75 if
    nothing changes. A pod without requests changes nothing, and gets 0 everywhere.
    """
    names = _scored_resources(pod, cluster, pod.profile.balanced_resources)
    requests = [pod.requests.get(name, 0) for name in names]
    columns = [cluster.resources[name] for name in names]
    capacity = cluster.allocatable[rows][:, columns]
    if not any(requests):
        return np.zeros(len(capacity), dtype=np.float64)
    used = cluster.requested[rows][:, columns]
    half = MAX_SCORE // 2
    score: Scores = half + (half + _balance(used + requests, capacity) - _balance(used, capacity)) // 2
    return score


def _balance(used: Ints, capacity: Ints) -> Scores:
    """Returns 100 if all used shares are equal, and less the larger their standard deviation is."""
    is_offered = capacity > 0
    share = np.minimum(used / np.maximum(capacity, 1), 1.0) * is_offered
    if share.shape[1] == 2:
        deviation = np.abs(share[:, 0] - share[:, 1]) / 2 * is_offered.all(axis=1)
    else:
        count = np.maximum(is_offered.sum(axis=1), 1)
        mean = share.sum(axis=1) / count
        deviation = np.sqrt((((share - mean[:, None]) ** 2) * is_offered).sum(axis=1) / count)
    balance: Scores = np.floor((1 - deviation) * MAX_SCORE)
    return balance


def _scored_resources(pod: PodInfo, cluster: ClusterState, names: Sequence[str]) -> list[str]:
    """Returns the resources that count for this pod: an extended resource only if the pod requests it."""
    return [name for name in names if name in cluster.resources and (pod.requests.get(name) or not is_extended(name))]


def _count_disliked_taints(pod: PodInfo, cluster: ClusterState) -> Scores | None:
    """Returns the number of PreferNoSchedule taints per row that the pod does not tolerate, or None if there are no
    such taints.
    """
    columns = [column for _, column in untolerated(pod, cluster, ("PreferNoSchedule",))]
    counts: Scores = cluster.taints[: cluster.rows, columns].sum(axis=1).astype(np.float64)
    return counts if counts.any() else None


def _weigh_preferred_nodes(pod: PodInfo, cluster: ClusterState) -> Scores:
    raw = np.zeros(cluster.rows, dtype=np.float64)
    for preferred in pod.preferred_node_terms:
        raw += int(preferred.get("weight") or 0) * node_term(cluster, preferred.get("preference") or {})
    return raw


def image_locality(pod: PodInfo, cluster: ClusterState) -> Scores:
    """Returns a score for the size of the pod's images that a node already has.

    The size of each image is multiplied by the share of nodes that have it. Otherwise, a single node with all images
    would get all pods.
    """
    size = np.zeros(cluster.rows, dtype=np.float64)
    nodes = max(len(cluster.row_of), 1)
    for image in pod.images:
        holders = cluster.images.get(_with_tag(image), {})
        size[list(holders)] += np.array(list(holders.values()), dtype=np.float64) * len(holders) // nodes
    most = _IMAGE_MAX_BYTES * max(len(pod.images), 1)
    scaled: Scores = np.floor(
        MAX_SCORE * (np.clip(size, _IMAGE_MIN_BYTES, most) - _IMAGE_MIN_BYTES) / (most - _IMAGE_MIN_BYTES)
    )
    return scaled


def _with_tag(image: str) -> str:
    return image if ":" in image.rsplit("/", 1)[-1] or "@" in image else f"{image}:latest"


def _normalize(raw: Scores, feasible: Mask, *, reverse: bool = False) -> Scores:
    """Scales the values so that the highest feasible value becomes 100, or 0 with `reverse`."""
    highest = raw[feasible].max(initial=0)
    if highest == 0:
        return np.full(len(raw), MAX_SCORE if reverse else 0, dtype=np.float64)
    scaled = np.floor(MAX_SCORE * raw / highest)
    return MAX_SCORE - scaled if reverse else scaled


def _stretch(raw: Scores, feasible: Mask) -> Scores:
    """Scales the values so that the feasible ones range from 0 to 100."""
    chosen = raw[feasible]
    low, high = chosen.min(initial=np.inf), chosen.max(initial=-np.inf)
    if not high > low:
        return np.zeros(len(raw), dtype=np.float64)
    return np.floor(MAX_SCORE * (raw - low) / (high - low))


def _spread_score(cost: Scores, feasible: Mask) -> Scores:
    """Converts costs to scores with upstream's formula 100 * (max + min - cost) / max.

    Rows without a topology key get 0.
    """
    lacks_key = np.isnan(cost)
    known = cost[feasible & ~lacks_key]
    if not len(known):
        return np.zeros(len(cost), dtype=np.float64)
    low, high = known.min(), known.max()
    score: Scores = np.floor(MAX_SCORE * (high + low - cost) / high) if high else np.full(len(cost), float(MAX_SCORE))
    score[lacks_key] = 0.0
    return score
