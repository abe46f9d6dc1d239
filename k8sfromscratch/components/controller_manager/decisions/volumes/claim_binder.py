"""Persistent volume binder, part 1: binds claims to volumes, and requests new volumes from provisioners.

    claim names a volume ───────────────────────► bind both, if the volume is free and fits
    a volume is reserved for the claim ─────────► bind both
    class with WaitForFirstConsumer, no node ───► wait: the scheduler chooses the volume together with the node
    a free volume fits ─────────────────────────► bind both
    otherwise ──────────────────────────────────► write the provisioner's name on the claim, and wait for its volume

Binding needs four writes: the spec and the status of both objects. One plan writes the specs, the volume first. The
next plan writes the statuses. `volume_binder` is part 2.
"""

from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Any

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.volumes.volume_binder import set_phase
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Emit, Plan, Step, Update
from k8sfromscratch.core.volumes import shared
from k8sfromscratch.core.volumes.binding import bind_claim, bind_volume
from k8sfromscratch.core.volumes.matching import explain_mismatch, find_reserved_volume, fitting_volumes
from k8sfromscratch.core.volumes.provisioning import is_unrequested

REMINDER_S = 300.0
"""Interval at which the event of a waiting claim is repeated. Events expire after an hour."""


@record
class Surroundings:
    """The objects that decide about one claim."""

    named: Object | None = None
    """The volume in `spec.volumeName`, if it exists."""
    reserved: Sequence[Object] = ()
    """Volumes whose `claimRef` names the claim."""
    free: Sequence[Object] = ()
    """Volumes of the claim's class without a `claimRef`."""
    classes: Mapping[str, Object] = field(default_factory=dict)
    """Storage classes by name. They include the claim's class, the default ones, and `shared`."""
    pods: Sequence[Object] = ()
    """Pods that use the claim."""


def plan(claim: Object | None, around: Surroundings, now: str) -> Plan:
    """Returns the next steps for a claim. `now` is the time in the API's format."""
    if claim is None:
        return NOTHING
    if volume_fields.BIND_COMPLETED in annotations_of(claim):
        return _plan_bound_claim(claim, around.named, now)
    if is_deleting(claim):
        return NOTHING
    if claim["spec"].get("volumeName"):
        return _plan_claim_with_volume_name(claim, around.named, now)
    storage_class = around.classes.get(volume_fields.storage_class_of(claim))
    is_delayed = volume_fields.is_binding_delayed(storage_class)
    volume = find_reserved_volume(claim, around.reserved)
    if volume is None and not is_delayed:
        volume = next(iter(fitting_volumes(claim, around.free)), None)
    if volume is not None:
        return _bind(claim, volume, now)
    for planted in (volume for volume in around.reserved if is_unrequested(volume, claim)):
        text = (
            f'volume "{objects.name(planted)}" is on the node {annotations_of(planted)[volume_fields.LOCAL_NODE]}, from'
            " which the claim did not request it; check this node, and delete the volume"
        )
        return _wait(claim, "Warning", "FailedBinding", text)
    default = None if volume_fields.has_class(claim) else shared.find_default_class(claim, around.classes.values())
    if default is not None:
        spec = {**claim["spec"], "storageClassName": objects.name(default)}
        return Plan((Update(PERSISTENT_VOLUME_CLAIMS, objects.copy_with(claim, spec=spec)),))
    if is_delayed and volume_fields.SELECTED_NODE not in annotations_of(claim):
        if shared.needs_shared_class(claim, storage_class):
            text = f'failed to provision volume with StorageClass "{volume_fields.storage_class_of(claim)}"'
            return _wait(claim, "Warning", "ProvisioningFailed", f"{text}: {shared.explain_local_class(claim)}")
        return _wait(claim, "Normal", *_explain_delay(around.pods))
    return _request_volume(claim, storage_class)


