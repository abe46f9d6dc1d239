"""Storage protection: adds finalizers to claims, volumes and attributes classes, and removes them when they are unused.

claim      is in use while a pod that has a node refers to it
volume     is in use while it is bound to a claim
class      is in use while a claim requests it, has it or changes to it, and while a volume has it

A pod without a node does not count, since the kubelet does not start a pod whose claim is being deleted. Source:
pkg/controller/volume/{pvcprotection,pvprotection,vacprotection}.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime

from k8sfromscratch.api.conditions import condition_of, conditions_of, with_condition
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, VOLUME_ATTRIBUTES_CLASSES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time
from k8sfromscratch.api.volume_fields import PV_FINALIZER, PVC_FINALIZER, VAC_FINALIZER, claim_names, is_owned_by_pod
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Plan, Update

UNUSED = "Unused"


def plan_claim(claim: Object | None, pods: Sequence[Object]) -> Plan:
    """Adds or removes a claim's finalizer.

    `pods` are the pods of its namespace. If the claim is being deleted, they must come from a live list, since a cache
    may lack new pods.
    """
    return (
        NOTHING
        if claim is None
        else _plan(PERSISTENT_VOLUME_CLAIMS, claim, PVC_FINALIZER, any(is_claim_used_by(pod, claim) for pod in pods))
    )


def plan_usage(claim: Object | None, pods: Iterable[Object], now: datetime) -> Plan:
    """Updates the condition Unused, which shows since when no pod uses the claim (KEP-5541).

    `pods` are the pods that refer to the claim. Pending pods count as users, pods that have ended do not. A claim
    that is not bound or is being deleted does not change.
    """
    if claim is None or is_deleting(claim) or status_of(claim).get("phase") != "Bound":
        return NOTHING
    is_used = any(not is_terminal(pod) for pod in pods)
    status, reason = ("False", "PodUsingPVC") if is_used else ("True", "NoPodsUsingPVC")
    message = "A pod is currently referencing this PVC" if is_used else "No pods are currently referencing this PVC"
    if (condition_of(claim, UNUSED) or {}).get("status") == status:
        return NOTHING
    condition = {
        "type": UNUSED,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": format_time(now),
    }
    changed = objects.copy_with(
        claim, status={**status_of(claim), "conditions": with_condition(conditions_of(claim), condition)}
    )
    # The role of an apiserver before 1.37 does not allow this write, and the protection works without it.
    ignored = frozenset({"NotFound", "Forbidden"})
    return Plan((Update(PERSISTENT_VOLUME_CLAIMS, changed, subresource="status", ignore=ignored),))


def plan_volume(volume: Object | None) -> Plan:
    return (
        NOTHING
        if volume is None
        else _plan(PERSISTENT_VOLUMES, volume, PV_FINALIZER, status_of(volume).get("phase") == "Bound")
    )


def plan_class(attributes: Object | None, claims: Iterable[Object], volumes: Iterable[Object]) -> Plan:
    """Adds or removes a class's finalizer. `claims` and `volumes` include all that use the class."""
    if attributes is None:
        return NOTHING
    in_use = (
        any(objects.name(attributes) in classes_of(obj) for obj in (*claims, *volumes))
        if is_deleting(attributes)
        else False
    )
    return _plan(VOLUME_ATTRIBUTES_CLASSES, attributes, VAC_FINALIZER, in_use)


def classes_of(obj: Object) -> set[str]:
    """Returns the names of the attributes classes that a claim or a volume refers to."""
    status = status_of(obj)
    target = (status.get("modifyVolumeStatus") or {}).get("targetVolumeAttributesClassName")
    return {
        name
        for name in (
            spec_of(obj).get("volumeAttributesClassName"),
            status.get("currentVolumeAttributesClassName"),
            target,
        )
        if name
    }


def waits_for_pods(claim: Object | None) -> bool:
    """Returns whether the claim is being deleted and has the finalizer. Only then `plan_claim` needs the pods."""
    return claim is not None and is_deleting(claim) and PVC_FINALIZER in objects.finalizers(claim)


def is_claim_used_by(pod: Object, claim: Object) -> bool:
    """Returns whether the pod delays the deletion of the claim.

    A pod frees the claim of its ephemeral volume when the kubelet is done, since its finalizers may wait for that claim.
    """
    is_ephemeral = claim_names(pod).get(objects.name(claim))
    if is_ephemeral is None or not spec_of(pod).get("nodeName"):
        return False
    is_shut_down = is_deleting(pod) and pod["metadata"].get("deletionGracePeriodSeconds") == 0
    return not is_ephemeral or (is_owned_by_pod(claim, objects.uid(pod)) and not is_shut_down)


def _plan(resource: Resource, obj: Object, finalizer: str, in_use: bool) -> Plan:
    finalizers = objects.finalizers(obj)
    if is_deleting(obj):
        if finalizer not in finalizers or in_use:
            return NOTHING
        wanted = [name for name in finalizers if name != finalizer]
    else:
        if finalizer in finalizers:
            return NOTHING
        wanted = [*finalizers, finalizer]
    changed = objects.copy_with(obj)
    changed["metadata"]["finalizers"] = wanted
    return Plan((Update(resource, changed, ignore=frozenset({"NotFound"})),))
