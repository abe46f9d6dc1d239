"""ResourceClaims: creates the claims of pods from templates, and releases the devices of pods that have ended.

    pod with a template       create a claim that the pod owns, then write its name into the pod's status
    pod with a fixed node     reserve its allocated claims, since the scheduler does not handle it
    pod has ended             remove it from `status.reservedFor` of its claims
    last pod has ended        remove the allocation, then the finalizer; delete the claim if the pod owns it

The scheduler allocates devices. Source: pkg/controller/resourceclaim.
"""

from collections.abc import Collection, Mapping, Sequence
from functools import partial

from k8sfromscratch.api.objects import (
    Object,
    annotations_of,
    controller_of,
    is_deleting,
    metadata_of,
    spec_of,
    status_of,
)
from k8sfromscratch.api.registry import PODS, RESOURCE_CLAIM_TEMPLATES, RESOURCE_CLAIMS
from k8sfromscratch.core import objects
from k8sfromscratch.core.dra.claims import (
    FINALIZER,
    POD_CLAIM_ANNOTATION,
    build_consumer,
    find_claim_names,
    has_allocation,
    is_pod_done,
    is_reserved_for,
)
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import ERROR_TEXT, NOTHING, Create, Delete, Emit, Patch, Plan, Step, Update

RETRY_S = 15.0
"""Time until a pod whose template is missing is checked again."""

GENERATED_BASE_MAX = 57
"""Maximum length of a created claim's name without the generated end: 63 characters less a hyphen and 5 others."""

_GONE = frozenset({"NotFound"})


def plan_pod(pod: Object | None, claims: Mapping[str, Object], templates: Mapping[str, Object]) -> Plan:
    """Creates the pod's missing claims, and reserves the claims of a pod that has a node.

    `claims` are those that the pod owns or refers to, by name. `templates` are those of its namespace that it uses.
    """
    if pod is None or is_deleting(pod) or is_pod_done(pod):
        return NOTHING
    steps: list[Step] = []
    found: list[Object] = []
    is_template_missing = False
    names = find_claim_names(pod)
    for entry in spec_of(pod).get("resourceClaims") or ():
        template_name = entry.get("resourceClaimTemplateName")
        if not template_name or entry["name"] not in names:
            continue
        recorded = claims.get(names[entry["name"]] or "")
        if recorded is not None and objects.is_controlled_by(recorded, pod):
            continue
        existing = _find_unrecorded(pod, entry["name"], claims.values())
        if existing is not None:
            found.append({"name": entry["name"], "resourceClaimName": objects.name(existing)})
        elif template_name in templates:
            text = f"create ResourceClaim: {ERROR_TEXT}"
            build = partial(_build_claim, pod, entry["name"], templates[template_name])
            steps.append(Create(RESOURCE_CLAIMS, build, failed=_problem(pod, entry["name"], text)))
        else:
            is_template_missing = True
            kind = f"{RESOURCE_CLAIM_TEMPLATES.kind.lower()}.{RESOURCE_CLAIM_TEMPLATES.group}"
            text = f'resource claim template "{template_name}": {kind} "{template_name}" not found'
            steps.append(_problem(pod, entry["name"], text))
    if found:
        steps.append(_record(pod, found))
    if spec_of(pod).get("nodeName"):
        used = [claims[name] for name in names.values() if name is not None and name in claims]
        steps += [_reserve(claim, pod) for claim in used if _lacks(claim, pod)]
    return Plan(tuple(steps), requeue_after_s=RETRY_S if is_template_missing else None)


def plan_claim(claim: Object | None, ended: Collection[str], owner: Object | None) -> Plan:
    """Releases a claim.

    `ended` are the uids of the pods in `status.reservedFor` that no longer need it. `owner` is the pod with the name of
    the claim's owner, or None.
    """
    if claim is None:
        return NOTHING
    steps: list[Step] = []
    consumers = status_of(claim).get("reservedFor") or []
    left = [consumer for consumer in consumers if consumer.get("uid") not in ended]
    if len(left) < len(consumers):
        steps.append(_write_status(claim, left))
    elif is_deleting(claim) and not left and FINALIZER in objects.finalizers(claim):
        steps.append(_write_status(claim, left) if has_allocation(claim) else _remove_finalizer(claim))
    if not left and not is_deleting(claim) and _is_owner_done(claim, owner):
        steps.append(Delete(RESOURCE_CLAIMS, objects.namespace(claim), objects.name(claim), uid=objects.uid(claim)))
    return Plan(tuple(steps))


