"""Chooses the workers that restart, or are drained, at the same time.

The first batch has one worker, so that a bad change harms only that one. A later batch has at most `GROWTH` workers for
each that is done. A node joins a batch only if each workload and each disruption budget can spare the pods of both:

    web: a, b        db: a, c, d (its budget allows 1)        candidates: a, b, c, d, e
    batch: a, e      b has web's other replica; c and d would break the budget

A node is always allowed alone: `Disruption` and the eviction API protect its pods. A restart of services ends no pod, but
a bad change can, so the last replica and the budgets count for it too.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.api.selectors.indexes import LabelIndex
from k8sfromscratch.api.selectors.labels import parse_object
from k8sfromscratch.provisioning.model.decisions.rollout import resolve_share
from k8sfromscratch.provisioning.model.decisions.workloads import Pod, Workload, Workloads, is_daemon_set

GROWTH = 3
UNAVAILABLE_SHARE = 0.25
"""Of the pods of a workload without a budget, in a drain. It is the default `maxUnavailable` of a Deployment."""


@dataclass(frozen=True, eq=False)
class Limit:
    """A workload or a budget. A batch may have `allowed` of its ready pods."""

    pods_by_node: Mapping[str, int]
    allowed: int


Limits = Mapping[str, Sequence[Limit]]
"""By the name of a node that has some of the pods."""


def limit_size(setting: int | str, workers: int, done: int) -> int:
    """Returns the largest size of the next batch."""
    return max(min(int(resolve_share(setting, workers)), GROWTH * done), 1)


def list_limits(found: Workloads, *, is_drained: bool) -> Limits:
    budgets = list(_match_budgets(found))
    budgeted = {pod.name for pods, _ in budgets for pod in pods}
    groups = [
        (workload.ready_pods, _count_spare(key, workload, budgeted, is_drained=is_drained))
        for key, workload in found.by_key.items()
    ]
    by_node = defaultdict(list)
    for pods, allowed in (*groups, *budgets):
        limit = Limit(Counter(pod.node for pod in pods), allowed)
        for node in limit.pods_by_node:
            by_node[node].append(limit)
    return dict(by_node)


def _match_budgets(found: Workloads) -> Iterator[tuple[list[Pod], int]]:
    """Yields the ready pods of each budget, and the number of evictions that it allows."""
    pods = {pod.name: pod for pod in found.pods if pod.is_ready} if found.budgets else {}
    index = LabelIndex[str]()
    for name, pod in pods.items():
        index.put(name, name.partition("/")[0], pod.labels)
    for budget in found.budgets:
        if (selector := parse_object(budget.selector)) is not None:
            yield [pods[name] for name in index.find(budget.namespace, selector)], budget.allowed


def _count_spare(key: str, workload: Workload, budgeted: set[str], *, is_drained: bool) -> int:
    ready = workload.ready_pods
    if not is_drained or is_daemon_set(key) or all(pod.name in budgeted for pod in ready):
        return len(ready) - 1
    if any(pod.claims for pod in ready):
        return 1  # the replicas may need a quorum
    return int(len(ready) * UNAVAILABLE_SHARE)


def choose_batch(
    candidates: Sequence[str], size: int, limits: Limits, make_room: Callable[[str], bool] = lambda node: True
) -> list[str]:
    """Returns the first candidate and up to `size` - 1 later ones.

    `make_room` returns whether the pods of a further node fit on the nodes outside of the batch, and then reserves that
    room. If those of the first candidate do not fit, it stays alone.
    """
    batch: list[str] = []
    taken: Counter[Limit] = Counter()
    for node in candidates:
        own = limits.get(node, ())
        if any(taken[limit] and taken[limit] + limit.pods_by_node[node] > limit.allowed for limit in own):
            continue
        if size > 1 and make_room(node):
            batch.append(node)
            taken.update({limit: limit.pods_by_node[node] for limit in own})
        elif not batch:
            return [node]
        if len(batch) == size:
            break
    return batch
