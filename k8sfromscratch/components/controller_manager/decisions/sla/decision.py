"""Decides what to do for a service that does not keep its agreement.

The first matching line decides:

    the pods have no common Deployment, or it is paused      nothing
    the newest release fails, an earlier one did not         roll back
    the newest release is stalled, and requests fail         roll back
    the last action is recent                                nothing
    requests are too slow, and the pods are busy             more pods, within the limits
    requests are fast with the pods that this module added   one pod less

A release fails if at least FAILURES_MIN of its requests failed in its first PROBATION_S, and more than the agreement
allows. The earlier release must have answered REQUESTS_MIN requests in the window, with at most a tenth of the failures.
If the cause is outside the release, such as a lost database, the earlier release fails too, and a rollback would not
help.
"""

import math
from collections.abc import Sequence
from datetime import datetime, timedelta
from decimal import Decimal

from k8sfromscratch.api.times import format_duration
from k8sfromscratch.common.records import record
from k8sfromscratch.core.sla.measurements import Count, sum_counts
from k8sfromscratch.core.sla.terms import Terms

FAILURES_MIN = 3
REQUESTS_MIN = 10
PROBATION_S = 600.0
BETTER_BY = 10
BUSY_PERCENT = 80
"""Pods that use less of their requested CPU wait for something else, so more pods would not be faster."""
FAST_SHARE = 0.5
"""Average latency, as a share of the agreed one, at which the service needs fewer pods."""
GROWTH_MAX = 2


@record
class Release:
    """A template of the Deployment: its label pod-template-hash and its revision."""

    template: str
    revision: int


@record
class Workload:
    """The service's Deployment."""

    name: str
    replicas: int
    release: Release
    release_since: datetime
    earlier: Sequence[Release] = ()
    """Earlier releases that still have a ReplicaSet, the latest first."""
    is_stalled: bool = False
    """The Deployment reports ProgressDeadlineExceeded."""
    is_paused: bool = False
    autoscaler: str = ""
    """Name of the HorizontalPodAutoscaler that sets the number of pods."""


@record
class Situation:
    """All facts for a decision."""

    terms: Terms
    now: datetime
    window: Sequence[Count]
    recent: Sequence[Count]
    workload: Workload
    last_action_at: datetime | None = None
    is_last_rollback: bool = False
    cpu_percent: int | None = None
    """Used share of the CPU that the pods request, or None if it is unknown."""
    pod_cost_per_h: Decimal | None = None
    """None if the pods request neither CPU nor memory."""
    replicas_before: int | None = None
    """Number of pods before this module added some, or None if it added none."""


@record
class Nothing:
    """No action. `reason` is a sentence, or empty if the service needs none."""

    reason: str = ""


@record
class RollBack:
    """Return to the template of an earlier release. `reason` continues a sentence after `because`."""

    to: Release
    reason: str


@record
class Scale:
    replicas: int
    reason: str


Decision = Nothing | RollBack | Scale


def decide(situation: Situation) -> Decision:
    if situation.workload.is_paused:
        return Nothing(f"Deployment {situation.workload.name} is paused, so the controller does not change it.")
    failing = _check_release(situation)
    if failing is not None:
        return failing
    terms, workload = situation.terms, situation.workload
    measured = sum_counts(situation.recent, since=_latest_change(situation))
    if terms.latency_s is None or measured.requests < REQUESTS_MIN:
        return Nothing()
    is_slow = measured.latency_s > terms.latency_s
    is_shrinkable = (
        situation.replicas_before is not None
        and workload.replicas > situation.replicas_before
        and measured.failed_share <= terms.failures_allowed
    )
    if not is_slow and not (is_shrinkable and measured.latency_s <= terms.latency_s * FAST_SHARE):
        return Nothing()
    took = f"requests take {format_latency(measured.latency_s)} on average"
    if workload.autoscaler:
        return Nothing(
            f"{_capitalize(took)}, but HorizontalPodAutoscaler {workload.autoscaler} sets the number of pods."
            if is_slow
            else ""
        )
    if _is_cooling(situation):
        return Nothing(
            f"{_capitalize(took)}; the controller waits for the effect of its last action." if is_slow else ""
        )
    if not is_slow:
        return Scale(workload.replicas - 1, f"{took} and the agreement allows {format_latency(terms.latency_s)}")
    return _grow(situation, measured.latency_s / terms.latency_s, took)


