"""The expansion of a claim: `status.allocatedResourceStatuses` and the conditions that show its progress.

    spec.requests > status.capacity
      resizer  ControllerResizeInProgress ─► the driver extends the storage ─► spec.capacity of the volume
                 └► ControllerResizeInfeasible: the size is not possible; the user can request a smaller one
      resizer  NodeResizePending            only if the node must extend a file system or a device
      kubelet  NodeResizeInProgress ─► the driver extends it on the node
                 └► NodeResizeInfeasible
    status.capacity = the new size, without a status and conditions

All functions return a new `status` of the claim.
"""

from collections.abc import Mapping

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import with_condition, without_condition
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, status_of
from k8sfromscratch.api.quantity import parse_quantity

RESIZING, NODE_PENDING = "Resizing", "FileSystemResizePending"
CONTROLLER_ERROR, NODE_ERROR = "ControllerResizeError", "NodeResizeError"
CONDITIONS = (RESIZING, NODE_PENDING, CONTROLLER_ERROR, NODE_ERROR)

CONTROLLER_RESIZES, CONTROLLER_INFEASIBLE = "ControllerResizeInProgress", "ControllerResizeInfeasible"
NODE_WAITS, NODE_RESIZES, NODE_INFEASIBLE = "NodeResizePending", "NodeResizeInProgress", "NodeResizeInfeasible"

NOT_REQUIRED = "volume.kubernetes.io/node-expansion-not-required"
"""On a claim: the resizer has completed the expansion, and the kubelet must not repeat it."""
PENDING_TEXT = "Waiting for user to (re-)start a pod to finish file system resize of volume on node."


def find_phase(claim: Object) -> str:
    """Returns the status of the expansion, such as `NodeResizePending`, or an empty string."""
    return str((status_of(claim).get("allocatedResourceStatuses") or {}).get("storage") or "")


def needs_controller(claim: Object) -> bool:
    """Returns whether the resizer must extend the storage of a bound claim."""
    status = status_of(claim)
    present = (status.get("capacity") or {}).get("storage")
    if status.get("phase") != "Bound" or present is None or is_deleting(claim):
        return False
    requested, phase = volume_fields.requested_size(claim), find_phase(claim)
    if requested <= parse_quantity(str(present)) or phase in (NODE_WAITS, NODE_RESIZES):
        return False
    allocated = (status.get("allocatedResources") or {}).get("storage")
    is_same = allocated is not None and parse_quantity(str(allocated)) == requested
    return not (is_same and phase in (CONTROLLER_INFEASIBLE, NODE_INFEASIBLE))


def needs_node(claim: Object, volume: Object) -> bool:
    """Returns whether the kubelet must extend the volume on its node."""
    is_other_turn = find_phase(claim) in (CONTROLLER_RESIZES, CONTROLLER_INFEASIBLE, NODE_INFEASIBLE)
    if is_other_turn or NOT_REQUIRED in annotations_of(claim):
        return False
    present = (status_of(claim).get("capacity") or {}).get("storage")
    return present is not None and volume_fields.capacity_of(volume) > parse_quantity(str(present))


def is_withdrawn(claim: Object) -> bool:
    """Returns whether the user has lowered the request that an expansion serves. The volume itself can be rounded up.

    The resizer accepts the new request only after the kubelet has reported the earlier one as not possible.
    """
    allocated = (status_of(claim).get("allocatedResources") or {}).get("storage")
    return allocated is not None and volume_fields.requested_size(claim) < parse_quantity(str(allocated))


def has_obsolete_size(claim: Object, volume: Object) -> bool:
    """Returns whether the volume still has the annotation with its former size after the expansion is complete."""
    present = (status_of(claim).get("capacity") or {}).get("storage")
    has_size = volume_fields.SIZE_BEFORE_EXPANSION in annotations_of(volume)
    return has_size and present is not None and parse_quantity(str(present)) >= volume_fields.capacity_of(volume)


def begin(claim: Object, phase: str, now: str, *, size: str | None = None) -> Object:
    """Starts or continues the expansion. `size` is the new size if it has changed."""
    status = _with_phase(claim, phase)
    if size is not None:
        status["allocatedResources"] = {**(status.get("allocatedResources") or {}), "storage": size}
    dropped = CONDITIONS if size is not None else ()
    return _with_condition(status, {"type": RESIZING}, now, dropped)


def wait_for_node(claim: Object, now: str) -> Object:
    return _with_condition(_with_phase(claim, NODE_WAITS), {"type": NODE_PENDING, "message": PENDING_TEXT}, now)


def fail(claim: Object, phase: str, error: str, now: str) -> Object:
    """Reports an error. `phase` is that of a size that is not possible, or an empty string to try again."""
    status = _with_phase(claim, phase) if phase else dict(status_of(claim))
    is_on_node = find_phase(claim) in (NODE_WAITS, NODE_RESIZES)
    condition = {
        "type": NODE_ERROR if is_on_node else CONTROLLER_ERROR,
        "message": f"failed to expand pvc with {error}",
    }
    return _with_condition(status, condition, now)


def finish(claim: Object, size: str) -> Object:
    """Ends the expansion. `size` is the present capacity."""
    status = dict(status_of(claim))
    phases = dict(status.pop("allocatedResourceStatuses", None) or {})
    phases.pop("storage", None)
    if phases:
        status["allocatedResourceStatuses"] = phases
    status["capacity"] = {**(status.get("capacity") or {}), "storage": size}
    return {**status, "conditions": _remove(status, CONDITIONS)}


def _with_phase(claim: Object, phase: str) -> Object:
    status = dict(status_of(claim))
    status["allocatedResourceStatuses"] = {**(status.get("allocatedResourceStatuses") or {}), "storage": phase}
    return status


def _with_condition(status: Object, condition: Mapping[str, str], now: str, dropped: tuple[str, ...] = ()) -> Object:
    """Adds a condition with the status True, or replaces that of the same type. Removes the types in `dropped`."""
    wanted = {**condition, "status": "True", "lastTransitionTime": now}
    others = tuple(kind for kind in dropped if kind != condition["type"])
    return {**status, "conditions": with_condition(_remove(status, others), wanted)}


def _remove(status: Object, kinds: tuple[str, ...]) -> list[Object]:
    conditions: list[Object] = status.get("conditions") or []
    for kind in kinds:
        conditions = without_condition(conditions, kind)
    return conditions
