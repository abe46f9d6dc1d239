"""Persistent volume binder, part 2: the phases of volumes, and what happens to a volume after its claim.

claimRef         the claim                   phase        next
none, no uid     does not matter             Available    `claim_binder` can bind it
with uid         exists, names the volume    Bound
with uid         exists, names none          unchanged    `claim_binder` completes the binding
with uid         names another volume        Available    remove the reference; delete a provisioned volume
with uid         is gone                     Released     Retain: keep volume and data for the administrator
                                                          Delete: the provisioner deletes the storage, then the volume

A provisioner of local volumes may delete only the volumes of its own node. The binder deletes those of removed nodes.
"""

from collections.abc import Callable
from datetime import datetime
from typing import Literal

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, status_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUMES
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Delete, Emit, Plan, Step, Update
from k8sfromscratch.core.volumes.binding import unbind_volume
from k8sfromscratch.core.volumes.matching import has_same_mode
from k8sfromscratch.core.volumes.provisioning import FINALIZER, must_delete

Phase = Literal["Available", "Bound", "Released", "Failed"]
NODE_CHECK_S = 60.0
"""Time between the checks of a released local volume. A node that only registers again is back before the first one."""


def plan(volume: Object | None, claim: Object | None, now: str) -> Plan:
    """Returns the next steps for a volume.

    `claim` is the claim that `claimRef` names, or None if it is gone. `is_claim_missing` decides whether the cache is
    sufficient to know this. `now` is the time in the API's format.
    """
    if volume is None:
        return NOTHING
    reference = volume_fields.claim_ref(volume)
    if reference is None or not reference.get("uid"):
        return Plan(set_phase(volume, "Available", now))
    if claim is None or objects.uid(claim) != reference["uid"]:
        return _plan_released_volume(volume, now)
    volume_name = claim["spec"].get("volumeName")
    if volume_name == objects.name(volume):
        return Plan(set_phase(volume, "Bound", now))
    if volume_name:
        return _plan_superfluous_volume(volume, now)
    return NOTHING if has_same_mode(volume, claim) else _report_wrong_mode(volume, claim)


def plan_local_deletion(volume: Object, has_node: Callable[[str], bool], now: datetime) -> Plan | None:
    """Deletes the object of a released local volume if its node was removed, since no provisioner reaches its storage.

    Returns None unless the volume waits for the provisioner of a node. `has_node` returns whether a Node exists.
    """
    node = annotations_of(volume).get(volume_fields.LOCAL_NODE)
    provisioner = annotations_of(volume).get(volume_fields.PROVISIONED_BY)
    if node is None or provisioner is None or not must_delete(volume, provisioner):
        return None
    released = parse_optional_time(status_of(volume).get("lastPhaseTransitionTime"))
    if has_node(node) or (released is not None and (now - released).total_seconds() < NODE_CHECK_S):
        return Plan(requeue_after_s=NODE_CHECK_S, is_routine=True)
    metadata = volume["metadata"]
    if not is_deleting(volume):
        return Plan((Delete(PERSISTENT_VOLUMES, None, metadata["name"], metadata["uid"], metadata["resourceVersion"]),))
    if FINALIZER not in (metadata.get("finalizers") or ()):
        return NOTHING
    changed = objects.copy_with(volume)
    changed["metadata"]["finalizers"] = [name for name in metadata["finalizers"] if name != FINALIZER]
    return Plan((Update(PERSISTENT_VOLUMES, changed),))


def is_claim_missing(volume: Object, claim: Object | None) -> bool:
    """Returns whether the volume would be released because of this cached claim.

    The caller must then read the claim from the apiserver: a cache can lack a new claim, and releasing its volume would
    delete the data.
    """
    reference = volume_fields.claim_ref(volume)
    if reference is None or not reference.get("uid") or _is_released(volume):
        return False
    return claim is None or objects.uid(claim) != reference["uid"]


def set_phase(volume: Object, phase: Phase, now: str, message: str = "", done: Emit | None = None) -> tuple[Step, ...]:
    """Returns the update of the volume's phase, or no step if it has the phase."""
    status = status_of(volume)
    if status.get("phase") == phase:
        return ()
    changed = {key: value for key, value in status.items() if key not in ("message", "reason")}
    changed |= {"phase": phase, "lastPhaseTransitionTime": now, **({"message": message} if message else {})}
    updated = objects.copy_with(volume, status=changed)
    return (Update(PERSISTENT_VOLUMES, updated, subresource="status", done=done),)


def _is_released(volume: Object) -> bool:
    """Returns whether the volume's claim is known to be gone.

    The phase of a volume that could not be deleted is Failed instead of Released, so that the user sees it.
    """
    return status_of(volume).get("phase") in ("Released", "Failed")


def _plan_released_volume(volume: Object, now: str) -> Plan:
    if not _is_released(volume):
        return Plan(set_phase(volume, "Released", now))
    policy = volume["spec"].get("persistentVolumeReclaimPolicy")
    if policy == "Delete" and not _has_external_deleter(volume):
        name = objects.name(volume)
        text = f'error getting deleter volume plugin for volume "{name}": no deletable volume plugin matched'
        return _fail(volume, "VolumeFailedDelete", text, now)
    if policy == "Recycle":
        return _fail(volume, "VolumeFailedRecycle", "No recycler plugin found for the volume!", now)
    return NOTHING


def _has_external_deleter(volume: Object) -> bool:
    return bool(annotations_of(volume).get(volume_fields.PROVISIONED_BY)) or "csi" in volume["spec"]


def _plan_superfluous_volume(volume: Object, now: str) -> Plan:
    """Releases a volume whose claim is bound to another one. Deletes it if it was created for this claim."""
    is_provisioned = volume_fields.PROVISIONED_BY in annotations_of(volume)
    if is_provisioned and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete":
        return _plan_released_volume(volume, now)
    free = unbind_volume(volume)
    return NOTHING if free is None else Plan((Update(PERSISTENT_VOLUMES, free),))


def _report_wrong_mode(volume: Object, claim: Object) -> Plan:
    about_volume = (
        f'Cannot bind PersistentVolume to requested PersistentVolumeClaim "{objects.name(claim)}" due to incompatible'
        " volumeMode."
    )
    about_claim = (
        f'Cannot bind PersistentVolume "{objects.name(volume)}" to requested PersistentVolumeClaim due to incompatible'
        " volumeMode."
    )
    return Plan(
        (
            Emit(volume, "Warning", "VolumeMismatch", about_volume),
            Emit(claim, "Warning", "VolumeMismatch", about_claim),
        )
    )


def _fail(volume: Object, reason: str, message: str, now: str) -> Plan:
    return Plan(set_phase(volume, "Failed", now, message, Emit(volume, "Warning", reason, message)))
