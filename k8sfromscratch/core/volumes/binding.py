"""Builds bound and unbound copies of volumes and claims.

    volume.spec.claimRef     names the claim, with its uid     written first: it decides which claim gets the volume
    claim.spec.volumeName    names the volume

If two writers choose the same volume, the resourceVersion of the copy lets only the first write succeed.
"""

from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.volume_fields import BIND_COMPLETED, BOUND_BY_CONTROLLER, claim_ref, is_reserved_for
from k8sfromscratch.core.patch.values import copy_object


def bind_volume(volume: Object, claim: Object) -> Object | None:
    """Returns a copy of the volume with a reference to the claim, or None if the volume already has it."""
    metadata, reference = claim["metadata"], claim_ref(volume)
    is_reserved = is_reserved_for(volume, claim)
    if is_reserved and reference is not None and reference.get("uid") == metadata["uid"]:
        return None
    bound = _copy(volume)
    bound["spec"]["claimRef"] = build_claim_ref(claim)
    if not is_reserved:
        _annotate(bound, BOUND_BY_CONTROLLER)
    return bound


def build_claim_ref(claim: Object) -> Object:
    metadata = claim["metadata"]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "namespace": metadata["namespace"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        "resourceVersion": metadata["resourceVersion"],
    }


def bind_claim(claim: Object, volume: Object) -> Object | None:
    """Returns a copy of the claim with the volume's name, or None if the claim is bound to the volume."""
    name = volume["metadata"]["name"]
    is_named = claim["spec"].get("volumeName") == name
    if is_named and BIND_COMPLETED in annotations_of(claim):
        return None
    bound = _copy(claim)
    bound["spec"]["volumeName"] = name
    if not is_named:
        _annotate(bound, BOUND_BY_CONTROLLER)
    _annotate(bound, BIND_COMPLETED)
    return bound


def unbind_volume(volume: Object) -> Object | None:
    """Returns a copy of the volume without the binding, or None if it has none. A user's reservation for a name stays."""
    reference = claim_ref(volume)
    if reference is None:
        return None
    free = _copy(volume)
    if BOUND_BY_CONTROLLER in annotations_of(volume):
        del free["spec"]["claimRef"]
        del free["metadata"]["annotations"][BOUND_BY_CONTROLLER]
    elif reference.get("uid"):
        free["spec"]["claimRef"] = {key: value for key, value in reference.items() if key != "uid"}
    else:
        return None
    return free


def _copy(obj: Object) -> Object:
    return {**obj, "metadata": copy_object(obj["metadata"]), "spec": dict(obj["spec"])}


def _annotate(obj: Object, key: str) -> None:
    obj["metadata"].setdefault("annotations", {}).setdefault(key, "yes")
