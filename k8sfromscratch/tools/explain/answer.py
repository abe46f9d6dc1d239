"""Selects the function that explains a kind. Any other kind is explained by its deletion and its conditions."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from k8sfromscratch.api.conditions import conditions_of
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.registry import (
    CRON_JOBS,
    DAEMON_SETS,
    DEPLOYMENTS,
    HORIZONTAL_POD_AUTOSCALERS,
    JOBS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    POD_DISRUPTION_BUDGETS,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    RESOURCES,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects
from k8sfromscratch.core.pods.config_copies import WORKLOADS
from k8sfromscratch.tools.explain.config_history import explain_held, mention_copies
from k8sfromscratch.tools.explain.deletion import explain_deletion
from k8sfromscratch.tools.explain.machines import explain_node
from k8sfromscratch.tools.explain.pods import explain_pod
from k8sfromscratch.tools.explain.services import explain_service
from k8sfromscratch.tools.explain.start_order import explain_needs
from k8sfromscratch.tools.explain.storage import explain_claim
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, add_namespace, as_sentence, describe_count
from k8sfromscratch.tools.explain.workloads import explain_autoscaler, explain_cron_job, explain_job, explain_workload

Explainer = Callable[[Object, Snapshot], Explanation]


def explain_budget(budget: Object, snapshot: Snapshot) -> Explanation:
    """Explains a PodDisruptionBudget: the number of pods that may be evicted now."""
    name, status = objects.name(budget), status_of(budget)
    allowed, healthy, needed = (
        int(status.get(field) or 0) for field in ("disruptionsAllowed", "currentHealthy", "desiredHealthy")
    )
    if not status.get("expectedPods"):
        cause = f"PodDisruptionBudget {name} protects nothing, because its selector matches no pod."
        return Explanation(cause, "Correct spec.selector.")
    if allowed:
        return Explanation(f"PodDisruptionBudget {name} allows the eviction of {describe_count(allowed, 'pod')} now.")
    cause = f"PodDisruptionBudget {name} allows no eviction, because it needs {needed} healthy pods and has {healthy}."
    return Explanation(cause, "Add replicas to the workload, repair its pods, or change the budget.")


EXPLAINERS: Mapping[Resource, Explainer] = {
    PODS: explain_pod,
    SERVICES: explain_service,
    NODES: explain_node,
    PERSISTENT_VOLUME_CLAIMS: explain_claim,
    JOBS: explain_job,
    CRON_JOBS: explain_cron_job,
    HORIZONTAL_POD_AUTOSCALERS: explain_autoscaler,
    POD_DISRUPTION_BUDGETS: explain_budget,
    **{
        resource: partial(explain_workload, resource)
        for resource in (DEPLOYMENTS, REPLICA_SETS, REPLICATION_CONTROLLERS, STATEFUL_SETS, DAEMON_SETS)
    },
}

_BUILT_IN = {resource.group_resource: resource for resource in reversed(RESOURCES)}  # the preferred version wins


def explain(resource: Resource, obj: Object, snapshot: Snapshot) -> Explanation:
    """Explains any object, also a custom resource. `resource` may come from the discovery of another cluster."""
    explanation = _select_explanation(_BUILT_IN.get(resource.group_resource, resource), obj, snapshot)
    return replace(explanation, remedy=add_namespace(explanation.remedy, objects.namespace(obj)))


def _select_explanation(resource: Resource, obj: Object, snapshot: Snapshot) -> Explanation:
    if is_deleting(obj):
        return explain_deletion(resource, obj, snapshot)
    explainer = EXPLAINERS.get(resource, partial(_explain_conditions, resource))
    if resource in WORKLOADS and (held := explain_held(obj, snapshot)):
        return held
    if waiting := explain_needs(resource, obj, snapshot, explain):
        return waiting
    explanation = explainer(obj, snapshot)
    return mention_copies(obj, explanation) if resource in WORKLOADS else explanation


def _explain_conditions(resource: Resource, obj: Object, snapshot: Snapshot) -> Explanation:
    """Explains an object of another kind by its first condition that is False, or by its latest warning."""
    subject = f"{resource.kind} {objects.name(obj)}"
    for condition in conditions_of(obj):
        if condition.get("status") == "False" and condition.get("type") in ("Ready", "Available", "Established"):
            message = as_sentence(condition.get("message") or condition.get("reason") or "no details")
            return Explanation(f"{subject} is not {condition['type']}: {message}", "Correct the object as it states.")
    warning = next(snapshot.events(obj), {})
    if warning.get("type") == "Warning":
        cause = f"{subject} has a problem ({warning.get('reason')}): {as_sentence(warning.get('message') or '')}"
        return Explanation(cause, "Correct the object as the message states.")
    return Explanation(f"{subject} exists, and reports no problem.")