def _plan_bound_claim(claim: Object, volume: Object | None, now: str) -> Plan:
    """Completes the binding. A claim whose volume is gone or belongs to another claim is lost for good."""
    if not claim["spec"].get("volumeName"):
        return _lose(
            claim, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!"
        )
    if volume is None or (status_of(claim).get("phase") == "Lost" and is_unrequested(volume, claim)):
        return _lose(claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
    reference = volume_fields.claim_ref(volume)
    if reference is not None and reference.get("uid") != objects.uid(claim):
        text = "Two claims are bound to the same volume, this one is bound incorrectly"
        return _lose(claim, "ClaimMisbound", text)
    return _bind(claim, volume, now)


def _plan_claim_with_volume_name(claim: Object, volume: Object | None, now: str) -> Plan:
    if volume is None:
        return _set_pending(claim)
    if volume_fields.is_reserved_for(volume, claim):
        return _bind(claim, volume, now)
    name = objects.name(volume)
    if volume_fields.claim_ref(volume) is not None:
        return _wait(claim, "Warning", "FailedBinding", f'volume "{name}" already bound to a different claim.')
    if mismatch := explain_mismatch(volume, claim):
        return _wait(claim, "Warning", "VolumeMismatch", f'Cannot bind to requested volume "{name}": {mismatch}')
    return _bind(claim, volume, now)


def _request_volume(claim: Object, storage_class: Object | None) -> Plan:
    """Writes the provisioner's name on the claim. Reports an event if no provisioner can help."""
    name = volume_fields.storage_class_of(claim)
    if not name:
        text = "no persistent volumes available for this claim and no storage class is set"
        return _wait(claim, "Normal", "FailedBinding", text)
    if storage_class is None:
        advice = f": {shared.SETTING}" if name == volume_fields.SHARED_CLASS else ""
        return _wait(claim, "Warning", "ProvisioningFailed", f'storageclass.storage.k8s.io "{name}" not found{advice}')
    provisioner = storage_class.get("provisioner", "")
    if provisioner.startswith("kubernetes.io/"):
        return _wait(claim, "Warning", "ProvisioningFailed", f"no volume plugin matched name: {provisioner}")
    annotations = annotations_of(claim)
    if any(annotations.get(key) != provisioner for key in volume_fields.PROVISIONERS):
        changed = objects.copy_with(claim)
        changed["metadata"]["annotations"] = {**annotations, **dict.fromkeys(volume_fields.PROVISIONERS, provisioner)}
        return Plan((Update(PERSISTENT_VOLUME_CLAIMS, changed),))
    text = (
        f"Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the"
        " system administrator. If volume creation is delayed, please verify that the provisioner is running and"
        " correctly registered."
    )
    return _wait(claim, "Normal", "ExternalProvisioning", text)


def _explain_delay(pods: Sequence[Object]) -> tuple[str, str]:
    """Returns the reason and the message of the event for a claim that waits for its first pod."""
    waiting = sorted(
        objects.name(pod) for pod in pods if objects.is_pod_active(pod) and not spec_of(pod).get("nodeName")
    )
    if not waiting:
        return "WaitForFirstConsumer", "waiting for first consumer to be created before binding"
    noun = "pod" if len(waiting) == 1 else "pods"
    return "WaitForPodScheduled", f"waiting for {noun} {','.join(waiting)} to be scheduled"


def _bind(claim: Object, volume: Object, now: str) -> Plan:
    bound_volume, bound_claim = bind_volume(volume, claim), bind_claim(claim, volume)
    steps: list[Step] = []
    if bound_volume is not None:
        steps.append(Update(PERSISTENT_VOLUMES, bound_volume))
    else:
        steps += set_phase(volume, "Bound", now)
    if bound_claim is not None:
        steps.append(Update(PERSISTENT_VOLUME_CLAIMS, bound_claim))
    else:
        steps += _set_status(claim, _build_bound_status(claim, volume))
    return Plan(tuple(steps))


def _build_bound_status(claim: Object, volume: Object) -> dict[str, Any]:
    """Returns the status of a bound claim.

    Its capacity is that of the file system, which can be smaller than a resized volume: the kubelet extends it until both
    are equal. The binder therefore sets the capacity only once.
    """
    status = {**status_of(claim), "phase": "Bound", "accessModes": list(volume_fields.access_modes(volume))}
    if status_of(claim).get("phase") != "Bound":
        status["capacity"] = dict(volume["spec"].get("capacity") or {})
        if before := annotations_of(volume).get(volume_fields.SIZE_BEFORE_EXPANSION):
            status["capacity"]["storage"] = before
        if volume["spec"].get("volumeAttributesClassName"):
            status["currentVolumeAttributesClassName"] = volume["spec"]["volumeAttributesClassName"]
    return status


def _set_pending(claim: Object) -> Plan:
    return Plan(_set_status(claim, _without_volume(claim, "Pending")))


def _wait(claim: Object, kind: Any, reason: str, message: str) -> Plan:
    """Reports why the claim has no volume, and repeats the event while this is so."""
    steps = _set_status(claim, _without_volume(claim, "Pending"))
    return Plan((*steps, Emit(claim, kind, reason, message)), requeue_after_s=REMINDER_S)


def _lose(claim: Object, reason: str, message: str) -> Plan:
    done = Emit(claim, "Warning", reason, message)
    return Plan(_set_status(claim, _without_volume(claim, "Lost"), done))


def _without_volume(claim: Object, phase: str) -> dict[str, Any]:
    status = {**status_of(claim), "phase": phase}
    for key in ("accessModes", "capacity", "currentVolumeAttributesClassName"):
        status.pop(key, None)
    return status


def _set_status(claim: Object, status: Mapping[str, Any], done: Emit | None = None) -> tuple[Step, ...]:
    if status == status_of(claim):
        return ()
    changed = objects.copy_with(claim, status=dict(status))
    return (Update(PERSISTENT_VOLUME_CLAIMS, changed, subresource="status", done=done),)
