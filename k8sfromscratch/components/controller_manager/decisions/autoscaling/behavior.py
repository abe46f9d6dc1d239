"""Limits how fast an autoscaler changes the size of its target.

    proposal ─► stabilization ─► policies ─► minReplicas, maxReplicas ─► new size

**Stabilization** compares the proposal with those of the last minutes. Without `spec.behavior`, the largest one of the
last five minutes counts, so that a short pause of the load removes no pods:

    time         0 s    15 s   30 s   …   300 s   315 s
    proposal     5      2      2          2       2
    stabilized   5      5      5          5       2

**Policies** limit the change in a period. `{type: Pods, value: 4, periodSeconds: 60}` allows 4 pods more, or fewer, than
the target had 60 seconds ago. `selectPolicy` chooses between several policies.

Both need the history of the autoscaler, which is only in the memory of the controller manager. After a restart, the
present size counts as the first proposal, so a target does not shrink for the length of its window.
"""

import math
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings

DOUBLED_FROM = 4
"""Without `spec.behavior`, a target at most doubles in one step. Up to this size, it may grow faster."""

UNLIMITED = 2**31 - 1


@record
class Event:
    """A proposal of `count` replicas, or a change of the size by `count`."""

    at: datetime
    count: int


@record
class History:
    """What an autoscaler proposed and changed. Contains only events that a window or a policy can still need."""

    proposals: tuple[Event, ...] = ()
    changes: tuple[Event, ...] = ()


@record
class Bounds:
    minimum: int
    maximum: int


@record
class Decision:
    """`stabilization` and `limit` are the reason and the message of conditions. They are always present."""

    replicas: int
    stabilization: tuple[str, str]
    limit: tuple[str, str]
    is_limited: bool
    is_lasting: bool
    """Whether the same proposal would lead to the same size at any later time."""


READY = ("ReadyForNewScale", "recommended size matches current size")
UP_STABILIZED = (
    "ScaleUpStabilized",
    "recent recommendations were lower than current one, applying the lowest recent recommendation",
)
DOWN_STABILIZED = (
    "ScaleDownStabilized",
    "recent recommendations were higher than current one, applying the highest recent recommendation",
)
WITHIN_RANGE = ("DesiredWithinRange", "the desired count is within the acceptable range")
TOO_FEW = ("TooFewReplicas", "the desired replica count is less than the minimum replica count")
TOO_MANY = ("TooManyReplicas", "the desired replica count is more than the maximum replica count")
TOO_FAST_UP = ("ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate")
TOO_FAST_DOWN = ("ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate")


def decide(
    current: int,
    proposed: int,
    bounds: Bounds,
    behavior: Mapping[str, Any] | None,
    history: History,
    settings: Settings,
    now: datetime,
) -> Decision:
    """Returns the next size of the target. `history` does not contain the proposal."""
    if behavior is None:
        stabilized = max([proposed, *_recent(history.proposals, settings.downscale_stabilization_s, now)])
        fastest_up, fastest_down = max(2 * current, DOUBLED_FROM), 0
    else:
        up, down = behavior.get("scaleUp") or {}, behavior.get("scaleDown") or {}
        up_window_s, down_window_s = _windows_s(behavior, settings)
        lowest = min([proposed, *_recent(history.proposals, up_window_s, now)])
        highest = max([proposed, *_recent(history.proposals, down_window_s, now)])
        stabilized = min(max(current, lowest), highest)
        fastest_up = max(_limit(current, up, history, now, direction=1), current)
        fastest_down = min(_limit(current, down, history, now, direction=-1), current)
    replicas, limit = _clamp(current, stabilized, bounds, fastest_up, fastest_down)
    reason = READY
    if stabilized != proposed:
        reason = UP_STABILIZED if behavior is not None and proposed >= current else DOWN_STABILIZED
    is_delayed = limit in (TOO_FAST_UP, TOO_FAST_DOWN) and not _is_disabled(behavior, limit)
    is_lasting = stabilized == proposed and not is_delayed
    return Decision(replicas, reason, limit, is_limited=replicas != stabilized, is_lasting=is_lasting)


