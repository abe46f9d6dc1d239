"""HorizontalPodAutoscaler controller: plans the new size of a target, and the status of its autoscaler.

    size of the target                      metrics     new size
    0, set by a user                        not read    stays: the user has stopped the workload
    0, set by the autoscaler                read        what the Object and External metrics propose
    outside of minReplicas and maxReplicas  not read    the nearer bound
    otherwise                               read        the largest proposal of all metrics

If a metric is unavailable, the others can only add pods. If all are unavailable, the size stays. The status reports the
reason.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.selectors import labels
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.autoscaling import behavior
from k8sfromscratch.components.controller_manager.decisions.autoscaling.behavior import Bounds, History
from k8sfromscratch.components.controller_manager.decisions.autoscaling.pod_usage import is_initialized
from k8sfromscratch.components.controller_manager.decisions.autoscaling.proposals import (
    Answer,
    InvalidMetric,
    Proposal,
    Workload,
    propose,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.report import (
    SCALED_TO_ZERO,
    Report,
    was_scaled_to_zero,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings, Tolerances
from k8sfromscratch.core.plan import Emit, Plan, Step, Update

BELOW_MINIMUM = "Current number of replicas below Spec.MinReplicas"
ABOVE_MAXIMUM = "Current number of replicas above Spec.MaxReplicas"


@record
class Target:
    """The object that an autoscaler scales. `scale` is its subresource, an autoscaling/v1 Scale."""

    resource: Resource
    scale: Object

    @property
    def replicas(self) -> int:
        return int(spec_of(self.scale).get("replicas", 0))

    @property
    def selector(self) -> str:
        return str(status_of(self.scale).get("selector", ""))


@record
class Scaling:
    """A plan and the history for the next one."""

    plan: Plan
    history: History
    history_if_scaled: History
    """The history if all steps succeed."""


def plan_without_scale(autoscaler: Object, error: str, now: datetime, settings: Settings) -> Plan:
    """Reports that the target does not exist or has no scale subresource."""
    report = Report(autoscaler, now)
    report.warn("FailedGetScale", error)
    text = f"the HPA controller was unable to get the target's current scale: {error}"
    report.set("AbleToScale", False, "FailedGetScale", text)
    update = report.build_update()
    return Plan((*report.events, *update), requeue_after_s=settings.sync_period_s, is_routine=not update)


def list_needed_metrics(autoscaler: Object, target: Target) -> Sequence[Object]:
    """Returns the metrics that the next plan needs. The caller reads them in this order."""
    if not target.selector or _is_stopped(autoscaler, target) or _find_bound(autoscaler, target.replicas) is not None:
        return ()
    return spec_of(autoscaler).get("metrics") or ()


def plan(
    autoscaler: Object,
    target: Target,
    pods: Sequence[Object],
    answers: Sequence[Answer],
    rivals: Mapping[str, str],
    history: History | None,
    settings: Settings,
    now: datetime,
) -> Scaling:
    """Plans the next size. `pods` include those of the target. `answers` belong to `list_needed_metrics`.

    `rivals` maps other autoscalers that may select these pods to their targets' selectors. `history` is None for an
    autoscaler that was not planned before.
    """
    report = Report(autoscaler, now)
    message = "the HPA controller was able to get the target's current scale"
    report.set("AbleToScale", True, "SucceededGetScale", message)
    current, remembered = target.replicas, behavior.begin(history, target.replicas, now)
    if _is_stopped(autoscaler, target):
        message = "scaling is disabled since the replica count of the target is zero"
        report.set("ScalingActive", False, "ScalingDisabled", message)
        return _keep_size(report, target, (), remembered, settings, is_settled=True)
    bound = _find_bound(autoscaler, current)
    if bound is not None:
        return _change_size(autoscaler, report, target, *bound, (), remembered, settings, now)

    mine = _select_pods(report, autoscaler, target, pods, rivals)
    is_settled = mine is not None and all(is_initialized(pod, settings, now) for pod in mine)
    spec = spec_of(autoscaler)
    metrics: Sequence[Object] = spec.get("metrics") or ()
    best, statuses = None, list[Object]()
    if mine is not None:
        running = int(status_of(target.scale).get("replicas", 0))
        workload = Workload(current, running, mine, _read_tolerances(spec, settings), settings, now)
        best, statuses = _find_largest(report, metrics, answers, workload)
    if best is None:
        return _keep_size(report, target, statuses, remembered, settings, is_settled=is_settled, has_failed=True)

    rules = spec.get("behavior")
    bounds = Bounds(spec.get("minReplicas", 1), spec["maxReplicas"])
    decision = behavior.decide(current, best.replicas, bounds, rules, remembered, settings, now)
    report.set("AbleToScale", True, *decision.stabilization)
    report.set("ScalingLimited", decision.is_limited, *decision.limit)
    remembered = behavior.remember(remembered, now, rules, settings, proposed=best.replicas)
    if decision.replicas == current:
        is_settled = is_settled and decision.is_lasting
        return _keep_size(report, target, statuses, remembered, settings, is_settled=is_settled)
    if best.replicas > current:
        reason = f"{best.metric} above target"
    else:
        reason = "All metrics below target"
    return _change_size(autoscaler, report, target, decision.replicas, reason, statuses, remembered, settings, now)


def _is_stopped(autoscaler: Object, target: Target) -> bool:
    """Returns whether a user has scaled the target to zero, or no metric can start it again."""
    if target.replicas:
        return False
    spec = spec_of(autoscaler)
    return not (was_scaled_to_zero(autoscaler) and (spec.get("minReplicas", 1) or _has_metric_without_pods(spec)))


def _has_metric_without_pods(spec: Object) -> bool:
    return any(metric.get("type") in ("Object", "External") for metric in spec.get("metrics") or ())


def _find_bound(autoscaler: Object, current: int) -> tuple[int, str] | None:
    """Returns the bound that the current size exceeds, and the reason, or None."""
    spec = spec_of(autoscaler)
    if current > spec["maxReplicas"]:
        return spec["maxReplicas"], ABOVE_MAXIMUM
    if current < spec.get("minReplicas", 1):
        return spec["minReplicas"], BELOW_MINIMUM
    return None


def _select_pods(
    report: Report, autoscaler: Object, target: Target, pods: Sequence[Object], rivals: Mapping[str, str]
) -> Sequence[Object] | None:
    """Returns the target's pods, or None if the selector is missing, invalid or also that of another autoscaler."""
    if not target.selector:
        report.warn("SelectorRequired", "selector is required")
        report.set("ScalingActive", False, "InvalidSelector", "the HPA target's scale is missing a selector")
        return None
    try:
        selector = labels.parse(target.selector)
    except ApiError as error:
        text = f"couldn't convert selector into a corresponding internal selector object: {error}"
        report.warn("InvalidSelector", text)
        report.set("ScalingActive", False, "InvalidSelector", text)
        return None
    mine = [pod for pod in pods if selector.matches(labels_of(pod))]
    for rival, theirs in sorted(rivals.items()):
        if any(_selects(theirs, pod) for pod in mine):
            names = " ".join(sorted((key_of(autoscaler), rival)))
            text = f"pods by selector {target.selector} are controlled by more than one HPA (e.g. [{names}])"
            report.warn("AmbiguousSelector", text)
            report.set("ScalingActive", False, "AmbiguousSelector", text)
            return None
    return mine


