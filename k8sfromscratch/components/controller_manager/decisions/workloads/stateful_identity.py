"""Identity of the pods in a StatefulSet: names, labels, DNS names and volume claims.

web-2    hostname web-2, subdomain = spec.serviceName, claim data-web-2 for the claim template `data`

`persistentVolumeClaimRetentionPolicy` decides about the owners of a claim. The garbage collector deletes the claim after
its last owner:

    whenDeleted: Delete    the StatefulSet owns the claims
    whenScaled: Delete     a pod that is removed by scaling down owns its claims; the StatefulSet no longer does

The policy does not apply to a claim that has another controller.
"""

import re
from collections.abc import Mapping
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS, STATEFUL_SETS
from k8sfromscratch.components.controller_manager.decisions.workloads.history import REVISION_HASH, template_of
from k8sfromscratch.core import objects
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import ERROR_TEXT, Create, Emit, Patch, Step, Update

POD_NAME = "statefulset.kubernetes.io/pod-name"
POD_INDEX = "apps.kubernetes.io/pod-index"
_ORDINAL = re.compile(r"-(0|[1-9][0-9]*)\Z")


def ordinal(stateful_set: Object, pod: Object) -> int | None:
    """Returns the pod's number, or None if its name does not belong to the StatefulSet."""
    found = _ORDINAL.search(objects.name(pod))
    return int(found[1]) if found and objects.name(pod)[: found.start()] == objects.name(stateful_set) else None


def first_ordinal(stateful_set: Object) -> int:
    return (spec_of(stateful_set).get("ordinals") or {}).get("start", 0)


def _build_pod(stateful_set: Object, index: int, revision: Object) -> Object:
    name = f"{objects.name(stateful_set)}-{index}"
    pod = objects.pod_from_template(template_of(revision), STATEFUL_SETS, stateful_set)
    pod["metadata"]["name"] = name
    pod["metadata"]["labels"] = {**labels_of(pod), **_identify(name, index), REVISION_HASH: objects.name(revision)}
    spec = pod["spec"]
    spec["hostname"] = name
    if spec_of(stateful_set).get("serviceName"):
        spec["subdomain"] = spec_of(stateful_set)["serviceName"]
    names = [claim["metadata"]["name"] for claim in spec_of(stateful_set).get("volumeClaimTemplates") or ()]
    claims = {volume: claim_name(stateful_set, index, volume) for volume in names}
    if claims:
        others = [volume for volume in spec.get("volumes") or () if volume["name"] not in claims]
        mounted = [{"name": volume, "persistentVolumeClaim": {"claimName": claim}} for volume, claim in claims.items()]
        spec["volumes"] = mounted + others
    return pod


def _identify(name: str, index: int) -> dict[str, str]:
    return {POD_NAME: name, POD_INDEX: str(index)}


def restore_labels(stateful_set: Object, index: int, pod: Object) -> list[Step]:
    """Returns a patch if the pod has lost the label with its name, by which a Service selects this one pod."""
    name = objects.name(pod)
    if labels_of(pod).get(POD_NAME) == name:
        return []
    patch = {"metadata": {"uid": objects.uid(pod), "labels": _identify(name, index)}}
    done, failed = build_pod_events(stateful_set, "Update", name)
    return [Patch(PODS, objects.namespace(pod), name, patch, done=done, failed=failed)]


def build_pod_events(stateful_set: Object, verb: str, pod_name: str) -> tuple[Emit, Emit]:
    """Returns the events for the success and for the failure of `Create`, `Update` or `Delete`."""
    text = f"{verb} Pod {pod_name} in StatefulSet {objects.name(stateful_set)}"
    return (
        Emit(stateful_set, "Normal", f"Successful{verb}", f"{text} successful"),
        Emit(stateful_set, "Warning", f"Failed{verb}", f"{text} failed error: {ERROR_TEXT}"),
    )


def claim_name(stateful_set: Object, index: int, template_name: str) -> str:
    return f"{template_name}-{objects.name(stateful_set)}-{index}"


def _build_claim(stateful_set: Object, name: str, template: Object) -> Object:
    """Builds a claim. By default, claims are kept after their pod and the StatefulSet are deleted."""
    wanted = template["metadata"]
    labels = {**(wanted.get("labels") or {}), **(objects.selector(stateful_set).get("matchLabels") or {})}
    metadata: dict[str, Any] = {"name": name, "namespace": objects.namespace(stateful_set), "labels": labels}
    metadata |= copy_object({part: wanted[part] for part in ("annotations", "finalizers") if wanted.get(part)})
    if _deletes_claims(stateful_set, "whenDeleted"):
        metadata["ownerReferences"] = [objects.controller_reference(STATEFUL_SETS, stateful_set)]
    spec = copy_object(spec_of(template))
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}


