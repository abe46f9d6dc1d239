"""Extends the volumes of our own two classes, and emits an event for those that an external controller must extend.

`core.volumes.expansion` describes the steps. A local volume has no storage outside of its node, so the controller's part
is only the new capacity of the PersistentVolume.
"""

from dataclasses import replace
from datetime import datetime

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.core.plan import NOTHING, Emit, Plan, Update
from k8sfromscratch.core.volumes import expansion
from k8sfromscratch.core.volumes.provisioning import SIMULATED_FOLDER


def is_local(volume: Object | None) -> bool:
    provisioner = annotations_of(volume or {"metadata": {}}).get(volume_fields.PROVISIONED_BY)
    return provisioner in (volume_fields.LOCAL_PROVISIONER, volume_fields.SHARED_PROVISIONER)


def plan(claim: Object | None, volume: Object | None, now: datetime) -> Plan:
    if claim is None or not expansion.needs_controller(claim):
        return NOTHING
    if volume is None or not is_local(volume):
        message = "waiting for an external controller to expand this PVC"
        return Plan((Emit(claim, "Normal", "ExternalExpanding", message),))
    size = claim["spec"]["resources"]["requests"]["storage"]
    time = format_time(now)
    begin = _update_status(claim, expansion.begin(claim, expansion.CONTROLLER_RESIZES, time, size=size))
    is_simulated = volume["spec"].get("local", {}).get("path", "").startswith(SIMULATED_FOLDER)

    def report(begun: Object) -> Update:
        status = expansion.finish(begun, size) if is_simulated else expansion.wait_for_node(begun, time)
        return _update_status(begun, status)

    if volume_fields.capacity_of(volume) >= volume_fields.requested_size(claim):
        return Plan((report(begin.object),))
    larger = {**volume, "spec": {**volume["spec"], "capacity": {"storage": size}}}

    def extend(begun: Object) -> Update:
        return Update(PERSISTENT_VOLUMES, larger, then=lambda _: report(begun))

    # The claim comes first: clients take a larger volume whose claim shows no progress for a complete expansion.
    return Plan((replace(begin, then=extend),))


def _update_status(claim: Object, status: Object) -> Update:
    return Update(PERSISTENT_VOLUME_CLAIMS, {**claim, "status": status}, subresource="status")
