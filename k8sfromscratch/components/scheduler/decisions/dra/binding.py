"""Binding conditions: some devices must be attached to a node before a pod can use them, for example over a fabric.

scheduler allocates the device ─► its driver attaches it ─► and sets the conditions in `status.devices` of the claim
                                                            ─► scheduler binds the pod
"""

from k8sfromscratch.api.conditions import conditions_by_type
from k8sfromscratch.api.objects import Object, status_of


class BindingFailed(Exception):
    """The driver cannot attach a device."""


def has_conditions(claim: Object) -> bool:
    return any(result.get("bindingConditions") for result in _list_results(claim))


def is_attached(claim: Object) -> bool:
    """Returns whether all conditions of all devices are true. Raises BindingFailed."""
    devices = status_of(claim).get("devices") or ()
    for result in _list_results(claim):
        if not result.get("bindingConditions"):
            continue
        identity = [result[key] for key in ("driver", "pool", "device")]
        reported: Object = next((d for d in devices if [d["driver"], d["pool"], d["device"]] == identity), {})
        conditions = conditions_by_type(reported.get("conditions") or ())
        for name in result.get("bindingFailureConditions") or ():
            if (failure := conditions.get(name)) is not None and failure["status"] == "True":
                reason, message = failure.get("reason", ""), failure.get("message", "")
                raise BindingFailed(
                    f'claim {claim["metadata"]["name"]} binding failed: reason={reason}, message="{message}"'
                )
        if not all(name in conditions and conditions[name]["status"] == "True" for name in result["bindingConditions"]):
            return False
    return bool(_list_results(claim))


def _list_results(claim: Object) -> list[Object]:
    return (status_of(claim).get("allocation") or {}).get("devices", {}).get("results") or []