def _check_release(situation: Situation) -> RollBack | Nothing | None:
    """Returns a rollback if the newest release is the cause of failures, or None if there is no such reason."""
    terms, workload, now = situation.terms, situation.workload, situation.now
    is_on_probation = now - workload.release_since <= timedelta(seconds=PROBATION_S)
    since = workload.release_since
    new = sum_counts(situation.recent, template=workload.release.template, since=since)
    everything = sum_counts(situation.recent, since=since)
    if is_on_probation and new.failures >= FAILURES_MIN and new.failed_share > terms.failures_allowed:
        share, count = new.failed_share, f"{new.failures} of {new.requests} requests to the new release failed"
    elif (
        workload.is_stalled and everything.failures >= FAILURES_MIN and everything.failed_share > terms.failures_allowed
    ):
        share, count = everything.failed_share, "requests fail and the pods of the new release do not become ready"
    else:
        return None
    limit = max(terms.failures_allowed, share / BETTER_BY)
    for release in workload.earlier:
        old = sum_counts(situation.window, template=release.template)
        if old.requests >= REQUESTS_MIN and old.failed_share <= limit:
            if situation.is_last_rollback and _is_cooling(situation):
                return Nothing(
                    f"{_capitalize(count)}; the controller waits, because it has just rolled back a release."
                )
            return RollBack(release, f"{count}, and {old.failures} of {old.requests} to the earlier one")
    return Nothing(f"{_capitalize(count)}, but no earlier release is known to work better.")


def _grow(situation: Situation, factor: float, took: str) -> Decision:
    """Returns the size at which the latency would be met if it were proportional to the load of a pod."""
    terms, workload = situation.terms, situation.workload
    if situation.cpu_percent is not None and situation.cpu_percent < BUSY_PERCENT:
        return Nothing(
            f"{_capitalize(took)}, but more pods would not help: these use only {situation.cpu_percent}% of the CPU that"
            " they request."
        )
    wanted = min(math.ceil(workload.replicas * min(factor, GROWTH_MAX)), terms.replicas_max)
    limit = f"maxReplicas allows only {terms.replicas_max} pods"
    if terms.cost_per_h is not None:
        if not situation.pod_cost_per_h:
            return Nothing(
                f"{_capitalize(took)}, but the cost of another pod is unknown: the pods request no resources."
            )
        affordable = int(terms.cost_per_h / situation.pod_cost_per_h)
        if affordable < wanted:
            wanted, limit = affordable, f"the agreed cost allows only {affordable} pods"
    if wanted <= workload.replicas:
        return Nothing(f"{_capitalize(took)}, but {limit}.")
    assert terms.latency_s is not None  # the caller has compared it
    return Scale(wanted, f"{took} and the agreement allows {format_latency(terms.latency_s)}")


def _latest_change(situation: Situation) -> datetime:
    """Returns the time from which on results describe the present pods."""
    since = situation.workload.release_since
    return since if situation.last_action_at is None else max(since, find_boundary(situation.last_action_at))


def find_boundary(action_at: datetime) -> datetime:
    """Returns the earliest start of an interval after an action. Times in the status have whole seconds."""
    return action_at + timedelta(seconds=1)


def _is_cooling(situation: Situation) -> bool:
    cool_down = timedelta(seconds=situation.terms.cool_down_s)
    return situation.last_action_at is not None and situation.now < situation.last_action_at + cool_down


def format_latency(latency_s: float) -> str:
    """Returns `250ms`, `1.5s`, or `0.4ms`."""
    return format_duration(latency_s) if latency_s >= 0.001 else f"{latency_s * 1000:.1f}ms"


def _capitalize(text: str) -> str:
    return text[:1].upper() + text[1:]
