"""PodDisruptionBudgets in preemption: which pods the scheduler should evict last.

A budget limits voluntary evictions, for example `kubectl drain`. Preemption violates it only if there is no other way.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.selectors import labels
from k8sfromscratch.core.scheduling.pod import PodInfo


@dataclass(frozen=True, slots=True)
class Budget:
    """`allowed` pods can be evicted now. The apiserver has already counted the eviction of those in `disrupted`."""

    selector: labels.Selector
    allowed: int
    disrupted: frozenset[str]


def read_budget(obj: Object) -> Budget | None:
    """Returns None for an empty selector. It matches no pod here, unlike in the Eviction API."""
    selector = labels.parse_object(spec_of(obj).get("selector"))
    if selector is None or not selector.requirements:
        return None
    status = status_of(obj)
    return Budget(selector, int(status.get("disruptionsAllowed") or 0), frozenset(status.get("disruptedPods") or ()))


def find_protected(pods: Iterable[PodInfo], budgets: Mapping[str, Mapping[str, Budget]]) -> frozenset[str]:
    """Returns the keys of the pods whose eviction violates a budget, if those before them are evicted too.

    `budgets` contains them by namespace and name.
    """
    used: dict[tuple[str, str], int] = {}
    protected = set()
    for pod in pods:
        for name, budget in budgets.get(pod.namespace, {}).items():
            if pod.name in budget.disrupted or not budget.selector.matches(pod.labels):
                continue
            used[pod.namespace, name] = used.get((pod.namespace, name), 0) + 1
            if used[pod.namespace, name] > budget.allowed:
                protected.add(pod.key)
    return frozenset(protected)
