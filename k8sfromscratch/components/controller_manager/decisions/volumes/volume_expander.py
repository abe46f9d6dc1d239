"""Emits an event for each claim whose volume an external controller must extend. `core.volumes.expansion` describes its steps."""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.plan import NOTHING, Emit, Plan
from k8sfromscratch.core.volumes import expansion


def plan(claim: Object | None) -> Plan:
    if claim is None or not expansion.needs_controller(claim):
        return NOTHING
    message = "waiting for an external controller to expand this PVC"
    return Plan((Emit(claim, "Normal", "ExternalExpanding", message),))
