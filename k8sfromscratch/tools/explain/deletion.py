"""Explains why an object stays in Terminating: a finalizer, a running container, or a lost node."""

from datetime import timedelta

from k8sfromscratch.api.conditions import condition_of, conditions_of
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import (
    NAMESPACES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    RESOURCE_CLAIMS,
)
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.api.volume_fields import claim_names
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra import claims
from k8sfromscratch.tools.explain.machines import explain_lost_node
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence

NAMESPACE_PROBLEMS = (
    "NamespaceDeletionDiscoveryFailure",
    "NamespaceDeletionGroupVersionParsingFailure",
    "NamespaceDeletionContentFailure",
    "NamespaceFinalizersRemaining",
    "NamespaceContentRemaining",
)


def explain_deletion(resource: Resource, obj: Object, snapshot: Snapshot) -> Explanation:
    """Explains an object that has a deletionTimestamp."""
    subject = f"{resource.kind} {objects.name(obj)}"
    if resource == PODS and (lost := explain_lost_node(obj, snapshot)) is not None:
        return lost
    if resource == NAMESPACES:
        return _explain_namespace(obj)
    finalizers = objects.finalizers(obj)
    if resource == PODS and _has_running_containers(obj):
        ends_at = parse_time(obj["metadata"]["deletionTimestamp"])
        left_s = (ends_at - snapshot.now) / timedelta(seconds=1)
        if left_s > 0:
            cause = f"{subject} is being deleted: its containers have {left_s:.0f} more seconds to end."
            return Explanation(cause, "Wait, or make the program end after SIGTERM.")
        node = spec_of(obj).get("nodeName", "")
        cause = f"{subject} is being deleted, but its node {node} has not stopped its containers in time."
        return Explanation(cause, f"Check the kubelet and the runtime of the node {node}.")
    if not finalizers:
        return Explanation(f"{subject} is being deleted.", "Wait for some seconds.")
    return _explain_finalizer(resource, obj, finalizers[0], snapshot)


def _explain_finalizer(resource: Resource, obj: Object, finalizer: str, snapshot: Snapshot) -> Explanation:
    name = objects.name(obj)
    cause = f"The finalizer {finalizer} keeps {resource.kind} {name} in Terminating"
    if resource == PERSISTENT_VOLUME_CLAIMS and finalizer == "kubernetes.io/pvc-protection":
        users = [objects.name(pod) for pod in snapshot.list(PODS, objects.namespace(obj)) if name in claim_names(pod)]
        if users:
            return Explanation(f"{cause}, because pod {users[0]} uses the claim.", f"Delete the pod {users[0]}.")
    if resource == RESOURCE_CLAIMS and finalizer == claims.FINALIZER:
        consumers = [consumer["name"] for consumer in status_of(obj).get("reservedFor") or ()]
        if consumers:
            return Explanation(
                f"{cause}, because pod {consumers[0]} uses the claim.", f"Delete the pod {consumers[0]}."
            )
    if resource == PERSISTENT_VOLUMES and finalizer == "kubernetes.io/pv-protection":
        claim = spec_of(obj).get("claimRef") or {}
        key = f"{claim.get('namespace')}/{claim.get('name')}"
        return Explanation(f"{cause}, because the claim {key} has the volume.", f"Delete the claim {key}.")
    if finalizer == "foregroundDeletion":
        return Explanation(
            f"{cause}, because objects that it owns still exist.",
            "Look for owned objects that are in Terminating themselves, and run `kfs why` for them.",
        )
    scope = f" --namespace={objects.namespace(obj)}" if resource.namespaced else ""
    command = (
        f'kubectl patch {resource.plural} {name}{scope} --type=merge --patch=\'{{"metadata":{{"finalizers":null}}}}\''
    )
    return Explanation(
        f"{cause}: its controller has not removed it.",
        f"Start the controller that owns this finalizer. If it no longer exists, remove the finalizer: `{command}`.",
    )


def _explain_namespace(namespace: Object) -> Explanation:
    """The namespace controller writes what remains into conditions. The most specific one comes first."""
    name = objects.name(namespace)
    for kind in NAMESPACE_PROBLEMS:
        condition = condition_of(namespace, kind)
        if condition is not None and condition["status"] == "True":
            cause = f"Namespace {name} stays in Terminating: {as_sentence(condition.get('message') or kind)}"
            remedy = "Run `kfs why` for these objects: their finalizers are not removed."
            if kind == "NamespaceDeletionDiscoveryFailure":
                remedy = "Repair or delete the APIService that does not answer: `kubectl get apiservices`."
            others = (c for c in conditions_of(namespace) if c.get("status") == "True" and c.get("type") != kind)
            return Explanation(cause, remedy, tuple(as_sentence(c.get("message") or "") for c in others))
    return Explanation(f"Namespace {name} is being deleted with everything in it.", "Wait for some seconds.")


def _has_running_containers(pod: Object) -> bool:
    statuses = status_of(pod).get("containerStatuses") or ()
    return any("running" in (status.get("state") or {}) for status in statuses)
