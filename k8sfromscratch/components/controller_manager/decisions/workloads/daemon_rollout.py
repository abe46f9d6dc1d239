"""Computes the next step of a DaemonSet's rolling update.

    without maxSurge    deletes old pods while at most maxUnavailable nodes lack an available pod
    with maxSurge       adds a new pod next to the old one on at most maxSurge nodes

An old pod that is not available is replaced at once, because this costs no availability. `daemonset` creates the pods
of empty nodes, and deletes an old pod when the new one next to it is available.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects


@record
class Placement:
    """The DaemonSet's pods on one node."""

    node: str
    exists: bool
    is_wanted: bool
    """True if a new pod may start on the node."""
    may_stay: bool
    pods: list[Object]
    """Bound pods first, then the oldest. Includes terminating pods until they have ended."""
    old: list[Object]
    """Pods of another template that are not being deleted, in the same order."""
    new: list[Object]


def allows_surge(daemon_set: Object) -> bool:
    return objects.resolve_percentage(_read_rolling(daemon_set).get("maxSurge", 0), 1, round_up=True) > 0


def plan_rollout(
    daemon_set: Object, placements: Sequence[Placement], is_available: Callable[[Object], bool]
) -> tuple[list[str], list[Object]]:
    """Returns the names of nodes that get an additional pod, and pods to delete."""
    if (spec_of(daemon_set).get("updateStrategy") or {}).get("type") == "OnDelete":
        return [], []
    rolling, wanted = _read_rolling(daemon_set), sum(placement.is_wanted for placement in placements)
    relevant = [placement for placement in placements if placement.is_wanted or placement.pods]
    outdated = [placement for placement in relevant if len(placement.old) == 1 and not placement.new]
    broken = [placement for placement in outdated if not is_available(placement.old[0])]
    healthy = [placement for placement in outdated if is_available(placement.old[0])]
    remaining = [[*placement.old, *placement.new] for placement in relevant]
    surge = objects.resolve_percentage(rolling.get("maxSurge", 0), wanted, round_up=True)
    if not surge:
        limit = objects.resolve_percentage(rolling.get("maxUnavailable", 1), wanted, round_up=True) or min(wanted, 1)
        unavailable = sum(len(pods) != 1 or not is_available(pods[0]) for pods in remaining)
        return [], [placement.old[0] for placement in broken + healthy[: max(limit - unavailable, 0)]]
    room = max(surge - sum(len(pods) > 1 for pods in remaining), 0)
    growing = [*(each for each in broken if each.is_wanted), *[each for each in healthy if each.is_wanted][:room]]
    # A node that accepts no new pod loses its old one, but only while more pods are available than wanted.
    spare = max(sum(is_available(pods[0]) for pods in remaining if pods) - wanted, 0)
    leaving = [
        *(each for each in broken if not each.is_wanted),
        *[each for each in healthy if not each.is_wanted][:spare],
    ]
    return [placement.node for placement in growing], [placement.old[0] for placement in leaving]


def _read_rolling(daemon_set: Object) -> Mapping[str, Any]:
    strategy = spec_of(daemon_set).get("updateStrategy") or {}
    return {} if strategy.get("type") == "OnDelete" else strategy.get("rollingUpdate") or {}
