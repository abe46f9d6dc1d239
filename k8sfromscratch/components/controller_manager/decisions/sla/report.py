"""Describes a service in the status of its ServiceSLA: figures, conditions, and one sentence."""

import math
import re
from datetime import datetime
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.conditions import Condition, condition_of, with_condition
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.times import format_duration, format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.sla.assessment import Assessment
from k8sfromscratch.components.controller_manager.decisions.sla.decision import format_latency
from k8sfromscratch.core.plan import Emit
from k8sfromscratch.core.sla.measurements import Count, format_counts, sum_counts
from k8sfromscratch.core.sla.service import Action
from k8sfromscratch.core.sla.terms import Terms

MEASURED, AGREEMENT_MET = "Measured", "AgreementMet"


@record
class _Verdict:
    """The status, reason and message of a condition."""

    status: str
    reason: str
    message: str


def describe(
    sla: Object, assessment: Assessment, action: Action | None, reason: str
) -> tuple[dict[str, Any], tuple[Emit, ...]]:
    """Returns the new status, and an event if the service has begun or ceased to keep its agreement.

    `reason` explains why there is no action. It is empty if the service needs none.
    """
    terms, total = assessment.terms, sum_counts(assessment.window)
    verdict = _judge(terms, total, assessment.cost_per_h)
    last = action or assessment.last_action
    problem = assessment.problem or assessment.service.problem
    sentences = [action.message] if action is not None else [verdict.message, reason or problem]
    status: dict[str, Any] = {
        "observedGeneration": sla["metadata"].get("generation", 1),
        "message": " ".join(filter(None, sentences)),
        "replicas": len(assessment.service.pods),
        "cost": f"{assessment.cost_per_h.quantize(Decimal('0.0001'))}/h",
        "probe": terms.probe.describe(),
        "requests": total.requests,
        "failures": total.failures,
        "window": format_counts(assessment.window),
        "recent": format_counts(assessment.recent),
        "conditions": _update_conditions(sla, assessment, verdict),
    }
    if assessment.release is not None:
        status["release"] = assessment.release
    if last is not None:
        status["lastAction"] = {"type": last.type, "time": format_time(last.time), "message": last.message}
    if total.requests:
        status |= {"success": format_success(total), "averageLatency": format_latency(total.latency_s)}
        if terms.success_percent is not None:
            status["errorBudget"] = f"{_find_budget_percent(terms, total)}%"
        if terms.failures_allowed > 0:
            status["burnRate"] = f"{sum_counts(assessment.recent).failed_share / terms.failures_allowed:.3g}"
    return status, _find_transition(sla, verdict)


def _judge(terms: Terms, total: Count, cost_per_h: Decimal) -> _Verdict:
    """Compares the results of the window with the agreement."""
    if not total.requests:
        return _Verdict("Unknown", "NotMeasured", "There are no results yet.")
    window, broken = format_window(terms.window_s), []
    if total.failed_share > terms.failures_allowed:
        text = f"{format_success(total)} of the requests succeeded, and {terms.success_percent}% are agreed"
        broken.append(("RequestsFail", text))
    if terms.latency_s is not None and total.latency_s > terms.latency_s:
        text = f"requests took {format_latency(total.latency_s)} on average, and {format_latency(terms.latency_s)} are agreed"
        broken.append(("RequestsSlow", text))
    if terms.cost_per_h is not None and cost_per_h > terms.cost_per_h:
        text = f"the pods cost {cost_per_h.quantize(Decimal('0.0001'))} per hour, and {terms.cost_per_h} are agreed"
        broken.append(("TooExpensive", text))
    if broken:
        return _Verdict("False", broken[0][0], f"In the last {window}, {'; '.join(text for _, text in broken)}.")
    return _Verdict("True", "AgreementKept", f"The service kept its agreement in the last {window}.")


def _update_conditions(sla: Object, assessment: Assessment, verdict: _Verdict) -> list[Condition]:
    if assessment.problem:
        measured = _Verdict("False", "NoTarget", assessment.problem)
    else:
        text = f"The controller sends a request to each ready pod every {assessment.terms.probe.interval_s:g}s."
        measured = _Verdict("True", "Probing", text)
    conditions = list(status_of(sla).get("conditions") or ())
    for kind, wanted in ((MEASURED, measured), (AGREEMENT_MET, verdict)):
        conditions = with_condition(conditions, _format_condition(sla, kind, wanted, assessment.now))
    return conditions


def _format_condition(sla: Object, kind: str, verdict: _Verdict, now: datetime) -> Condition:
    return {
        "type": kind,
        "status": verdict.status,
        "observedGeneration": sla["metadata"].get("generation", 1),
        "lastTransitionTime": format_time(now),
        "reason": verdict.reason,
        "message": verdict.message,
    }


def _find_transition(sla: Object, verdict: _Verdict) -> tuple[Emit, ...]:
    before = (condition_of(sla, AGREEMENT_MET) or {}).get("status")
    if verdict.status == "False" and before != "False":
        return (Emit(sla, "Warning", "AgreementBroken", verdict.message),)
    if verdict.status == "True" and before == "False":
        return (Emit(sla, "Normal", "AgreementKept", verdict.message),)
    return ()


def format_window(window_s: float) -> str:
    """Returns the length of a window without units that are zero, such as `10m` or `1h30m`."""
    return re.sub(r"(?<=[hm])0[ms]", "", format_duration(window_s))


def format_success(total: Count) -> str:
    """Returns the share of successful requests, such as `99.95%`. Rounds down, so that 100% means no failure."""
    return f"{math.floor((1 - total.failed_share) * 100_000) / 1000:g}%"


def _find_budget_percent(terms: Terms, total: Count) -> int:
    """Returns the share of the allowed failures that is left."""
    if not total.failures:
        return 100
    allowed = terms.failures_allowed * total.requests
    return max(math.floor((1 - total.failures / allowed) * 100), 0) if allowed else 0