def _is_disabled(behavior: Mapping[str, Any] | None, limit: tuple[str, str]) -> bool:
    """Returns whether the rules never allow a change in the direction that `limit` prevents."""
    rules = (behavior or {}).get("scaleUp" if limit == TOO_FAST_UP else "scaleDown") or {}
    return rules.get("selectPolicy") == "Disabled"


def _clamp(
    current: int, wanted: int, bounds: Bounds, fastest_up: int, fastest_down: int
) -> tuple[int, tuple[str, str]]:
    if wanted > current and wanted > (highest := min(bounds.maximum, fastest_up)):
        return highest, TOO_FAST_UP if fastest_up < bounds.maximum else TOO_MANY
    if wanted < current and wanted < (lowest := max(bounds.minimum, fastest_down)):
        return lowest, TOO_FAST_DOWN if fastest_down > bounds.minimum else TOO_FEW
    if not bounds.minimum <= wanted <= bounds.maximum:
        return (bounds.minimum, TOO_FEW) if wanted < bounds.minimum else (bounds.maximum, TOO_MANY)
    return wanted, WITHIN_RANGE


def _limit(current: int, rules: Mapping[str, Any], history: History, now: datetime, *, direction: int) -> int:
    """Returns the size that the policies allow. `direction` is 1 for more replicas, and -1 for fewer."""
    selection = rules.get("selectPolicy", "Max")
    if selection == "Disabled":
        return current
    allowed = []
    for policy in rules.get("policies") or ():
        start = current - sum(_recent(history.changes, policy["periodSeconds"], now))
        if policy["type"] == "Pods":
            allowed.append(start + direction * policy["value"])
        else:
            share = start * (100 + direction * policy["value"]) / 100
            allowed.append(math.ceil(share) if direction > 0 else math.floor(share))
    if not allowed:
        return UNLIMITED if direction > 0 else 0
    is_highest = (selection == "Max") == (direction > 0)
    return max(allowed) if is_highest else min(allowed)


def begin(history: History | None, current: int, now: datetime) -> History:
    """Returns the history of an autoscaler. A new one begins with the present size as its first proposal."""
    return History((Event(now, current),)) if history is None else history


def remember(
    history: History,
    now: datetime,
    behavior: Mapping[str, Any] | None,
    settings: Settings,
    *,
    proposed: int | None = None,
    change: int = 0,
) -> History:
    """Adds a proposal and a change of the size. Removes events that nothing needs anymore."""
    if proposed is not None:
        kept_s = max(_windows_s(behavior, settings))
        history = replace(history, proposals=(*_keep(history.proposals, kept_s, now), Event(now, proposed)))
    if change and behavior is not None:
        policies = [policy for rules in behavior.values() for policy in (rules or {}).get("policies") or ()]
        longest_s = max((policy["periodSeconds"] for policy in policies), default=0)
        history = replace(history, changes=(*_keep(history.changes, longest_s, now), Event(now, change)))
    return history


def _windows_s(behavior: Mapping[str, Any] | None, settings: Settings) -> tuple[float, float]:
    """Returns the stabilization windows for more and for fewer replicas."""
    up, down = ((behavior or {}).get(name) or {} for name in ("scaleUp", "scaleDown"))
    down_s = down.get("stabilizationWindowSeconds")
    return up.get("stabilizationWindowSeconds") or 0.0, settings.downscale_stabilization_s if down_s is None else down_s


def _keep(events: tuple[Event, ...], window_s: float, now: datetime) -> tuple[Event, ...]:
    return tuple(event for event in events if event.at > now - timedelta(seconds=window_s))


def _recent(events: tuple[Event, ...], window_s: float, now: datetime) -> list[int]:
    return [event.count for event in _keep(events, window_s, now)]
