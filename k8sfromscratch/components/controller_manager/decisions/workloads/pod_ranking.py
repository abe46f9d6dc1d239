"""Selects the pods that a scale-down deletes first.

The first criterion in which two pods differ decides. A pod is deleted before the other if it

- has no node
- is Pending
- is not ready
- has a lower deletion cost
- shares its node with more pods of the workload
- has been ready for a shorter time
- has more restarts
- is younger

Ages are compared by their power of two, so that a scale-down does not always select the pods of the last rollout. The
uid, which is random, decides between equal pods. Source: upstream's ActivePodsWithRanks (KEP-2185, KEP-2255).

Jobs ignore the cost and the other pods of the node, and compare exact ages.
"""

import math
from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.annotations import POD_DELETION_COST
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, annotations_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import sidecars
from k8sfromscratch.api.times import parse_time, seconds_until
from k8sfromscratch.core import objects

_PHASE_ORDER = {"Pending": 0, "Unknown": 1, "Running": 2}


def select_pods_to_delete(pods: Sequence[Object], related: Sequence[Object], count: int, now: datetime) -> list[Object]:
    """Returns the `count` pods to delete. `related` are the active pods of the workload; they are counted per node."""
    if count >= len(pods):
        return list(pods)
    siblings = Counter(spec_of(pod).get("nodeName", "") for pod in related)
    return sorted(pods, key=lambda pod: _rank(pod, siblings, now))[:count]


def sort_by_progress(pods: Sequence[Object]) -> list[Object]:
    """Sorts the pods of a Job. The first one loses the least work if it is deleted."""

    def rank(pod: Object) -> tuple[Any, ...]:
        times = (_ready_since(pod), objects.created_at(pod))
        ready_age, age = (-parse_time(time).timestamp() if time else -math.inf for time in times)
        return *_rank_state(pod), ready_age, *_rank_restarts(pod), age, objects.name(pod)

    return sorted(pods, key=rank)


def deletion_cost(pod: Object) -> int:
    """Returns the value of the annotation, or 0 if it is missing or not an integer."""
    text = annotations_of(pod).get(POD_DELETION_COST, "0")
    digits = text.removeprefix("-")
    return int(text) if digits.isascii() and digits.isdigit() else 0


def _rank(pod: Object, siblings: Counter[str], now: datetime) -> tuple[Any, ...]:
    return (
        *_rank_state(pod),
        deletion_cost(pod),
        -siblings[spec_of(pod).get("nodeName", "")],
        _age_magnitude(_ready_since(pod), now),
        *_rank_restarts(pod),
        _age_magnitude(objects.created_at(pod), now),
        objects.uid(pod),
    )


def _rank_state(pod: Object) -> tuple[bool, int, bool]:
    phase = _PHASE_ORDER.get(status_of(pod).get("phase", "Pending"), 2)
    return bool(spec_of(pod).get("nodeName")), phase, objects.is_pod_ready(pod)


def _rank_restarts(pod: Object) -> list[int]:
    """Returns the negated highest restart count of the containers, then that of the sidecars."""
    status, names = status_of(pod), {sidecar["name"] for sidecar in sidecars(pod)}
    of_sidecars = [each for each in status.get("initContainerStatuses") or () if each.get("name") in names]
    groups = (status.get("containerStatuses") or (), of_sidecars)
    return [-max((each.get("restartCount", 0) for each in group), default=0) for group in groups]


def _ready_since(pod: Object) -> str | None:
    ready = condition_of(pod, "Ready")
    return ready.get("lastTransitionTime") if ready is not None and ready["status"] == "True" else None


def _age_magnitude(since: str | None, now: datetime) -> int:
    """Returns the age in nanoseconds as a power of two, or -1 if it is less than a second or unknown."""
    age_s = -seconds_until(parse_time(since), now) if since else 0.0
    return math.floor(math.log2(age_s * 1e9)) if age_s >= 1 else -1
