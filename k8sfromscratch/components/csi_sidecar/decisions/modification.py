"""The change of a claim's VolumeAttributesClass: `status.modifyVolumeStatus` and the conditions that show its progress.

    spec.volumeAttributesClassName differs from status.currentVolumeAttributesClassName
      Pending      the class does not exist
      InProgress   the driver changes the volume
      Infeasible   the driver rejects the parameters; the user can select another class
    status.currentVolumeAttributesClassName = the new class, without a status and conditions

All functions except `find_target` return a new `status` of the claim.
"""

from k8sfromscratch.api.conditions import with_condition, without_condition
from k8sfromscratch.api.objects import Object, is_deleting, status_of

PENDING, IN_PROGRESS, INFEASIBLE = "Pending", "InProgress", "Infeasible"
MODIFYING, ERROR = "ModifyingVolume", "ModifyVolumeError"


def find_target(claim: Object) -> str:
    """Returns the class that a bound claim must get, or an empty string."""
    status, wanted = status_of(claim), str(claim["spec"].get("volumeAttributesClassName") or "")
    if status.get("phase") != "Bound" or is_deleting(claim):
        return ""
    attempt = status.get("modifyVolumeStatus")
    if not attempt and status.get("currentVolumeAttributesClassName") == wanted:
        return ""
    is_rejected = attempt and (attempt["status"], attempt["targetVolumeAttributesClassName"]) == (INFEASIBLE, wanted)
    return "" if is_rejected else wanted


def begin(claim: Object, target: str, phase: str, now: str) -> Object:
    """Starts or continues the change. `phase` is Pending or InProgress."""
    condition = {"type": MODIFYING, "status": "True", "lastTransitionTime": now}
    return _with_attempt(claim, target, phase, condition)


def fail(claim: Object, target: str, error: str, now: str, *, is_infeasible: bool) -> Object:
    message = f"failed to modify pvc with {error}"
    condition = {"type": ERROR, "status": "True", "message": message, "lastTransitionTime": now}
    return _with_attempt(claim, target, INFEASIBLE if is_infeasible else IN_PROGRESS, condition)


def finish(claim: Object, target: str) -> Object:
    status = {key: value for key, value in claim["status"].items() if key != "modifyVolumeStatus"}
    conditions = without_condition(without_condition(status.get("conditions") or [], MODIFYING), ERROR)
    return {**status, "currentVolumeAttributesClassName": target, "conditions": conditions}


def _with_attempt(claim: Object, target: str, phase: str, condition: Object) -> Object:
    status = claim["status"]
    attempt = {"targetVolumeAttributesClassName": target, "status": phase}
    conditions = with_condition(status.get("conditions") or [], condition)
    return {**status, "modifyVolumeStatus": attempt, "conditions": conditions}