def create_pod(stateful_set: Object, index: int, revision: Object, claims: Mapping[str, Object]) -> list[Step]:
    """Returns the steps that create the missing claims and then the pod. `claims` are the existing ones, by name.

    If a claim is deleted soon, the pod needs a new one and must wait. The garbage collector deletes a claim whose owner,
    an earlier pod of the same name, is gone.
    """
    name = f"{objects.name(stateful_set)}-{index}"
    done, failed = build_pod_events(stateful_set, "Create", name)
    for claim in _existing_claims(stateful_set, index, claims):
        if any((owner["kind"], owner["name"]) == (PODS.kind, name) for owner in objects.owner_references(claim)):
            return []
        if is_deleting(claim):
            return [failed.filled(error=f"pvc {objects.name(claim)} is being deleted")]
    build = partial(_build_pod, stateful_set, index, revision)
    return [*create_claims(stateful_set, index, claims), Create(PODS, build, done, failed)]


def create_claims(stateful_set: Object, index: int, claims: Mapping[str, Object]) -> list[Step]:
    """Returns the steps that create the missing claims of a pod."""
    steps: list[Step] = []
    for name, template in _map_claim_templates(stateful_set, index).items():
        if name in claims:
            continue
        pod = f"Pod {objects.name(stateful_set)}-{index} in StatefulSet {objects.name(stateful_set)}"
        done = Emit(stateful_set, "Normal", "SuccessfulCreate", f"Create Claim {name} {pod} success")
        failed = Emit(
            stateful_set, "Warning", "FailedCreate", f"Create Claim {name} for {pod} failed error: {ERROR_TEXT}"
        )
        build = partial(_build_claim, stateful_set, name, template)
        steps.append(Create(PERSISTENT_VOLUME_CLAIMS, build, done, failed, ignore=frozenset({"AlreadyExists"})))
    return steps


def assign_claims(
    stateful_set: Object, index: int, pod: Object, claims: Mapping[str, Object], *, is_surplus: bool
) -> list[Step]:
    """Returns the updates that give a pod's claims the owners of the retention policy.

    `is_surplus` is true if the StatefulSet has fewer replicas now and does not need the pod.
    """
    references = objects.controller_reference(STATEFUL_SETS, stateful_set), objects.controller_reference(PODS, pod)
    uids = {(reference["kind"], reference["name"]): reference["uid"] for reference in references}
    wanted: list[Object] = []
    if is_surplus and _deletes_claims(stateful_set, "whenScaled"):
        wanted = [references[1]]
    elif _deletes_claims(stateful_set, "whenDeleted"):
        wanted = [references[0]]
    steps: list[Step] = []
    for claim in _existing_claims(stateful_set, index, claims):
        present = objects.owner_references(claim)
        others = [owner for owner in present if owner["uid"] not in uids.values()]
        if any((owner["kind"], owner["name"]) in uids for owner in others):
            continue  # it belongs to an earlier StatefulSet or pod of that name
        is_contested = any(owner.get("controller") for owner in others)
        ours = [] if is_contested else wanted
        if is_contested and wanted and status_of(pod).get("phase") == "Pending":
            text = (
                f"PersistentVolumeClaim {objects.name(claim)} has another controller, the retention policy is ignored"
            )
            steps.append(Emit(stateful_set, "Warning", "ConflictingController", text))
        if [owner for owner in present if owner["uid"] in uids.values()] != ours:
            changed = objects.copy_with(claim)
            changed["metadata"]["ownerReferences"] = others + ours
            steps.append(Update(PERSISTENT_VOLUME_CLAIMS, changed))
    return steps


def _existing_claims(stateful_set: Object, index: int, claims: Mapping[str, Object]) -> list[Object]:
    return [claims[name] for name in _map_claim_templates(stateful_set, index) if name in claims]


def _map_claim_templates(stateful_set: Object, index: int) -> dict[str, Object]:
    """Returns the templates by the names of a pod's claims. If two templates have the same name, the last one applies."""
    templates = spec_of(stateful_set).get("volumeClaimTemplates") or ()
    return {claim_name(stateful_set, index, objects.name(template)): template for template in templates}


def _deletes_claims(stateful_set: Object, event: str) -> bool:
    return (spec_of(stateful_set).get("persistentVolumeClaimRetentionPolicy") or {}).get(event) == "Delete"
