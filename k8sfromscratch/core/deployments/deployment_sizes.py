"""Computes the number of replicas for each ReplicaSet of a Deployment.

A rolling update keeps two limits at every step: at most `replicas + maxSurge` pods exist, and at least `replicas -
maxUnavailable` pods stay available. So a step scales the new set up within the surge, or scales old sets down by the
pods that are available beyond the minimum. Unavailable pods are removed first.

If `replicas` changes during a rollout, all sets change in proportion to their sizes. So a faulty new version does not
get all additional pods.
"""

from collections.abc import Mapping, Sequence

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.objects import annotated_number

DESIRED_REPLICAS = "deployment.kubernetes.io/desired-replicas"
MAX_REPLICAS = "deployment.kubernetes.io/max-replicas"

Sizes = dict[str, int]
"""Maps the uid of a ReplicaSet to its new `spec.replicas`. Sets without an entry keep their size."""


@record
class Bounds:
    replicas: int
    max_surge: int
    max_unavailable: int

    @property
    def max_total(self) -> int:
        return self.replicas + self.max_surge

    @property
    def min_available(self) -> int:
        return self.replicas - self.max_unavailable


def read_bounds(deployment: Object) -> Bounds:
    """Returns the Deployment's limits, with percentages converted to numbers of pods.

    maxSurge is rounded up, maxUnavailable is rounded down. If both are 0, maxUnavailable becomes 1, because the rollout
    could not progress otherwise.
    """
    spec = spec_of(deployment)
    replicas = spec.get("replicas", 1)
    if is_recreate(deployment):
        return Bounds(replicas, 0, 0)
    rolling = (spec.get("strategy") or {}).get("rollingUpdate") or {}
    surge = objects.resolve_percentage(rolling.get("maxSurge", "25%"), replicas, round_up=True)
    unavailable = objects.resolve_percentage(rolling.get("maxUnavailable", "25%"), replicas, round_up=False)
    if surge == 0 and unavailable == 0:
        unavailable = 1
    return Bounds(replicas, surge, min(unavailable, replicas))


def is_recreate(deployment: Object) -> bool:
    return (spec_of(deployment).get("strategy") or {}).get("type") == "Recreate"


def size(replica_set: Object) -> int:
    return spec_of(replica_set).get("replicas", 1)


def available_replicas(replica_set: Object) -> int:
    """Returns the number of available pods, but at most `spec.replicas`: the controller will delete the pods
    beyond it.
    """
    return min(status_of(replica_set).get("availableReplicas", 0), size(replica_set))


def total_size(replica_sets: Sequence[Object]) -> int:
    return sum(size(replica_set) for replica_set in replica_sets)


def is_observed(replica_set: Object) -> bool:
    """Returns whether the status belongs to the current spec."""
    return status_of(replica_set).get("observedGeneration", 0) >= replica_set["metadata"].get("generation", 0)


def surge_room(limit: Bounds, replica_sets: Sequence[Object]) -> int:
    """Returns how many pods a rolling update may add now.

    A set that was scaled down keeps its pods until the ReplicaSet controller deletes them, so the higher one of
    `spec.replicas` and `status.replicas` counts. Returns 0 until each set's status belongs to its current spec.
    """
    if not all(is_observed(replica_set) for replica_set in replica_sets):
        return 0
    existing = sum(max(size(replica_set), status_of(replica_set).get("replicas", 0)) for replica_set in replica_sets)
    return max(limit.max_total - existing, 0)


def active_sets(replica_sets: Sequence[Object]) -> list[Object]:
    return [replica_set for replica_set in replica_sets if size(replica_set) > 0]


def new_set_size(limit: Bounds, current: int, room: int, *, recreate: bool = False) -> int:
    """Returns the next size of the new set. It grows by at most `room`, and shrinks in one step."""
    if recreate or current >= limit.replicas:
        return limit.replicas
    return current + min(room, limit.replicas - current)