def _selects(selector: str, pod: Object) -> bool:
    """An invalid selector selects nothing. The plan of its own autoscaler reports it."""
    try:
        return labels.parse(selector).matches(labels_of(pod))
    except ApiError:
        return False


def _read_tolerances(spec: Object, settings: Settings) -> Tolerances:
    rules = spec.get("behavior") or {}
    down, up = ((rules.get(name) or {}).get("tolerance") for name in ("scaleDown", "scaleUp"))
    return Tolerances(*(settings.tolerance if each is None else float(parse_quantity(each)) for each in (down, up)))


def _find_largest(
    report: Report, metrics: Sequence[Object], answers: Sequence[Answer], workload: Workload
) -> tuple[Proposal | None, list[Object]]:
    """Returns the largest proposal, or None if it is not safe to use, and the status of each metric."""
    proposals: list[Proposal] = []
    failures: list[InvalidMetric] = []
    statuses: list[Object] = []
    for metric, answer in zip(metrics, answers, strict=True):
        try:
            proposals.append(propose(metric, answer, workload))
            statuses.append(proposals[-1].status)
        except InvalidMetric as error:
            failures.append(error)
            # The status has one entry for each metric, because clients compare them by position.
            statuses.append({"type": ""})
            report.warn(error.reason, str(error))
    best = max(proposals, key=lambda proposal: proposal.replicas, default=None)
    if best is not None and (not failures or best.replicas >= workload.replicas):
        text = f"the HPA was able to successfully calculate a replica count from {best.metric}"
        report.set("ScalingActive", True, "ValidMetricFound", text)
        return best, statuses
    first = failures[0]
    report.set("ScalingActive", False, first.reason, f"the HPA was unable to compute the replica count: {first}")
    count = f"{len(failures)} invalid out of {len(metrics)}"
    text = f"invalid metrics ({count}), first error is: {first.summary}"
    report.warn("FailedComputeMetricsReplicas", text)
    return None, statuses