def _is_owner_done(claim: Object, owner: Object | None) -> bool:
    """Returns whether the claim belongs to a pod that has ended or was replaced."""
    reference = controller_of(claim)
    if owner is None or reference is None:
        return False
    return objects.uid(owner) != reference["uid"] or is_pod_done(owner)


def _find_unrecorded(pod: Object, entry_name: str, claims: Collection[Object]) -> Object | None:
    """Returns the claim that was created for an entry, but whose name is not in the pod's status yet."""
    return next(
        (
            claim
            for claim in objects.sort_by_age(claims)
            if objects.is_controlled_by(claim, pod)
            and annotations_of(claim).get(POD_CLAIM_ANNOTATION) == entry_name
            and not is_deleting(claim)
        ),
        None,
    )


def _build_claim(pod: Object, entry_name: str, template: Object) -> Object:
    wanted = spec_of(template)
    metadata = metadata_of(wanted)
    return {
        "apiVersion": RESOURCE_CLAIMS.api_version,
        "kind": RESOURCE_CLAIMS.kind,
        "metadata": {
            "generateName": build_generate_name(objects.name(pod), entry_name),
            "namespace": objects.namespace(pod),
            "labels": dict(metadata.get("labels") or {}),
            "annotations": {**(metadata.get("annotations") or {}), POD_CLAIM_ANNOTATION: entry_name},
            "ownerReferences": [objects.controller_reference(PODS, pod)],
        },
        "spec": copy_object(spec_of(wanted)),
    }


def build_generate_name(pod_name: str, entry_name: str) -> str:
    """Returns `POD-ENTRY-`. Shortens both names in proportion to their length if the result is too long."""
    full = f"{pod_name}-{entry_name}-"
    if len(full) <= GENERATED_BASE_MAX:
        return full
    kept = (name[: len(name) * GENERATED_BASE_MAX // len(full)] for name in (pod_name, entry_name))
    return "-".join(kept)


def _record(pod: Object, statuses: Sequence[Object]) -> Patch:
    patch = {"metadata": {"uid": objects.uid(pod)}, "status": {"resourceClaimStatuses": list(statuses)}}
    return Patch(
        PODS,
        objects.namespace(pod),
        objects.name(pod),
        patch,
        subresource="status",
        patch_type="strategic",
        ignore=_GONE,
    )


def _lacks(claim: Object, pod: Object) -> bool:
    """Returns whether the claim has devices, but is not reserved for the pod."""
    return has_allocation(claim) and not is_reserved_for(claim, objects.uid(pod))


def _reserve(claim: Object, pod: Object) -> Update:
    status = status_of(claim)
    consumers = [*(status.get("reservedFor") or ()), build_consumer(objects.name(pod), objects.uid(pod))]
    return Update(RESOURCE_CLAIMS, {**claim, "status": {**status, "reservedFor": consumers}}, subresource="status")


def _write_status(claim: Object, consumers: Sequence[Object]) -> Update:
    """Writes the remaining consumers. Without any, also removes the allocation and then the finalizer.

    The update has a resource version. It therefore fails if the scheduler reserves the claim at the same time.
    """
    status = {**status_of(claim), "reservedFor": list(consumers)}
    if consumers or FINALIZER not in objects.finalizers(claim):
        return Update(RESOURCE_CLAIMS, {**claim, "status": status}, subresource="status", ignore=_GONE)
    for field in ("allocation", "devices"):
        status.pop(field, None)
    return Update(
        RESOURCE_CLAIMS, {**claim, "status": status}, subresource="status", ignore=_GONE, then=_remove_finalizer
    )


def _remove_finalizer(claim: Object) -> Update:
    changed = objects.copy_with(claim)
    changed["metadata"]["finalizers"] = [name for name in objects.finalizers(claim) if name != FINALIZER]
    return Update(RESOURCE_CLAIMS, changed, ignore=_GONE)


def _problem(pod: Object, entry_name: str, text: str) -> Emit:
    return Emit(pod, "Warning", "FailedResourceClaimCreation", f"PodResourceClaim {entry_name}: {text}")