def old_set_sizes(limit: Bounds, new: Object, olds: Sequence[Object]) -> Sizes:
    """Returns the next sizes of the old sets.

    First removes pods that are not available, while the total of `spec.replicas` stays above the minimum. Then removes
    available pods while enough available pods remain.
    """
    unavailable_new = size(new) - available_replicas(new)
    removable = size(new) + total_size(olds) - limit.min_available - unavailable_new
    if removable <= 0:
        return {}
    sizes = {objects.uid(old): size(old) for old in olds}
    for old in objects.sort_by_age(active_sets(olds)):
        unhealthy = min(removable, size(old) - available_replicas(old))
        if unhealthy > 0:
            sizes[objects.uid(old)] -= unhealthy
            removable -= unhealthy
    surplus_available = available_replicas(new) + sum(available_replicas(old) for old in olds) - limit.min_available
    for old in objects.sort_by_age(olds):
        step = min(surplus_available, sizes[objects.uid(old)])
        if step > 0:
            sizes[objects.uid(old)] -= step
            surplus_available -= step
    return {objects.uid(old): sizes[objects.uid(old)] for old in olds if sizes[objects.uid(old)] != size(old)}


def is_scaling_event(deployment: Object, replica_sets: Sequence[Object]) -> bool:
    """Returns whether `spec.replicas` has changed since the active sets got their sizes."""
    wanted = spec_of(deployment).get("replicas", 1)
    seen = (annotated_number(replica_set, DESIRED_REPLICAS) for replica_set in active_sets(replica_sets))
    return any(value is not None and value != wanted for value in seen)


def scaled_sizes(deployment: Object, limit: Bounds, new: Object | None, olds: Sequence[Object]) -> Sizes:
    """Returns the sizes after a change of `spec.replicas`, or during a pause. Does not advance the rollout."""
    sole = _active_or_latest(new, olds)
    if sole is not None:
        is_settled = size(sole) == limit.replicas and not is_scaling_event(deployment, [sole])
        return {} if is_settled else {objects.uid(sole): limit.replicas}
    if new is not None and _is_saturated(new, limit):
        return {objects.uid(old): 0 for old in active_sets(olds)}
    active = active_sets([*olds, new] if new is not None else olds)
    if is_recreate(deployment):
        return {objects.uid(replica_set): size(replica_set) for replica_set in active}
    return _proportional_sizes(deployment, limit, active)


def _active_or_latest(new: Object | None, olds: Sequence[Object]) -> Object | None:
    """Returns the only set with pods, or the latest set if none has pods. Returns None if several sets have pods."""
    replica_sets = [*olds, new] if new is not None else list(olds)
    active = active_sets(replica_sets)
    if len(active) > 1:
        return None
    if active:
        return active[0]
    return new if new is not None else (objects.sort_by_age(olds)[-1] if olds else None)


def _is_saturated(new: Object, limit: Bounds) -> bool:
    return (
        size(new) == limit.replicas == available_replicas(new)
        and annotated_number(new, DESIRED_REPLICAS) == limit.replicas
    )


def _proportional_sizes(deployment: Object, limit: Bounds, sets: Sequence[Object]) -> Sizes:
    """Scales each set by its rounded share, largest set first. The largest set also gets the rounding difference."""
    allowed = limit.max_total if limit.replicas > 0 else 0
    to_add = allowed - total_size(sets)
    newest_first = list(reversed(objects.sort_by_age(sets)))
    ordered = sorted(newest_first if to_add > 0 else reversed(newest_first), key=size, reverse=True)
    sizes: Sizes = {}
    added = 0
    for replica_set in ordered:
        share = _share(deployment, limit, replica_set)
        left = to_add - added
        step = 0 if left == 0 else (min(share, left) if to_add > 0 else max(share, left))
        sizes[objects.uid(replica_set)] = size(replica_set) + step
        added += step
    if ordered and to_add:
        first = objects.uid(ordered[0])
        sizes[first] = max(sizes[first] + to_add - added, 0)
    return sizes


def _share(deployment: Object, limit: Bounds, replica_set: Object) -> int:
    """Returns the change of this set's size that keeps its fraction of the Deployment's maximum total."""
    if limit.replicas == 0:
        return -size(replica_set)
    before = annotated_number(replica_set, MAX_REPLICAS) or status_of(deployment).get("replicas", 0) or limit.max_total
    return (2 * size(replica_set) * limit.max_total + before) // (2 * before) - size(replica_set)


def size_annotations(limit: Bounds) -> Mapping[str, str]:
    """Returns the annotations that store the Deployment's size when the set was scaled."""
    return {DESIRED_REPLICAS: str(limit.replicas), MAX_REPLICAS: str(limit.max_total)}
