"""Builds the plan for a ServiceSLA: the change of its Deployment, the events, and the new status."""

import orjson

from k8sfromscratch.api.objects import Object, annotations_of, spec_of, status_of
from k8sfromscratch.api.registry import DEPLOYMENTS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.components.controller_manager.decisions.sla.assessment import Assessment
from k8sfromscratch.components.controller_manager.decisions.sla.decision import Decision, Nothing, RollBack, Scale
from k8sfromscratch.components.controller_manager.decisions.sla.report import describe
from k8sfromscratch.core import objects
from k8sfromscratch.core.deployments import deployment_revisions as revisions
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import Emit, Patch, Plan, Step, Update
from k8sfromscratch.core.sla.service import Action, Service, read_template_hash
from k8sfromscratch.core.sla.terms import SERVICE_SLAS


def build_plan(sla: Object, assessment: Assessment, decision: Decision) -> Plan:
    """Returns the requests for a decision. The status is written last, and also if the action fails."""
    steps: tuple[Step, ...] = ()
    action = None
    if not isinstance(decision, Nothing):
        action = _describe_action(assessment, decision)
        events = tuple(
            Emit(about, "Warning" if action.type.startswith("Roll") else "Normal", action.type, action.message)
            for about in (sla, assessment.service.deployment)
            if about is not None
        )
        if assessment.terms.is_observing:
            steps = events
        else:
            steps = (Update(DEPLOYMENTS, _change_deployment(assessment.service, decision, action)), *events)

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        acted = action if not failures else None
        reason = decision.reason if isinstance(decision, Nothing) else f"The action failed: {'; '.join(failures)}"
        status, changes = describe(sla, assessment, acted, reason)
        missing = {field: None for field in status_of(sla) if field not in status}
        patch = {"metadata": {"uid": objects.uid(sla)}, "status": {**status, **missing}}
        return (
            Patch(
                SERVICE_SLAS, objects.namespace(sla), objects.name(sla), patch, "status", ignore=frozenset({"NotFound"})
            ),
            *changes,
        )

    return Plan(steps, conclude, assessment.terms.probe.interval_s, is_routine=True)


def _describe_action(assessment: Assessment, decision: RollBack | Scale) -> Action:
    """Returns the action with one sentence that explains it."""
    assert assessment.situation is not None  # without a Deployment, the decision is Nothing
    workload, last = assessment.situation.workload, assessment.last_action
    if isinstance(decision, RollBack):
        kind, done, would = "RolledBack", "Rolled", "roll"
        text = (
            f"Deployment {workload.name} back from revision {workload.release.revision} to revision"
            f" {decision.to.revision}"
        )
        sizes = (last.replicas_before, last.replicas) if last is not None else (None, None)
    else:
        difference = decision.replicas - workload.replicas
        pods = f"{abs(difference)} pod{'s' if abs(difference) > 1 else ''}"
        kind, done, would = ("ScaledOut", "Added", "add") if difference > 0 else ("ScaledIn", "Removed", "remove")
        preposition = "to" if difference > 0 else "from"
        text = f"{pods} {preposition} Deployment {workload.name}, which now has {decision.replicas}"
        before = assessment.situation.replicas_before
        sizes = workload.replicas if before is None else before, decision.replicas
    if assessment.terms.is_observing:
        proposal = {"RolledBack": "RollbackProposed", "ScaledOut": "ScaleOutProposed", "ScaledIn": "ScaleInProposed"}
        message = f"In mode Enforce, the controller would {would} {text.replace('now has', 'would have')}"
        return Action(proposal[kind], assessment.now, f"{message}, because {decision.reason}.")
    return Action(kind, assessment.now, f"{done} {text}, because {decision.reason}.", *sizes)


def _change_deployment(service: Service, decision: RollBack | Scale, action: Action) -> Object:
    """Returns the changed Deployment. Its resource version makes the update fail if a user has changed it meanwhile."""
    deployment = service.deployment
    assert deployment is not None  # without one, the decision is Nothing
    spec = spec_of(deployment)
    annotations = dict(annotations_of(deployment))
    if isinstance(decision, RollBack):
        old = next(each for each in service.earlier if read_template_hash(each) == decision.to.template)
        spec = {**spec, "template": copy_object(revisions.normalize_template(spec_of(old)["template"]))}
        annotations = revisions.restore_annotations(deployment, old)
    else:
        spec = {**spec, "replicas": decision.replicas}
    changed = objects.copy_with(deployment, spec=spec)
    changed["metadata"]["annotations"] = {**annotations, revisions.SLA_ACTION: _format_action(action)}
    return changed


def _format_action(action: Action) -> str:
    fields = {
        "type": action.type,
        "time": format_time(action.time),
        "message": action.message,
        "replicasBefore": action.replicas_before,
        "replicas": action.replicas,
    }
    return orjson.dumps({name: value for name, value in fields.items() if value is not None}).decode()