def _keep_size(
    report: Report,
    target: Target,
    metrics: Sequence[Object],
    history: History,
    settings: Settings,
    *,
    is_settled: bool,
    has_failed: bool = False,
) -> Scaling:
    """`is_settled` means that the next plan will not differ from this one, unless the load changes."""
    update = report.build_update(target.replicas, None if has_failed else target.replicas, metrics)
    is_routine = is_settled and not update
    plan = Plan((*report.events, *update), requeue_after_s=settings.sync_period_s, is_routine=is_routine)
    return Scaling(plan, history, history)


def _change_size(
    autoscaler: Object,
    report: Report,
    target: Target,
    replicas: int,
    reason: str,
    metrics: Sequence[Object],
    history: History,
    settings: Settings,
    now: datetime,
) -> Scaling:
    spec, current = spec_of(autoscaler), target.replicas
    text = f"New size: {replicas}; reason: {reason}"
    # The update must not fail if the target's status changes meanwhile, so it requires the uid and no version.
    metadata = {name: target.scale["metadata"][name] for name in ("name", "namespace", "uid")}
    scale = {**target.scale, "metadata": metadata, "spec": {"replicas": replicas}}
    rescale = Update(
        target.resource,
        scale,
        subresource="scale",
        done=Emit(autoscaler, "Normal", "SuccessfulRescale", text),
        failed=Emit(autoscaler, "Warning", "FailedRescale", f"{text}; error: {{error}}"),
    )

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        if failures:
            text = f"the HPA controller was unable to update the target scale: {failures[0]}"
            report.set("AbleToScale", False, "FailedUpdateScale", text)
            return report.build_update(current, None, metrics)
        text = f"the HPA controller was able to update the target scale to {replicas}"
        report.set("AbleToScale", True, "SucceededRescale", text)
        if replicas:
            text = "the HPA controller did not scale the workload to zero"
            report.set(SCALED_TO_ZERO, False, "NotScaledToZero", text)
        else:
            report.set(SCALED_TO_ZERO, True, "ScaledToZero", "the HPA controller scaled the workload to zero")
        return report.build_update(current, replicas, metrics, has_scaled=True)

    plan = Plan((*report.events, rescale), conclude, requeue_after_s=settings.sync_period_s)
    changed = behavior.remember(history, now, spec.get("behavior"), settings, change=replicas - current)
    return Scaling(plan, history, changed)
