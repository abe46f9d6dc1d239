"""Combines the new results of a service with those in the status of its ServiceSLA, as the facts for a decision."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.sla.decision import (
    Release,
    Situation,
    Workload,
    find_boundary,
)
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions as revisions
from k8sfromscratch.core.sla import measurements
from k8sfromscratch.core.sla.measurements import Count, Result
from k8sfromscratch.core.sla.service import Action, Service, parse_action, price_pod, read_action, read_template_hash
from k8sfromscratch.core.sla.terms import Prices, Terms


@record
class Assessment:
    """A service with all its results. `situation` is None if the controller only measures the service."""

    terms: Terms
    service: Service
    now: datetime
    window: list[Count]
    recent: list[Count]
    release: dict[str, Any] | None
    cost_per_h: Decimal
    last_action: Action | None
    situation: Situation | None
    problem: str = ""
    """A sentence if the controller cannot send probes."""


def assess(
    sla: Object,
    terms: Terms,
    service: Service,
    results: Iterable[Result],
    prices: Prices,
    now: datetime,
    problem: str = "",
) -> Assessment:
    """Adds the results to those in the status. `problem` states why the controller could not send probes.

    Results of another probe are dropped. Otherwise, a wrong path would look like a fault of the present release.
    """
    now, results = now.replace(microsecond=0), list(results)
    status = status_of(sla)
    earlier = status if status.get("probe") == terms.probe.describe() else {}
    release = _find_release(status.get("release"), service, now)
    action = _find_last_action(status, service)
    boundary = parse_time(release["since"]) if release else now - timedelta(days=1)
    if action is not None:
        boundary = max(boundary, find_boundary(action.time))
    window = measurements.add_results(
        measurements.read_counts(earlier.get("window")),
        results,
        now,
        boundary,
        terms.window_s,
        measurements.WINDOW_INTERVALS,
    )
    recent = measurements.add_results(
        measurements.read_counts(earlier.get("recent")),
        results,
        now,
        boundary,
        measurements.RECENT_S,
        measurements.RECENT_INTERVALS,
    )
    costs = [price_pod(pod, prices) for pod in service.pods]
    situation = None
    if service.deployment is not None and service.newest is not None and release is not None:
        replicas = spec_of(service.deployment).get("replicas", 1)
        has_own_size = action is not None and action.replicas == replicas
        situation = Situation(
            terms,
            now,
            window,
            recent,
            _read_workload(service, release, replicas),
            action.time if action is not None else None,
            action is not None and action.type.startswith("Roll"),
            pod_cost_per_h=max(costs, default=None) or None,
            replicas_before=action.replicas_before if action is not None and has_own_size else None,
        )
    return Assessment(terms, service, now, window, recent, release, sum(costs, Decimal()), action, situation, problem)


def _find_release(known: dict[str, Any] | None, service: Service, now: datetime) -> dict[str, Any] | None:
    """Returns the present template and when the controller first saw it. A return to an old one is a new release."""
    if service.newest is None:
        return known
    template = read_template_hash(service.newest)
    return known if known and known["template"] == template else {"template": template, "since": format_time(now)}


def _find_last_action(status: dict[str, Any], service: Service) -> Action | None:
    """Returns the later one of the Deployment's last action and the last proposal, which only the status contains."""
    proposed = parse_action(status["lastAction"]) if status.get("lastAction") else None
    done = read_action(service.deployment)
    return max(
        (action for action in (done, proposed) if action is not None), key=lambda action: action.time, default=None
    )


def _read_workload(service: Service, release: dict[str, Any], replicas: int) -> Workload:
    assert service.deployment is not None and service.newest is not None  # `assess` has checked them
    progressing = condition_of(service.deployment, "Progressing")
    return Workload(
        objects.name(service.deployment),
        replicas,
        _read_release(service.newest),
        parse_time(release["since"]),
        tuple(_read_release(replica_set) for replica_set in service.earlier),
        is_stalled=progressing is not None and progressing.get("reason") == "ProgressDeadlineExceeded",
        is_paused=bool(spec_of(service.deployment).get("paused")),
        autoscaler=service.autoscaler,
    )


def _read_release(replica_set: Object) -> Release:
    return Release(read_template_hash(replica_set), revisions.revision(replica_set))


def with_cpu(assessment: Assessment, cpu_percent: int | None) -> Assessment:
    """Returns the assessment with the used share of the requested CPU."""
    assert assessment.situation is not None
    return replace(assessment, situation=replace(assessment.situation, cpu_percent=cpu_percent))
