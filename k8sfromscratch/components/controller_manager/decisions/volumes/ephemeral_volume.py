"""Generic ephemeral volumes: creates the claim of each `ephemeral` volume in a pod.

The pod is the claim's controller, so the garbage collector deletes the claim after the pod. A claim with the same name
that belongs to another owner is never used: the pod then waits until a user has deleted it.
"""

from k8sfromscratch.api.objects import Object, is_deleting, key_of, metadata_of, spec_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PODS
from k8sfromscratch.api.volume_fields import ephemeral_claim_name, is_owned_by_pod
from k8sfromscratch.core import objects
from k8sfromscratch.core.patch.values import copy_object
from k8sfromscratch.core.plan import ERROR_TEXT, NOTHING, Create, Emit, Plan, Step

RETRY_S = 15.0
"""Time until a pod whose claim has another owner is checked again."""


def plan(pod: Object | None, claims: dict[str, Object]) -> Plan:
    """Returns the steps that create the pod's missing claims. `claims` are the existing ones of its volumes, by name."""
    if pod is None or is_deleting(pod):
        return NOTHING
    steps: list[Step] = []
    has_foreign_claim = False
    for volume in spec_of(pod).get("volumes") or ():
        if "ephemeral" not in volume:
            continue
        name = ephemeral_claim_name(pod, volume)
        claim = claims.get(name)
        if claim is None:
            failed = _problem(pod, volume, f"create PVC {name}: {ERROR_TEXT}")
            steps.append(Create(PERSISTENT_VOLUME_CLAIMS, _build_claim(pod, volume, name), failed=failed))
        elif not is_owned_by_pod(claim, objects.uid(pod)):
            has_foreign_claim = True
            text = f"PVC {key_of(claim)} was not created for pod {key_of(pod)} (pod is not owner)"
            steps.append(_problem(pod, volume, text))
    return Plan(tuple(steps), requeue_after_s=RETRY_S if has_foreign_claim else None)


def _build_claim(pod: Object, volume: Object, name: str) -> Object:
    template = volume["ephemeral"].get("volumeClaimTemplate") or {}
    wanted = metadata_of(template)
    metadata = {
        "name": name,
        "namespace": objects.namespace(pod),
        "ownerReferences": [objects.controller_reference(PODS, pod)],
        **{part: dict(wanted[part]) for part in ("labels", "annotations") if wanted.get(part)},
    }
    spec = copy_object(spec_of(template))
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}


def _problem(pod: Object, volume: Object, text: str) -> Emit:
    return Emit(pod, "Warning", "FailedBinding", f"ephemeral volume {volume['name']}: {text}")
