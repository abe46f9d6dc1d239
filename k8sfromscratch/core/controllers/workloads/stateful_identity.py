"""Identity of the pods in a StatefulSet: names, labels, DNS names and volume claims.

web-2    hostname web-2, subdomain = spec.serviceName, claim data-web-2 for the claim template `data`

`persistentVolumeClaimRetentionPolicy` decides about the owners of a claim. The garbage collector deletes the claim after
its last owner:

    whenDeleted: Delete    the StatefulSet owns the claims
    whenScaled: Delete     a pod that is removed by scaling down owns its claims; the StatefulSet no longer does
"""

import re
from collections.abc import Mapping
from functools import partial
from typing import Any

from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS, STATEFUL_SETS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.plan import Create, Emit, Patch, Step
from k8sfromscratch.core.controllers.workloads.history import REVISION_HASH, template_of
from k8sfromscratch.core.patch.values import copy_object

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
    del pod["metadata"]["generateName"]
    pod["metadata"]["name"] = name
    pod["metadata"]["labels"] = {
        **labels_of(pod),
        POD_NAME: name,
        POD_INDEX: str(index),
        REVISION_HASH: objects.name(revision),
    }
    spec = pod["spec"]
    spec["hostname"] = name
    if spec_of(stateful_set).get("serviceName"):
        spec["subdomain"] = spec_of(stateful_set)["serviceName"]
    names = [claim["metadata"]["name"] for claim in spec_of(stateful_set).get("volumeClaimTemplates") or ()]
    claims = {volume: claim_name(stateful_set, index, volume) for volume in names}
    if claims:
        others = [volume for volume in spec.get("volumes") or () if volume["name"] not in claims]
        spec["volumes"] = others + [
            {"name": volume, "persistentVolumeClaim": {"claimName": claim}} for volume, claim in claims.items()
        ]
    return pod


def claim_name(stateful_set: Object, index: int, template_name: str) -> str:
    return f"{template_name}-{objects.name(stateful_set)}-{index}"


def _build_claim(stateful_set: Object, name: str, template: Object) -> Object:
    """Builds a claim. By default, claims are kept after their pod and the StatefulSet are deleted."""
    wanted = template["metadata"]
    labels = {**(wanted.get("labels") or {}), **(objects.selector(stateful_set).get("matchLabels") or {})}
    metadata: dict[str, Any] = {"name": name, "namespace": objects.namespace(stateful_set), "labels": labels}
    if wanted.get("annotations"):
        metadata["annotations"] = dict(wanted["annotations"])
    if _deletes_claims(stateful_set, "whenDeleted"):
        metadata["ownerReferences"] = [_reference(STATEFUL_SETS, stateful_set)]
    spec = copy_object(spec_of(template))
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}


def create_pod(stateful_set: Object, index: int, revision: Object, claims: Mapping[str, Object]) -> list[Step]:
    """Returns the steps that create the missing claims and then the pod. `claims` are the existing ones, by name."""
    text = f"Pod {objects.name(stateful_set)}-{index} in StatefulSet {objects.name(stateful_set)}"
    done = Emit(stateful_set, "Normal", "SuccessfulCreate", f"create {text} successful")
    failed = Emit(stateful_set, "Warning", "FailedCreate", f"create {text} failed error: {{error}}")
    build = partial(_build_pod, stateful_set, index, revision)
    return [*create_claims(stateful_set, index, claims), Create(PODS, build, done, failed)]


def create_claims(stateful_set: Object, index: int, claims: Mapping[str, Object]) -> list[Step]:
    """Returns the steps that create the missing claims of a pod."""
    steps: list[Step] = []
    for template in spec_of(stateful_set).get("volumeClaimTemplates") or ():
        name = claim_name(stateful_set, index, objects.name(template))
        if name in claims:
            continue
        text = f"Claim {name} Pod {objects.name(stateful_set)}-{index} in StatefulSet {objects.name(stateful_set)}"
        done = Emit(stateful_set, "Normal", "SuccessfulCreate", f"create {text} success")
        failed = Emit(stateful_set, "Warning", "FailedCreate", f"create {text} failed error: {{error}}")
        build = partial(_build_claim, stateful_set, name, template)
        steps.append(Create(PERSISTENT_VOLUME_CLAIMS, build, done, failed, ignore=frozenset({"AlreadyExists"})))
    return steps


def has_ending_claim(stateful_set: Object, index: int, claims: Mapping[str, Object]) -> bool:
    """Returns whether a claim of a missing pod is deleted soon. The new pod needs a new claim, so it must wait.

    The garbage collector deletes a claim whose owner, an earlier pod of the same name, is gone.
    """
    return any(
        is_deleting(claim) or any(reference["kind"] == "Pod" for reference in objects.owner_references(claim))
        for claim in _existing_claims(stateful_set, index, claims)
    )


def assign_claims(
    stateful_set: Object, index: int, pod: Object, claims: Mapping[str, Object], *, is_surplus: bool
) -> list[Step]:
    """Returns the patches that give a pod's claims the owners of the retention policy.

    `is_surplus` is true if the StatefulSet has fewer replicas now and does not need the pod.
    """
    is_pod_owner = is_surplus and _deletes_claims(stateful_set, "whenScaled")
    wanted = [_reference(PODS, pod)] if is_pod_owner else []
    if _deletes_claims(stateful_set, "whenDeleted") and not is_pod_owner:
        wanted.append(_reference(STATEFUL_SETS, stateful_set))
    uids = {reference["uid"] for reference in wanted}
    steps: list[Step] = []
    for claim in _existing_claims(stateful_set, index, claims):
        present = objects.owner_references(claim)
        ours = {reference["uid"] for reference in present} & {objects.uid(stateful_set), objects.uid(pod)}
        if ours == uids:
            continue
        metadata = {
            "uid": objects.uid(claim),
            "resourceVersion": claim["metadata"]["resourceVersion"],
            "ownerReferences": [reference for reference in present if reference["uid"] not in ours] + wanted,
        }
        name = objects.name(claim)
        steps.append(Patch(PERSISTENT_VOLUME_CLAIMS, objects.namespace(claim), name, {"metadata": metadata}))
    return steps


def _existing_claims(stateful_set: Object, index: int, claims: Mapping[str, Object]) -> list[Object]:
    templates = spec_of(stateful_set).get("volumeClaimTemplates") or ()
    names = [claim_name(stateful_set, index, template["metadata"]["name"]) for template in templates]
    return [claims[name] for name in names if name in claims]


def _deletes_claims(stateful_set: Object, event: str) -> bool:
    return (spec_of(stateful_set).get("persistentVolumeClaimRetentionPolicy") or {}).get(event) == "Delete"


def _reference(resource: Resource, owner: Object) -> dict[str, Any]:
    return {
        "apiVersion": resource.api_version,
        "kind": resource.kind,
        "name": objects.name(owner),
        "uid": objects.uid(owner),
    }
