"""Attach/detach controller: decides which CSI volumes and shared volumes are attached to a node.

A VolumeAttachment requests that a volume is attached. The driver's attacher reacts to it, and sets `status.attached`.

    a pod on the node needs the volume     create the VolumeAttachment ─► attached ─► add to `volumesAttached` of the node
    no pod on the node needs the volume    the node has released it ─► remove from `volumesAttached` ─► delete it

The kubelet mounts only volumes in `volumesAttached`, and reports those that it uses in `volumesInUse`. The controller
first removes a volume from the former list, and deletes the VolumeAttachment in a later plan if the volume is still not in
the latter list. So neither side acts on an outdated list.

A node that fails cannot release its volumes. They are detached after six minutes, or at once if an administrator sets the
taint `node.kubernetes.io/out-of-service`.

A shared volume has no attacher, so it is attached as soon as its VolumeAttachment exists. Nothing can take it away from a
node that still runs. It is therefore never detached after a time, or because its Node was deleted.

Other clients can create VolumeAttachments too. The controller ignores them (`is_managed`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import field
from datetime import datetime, timedelta

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.registry import NODES, VOLUME_ATTACHMENTS
from k8sfromscratch.api.times import parse_time, seconds_until
from k8sfromscratch.common.records import record
from k8sfromscratch.components.controller_manager.decisions.nodes.taints import OUT_OF_SERVICE, taints_of
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Create, Delete, Emit, Patch, Plan, Step, earliest
from k8sfromscratch.core.volumes import csi, shared

FORCE_DETACH_S = 360.0
ATTACH_TIMEOUT_S = 120.0
"""Time after which pods get an event if no attacher has responded."""


@record
class WantedVolume:
    """A persistent volume that pods on the node need."""

    volume: Object
    pods: Sequence[Object]
    other_attachments: Sequence[Object] = ()
    """Its VolumeAttachments for other nodes."""
    other_pods: Sequence[Object] = ()
    """Pods on other nodes that need the volume."""


@record
class NodeVolumes:
    """The volumes of one node. `node` is None if it was deleted. Keys are the names of managed VolumeAttachments."""

    name: str
    node: Object | None
    wanted: Mapping[str, WantedVolume]
    attachments: Mapping[str, Object]
    unused_since: Mapping[str, datetime] = field(default_factory=dict)
    """When the controller first saw that no pod needs a volume which is attached."""


def must_attach(volume: Object, csi_driver: Object | None) -> bool:
    """Returns whether a volume must be attached to nodes. `csi_driver` is the CSIDriver of the volume, if it exists."""
    return shared.is_exclusive(volume) or ("csi" in volume["spec"] and csi.is_attach_required(csi_driver))


def is_managed(attachment: Object) -> bool:
    """Returns whether a VolumeAttachment has the form of those that the controller creates.

    Upstream's controller remembers its own in memory. The form is still known after a restart, even without the volume.
    """
    return csi.is_attachment_name(objects.name(attachment)) and "persistentVolumeName" in attachment["spec"]["source"]


def needs_volumes(pod: Object) -> bool:
    """Returns whether the pod's volumes must stay attached: its containers have not ended."""
    if is_terminal(pod):
        return False
    containers = status_of(pod).get("containerStatuses") or ()
    return not is_deleting(pod) or any("running" in (c.get("state") or {}) for c in containers)


def attachment_of(volume: Object, node_name: str) -> str:
    return csi.attachment_name(*_identify(volume), node_name)


def _identify(volume: Object) -> tuple[str, str]:
    """Returns the driver and the handle."""
    if volume_fields.is_shared(volume):
        return volume_fields.SHARED_PROVISIONER, objects.name(volume)
    return volume["spec"]["csi"]["driver"], volume["spec"]["csi"]["volumeHandle"]


def plan(state: NodeVolumes, now: datetime, *, is_forced_after_timeout: bool = True) -> Plan:
    """Returns the next steps for one node."""
    reported, in_use = _read_names(state, "volumesAttached"), _read_names(state, "volumesInUse")
    steps = _plan_missing(state)
    waits_s: list[float | None] = []
    attached: dict[str, str] = {}
    """The volumes that the node may use: name of the VolumeAttachment -> unique name."""
    is_out_of_service = state.node is not None and any(t["key"] == OUT_OF_SERVICE for t in taints_of(state.node))
    for name, attachment in state.attachments.items():
        if is_deleting(attachment):
            continue
        is_shared = attachment["spec"]["attacher"] == volume_fields.SHARED_PROVISIONER
        if name in state.wanted:
            if is_shared or status_of(attachment).get("attached"):
                attached[name] = csi.unique_name(*_identify(state.wanted[name].volume))
            else:
                problem, wait_s = _explain_pending(attachment, now)
                waits_s.append(wait_s)
                steps += _warn(state.wanted[name], problem) if problem else ()
            continue
        wait_s = _wait_for_release_s(state, name, now) if is_forced_after_timeout and not is_shared else None
        may_be_used = state.node is None or name in in_use or (is_shared and not _has_reported(state.node))
        if may_be_used and not is_out_of_service and wait_s != 0:
            waits_s.append(wait_s)
            attached |= {name: reported[name]} if name in reported else {}
        elif name not in reported:
            steps.append(Delete(VOLUME_ATTACHMENTS, None, name, uid=objects.uid(attachment)))
    steps += _report(state, reported, attached)
    return Plan(tuple(steps), requeue_after_s=earliest(*waits_s))


def _read_names(state: NodeVolumes, field_name: str) -> dict[str, str]:
    """Returns the CSI volumes in a list of the node's status: name of the VolumeAttachment -> unique name."""
    listed = status_of(state.node or {}).get(field_name) or ()
    names = [entry["name"] if isinstance(entry, dict) else entry for entry in listed]
    found = {}
    for unique_name in names:
        driver, separator, handle = unique_name.removeprefix(f"{csi.PLUGIN}/").partition("^")
        if unique_name.startswith(f"{csi.PLUGIN}/") and separator:
            found[csi.attachment_name(driver, handle, state.name)] = unique_name
    return found


def _has_reported(node: Object) -> bool:
    """Our kubelet sets the annotation after the volumes in use. A Node that was just created again has neither."""
    return annotations_of(node).get(csi.MANAGED_ATTACHMENT) == "true"


# Attaching


def _plan_missing(state: NodeVolumes) -> list[Step]:
    """Returns the steps for wanted volumes without a VolumeAttachment."""
    if state.node is None or not _has_reported(state.node):
        return []
    steps: list[Step] = []
    for name, wanted in state.wanted.items():
        if name in state.attachments:
            continue
        modes = volume_fields.access_modes(wanted.volume)
        if wanted.other_attachments and modes and not volume_fields.is_multi_node(wanted.volume):
            steps += _warn_of_other_node(wanted)
            continue
        body = {
            "apiVersion": VOLUME_ATTACHMENTS.api_version,
            "kind": VOLUME_ATTACHMENTS.kind,
            "metadata": {"name": name},
            "spec": {
                "attacher": _identify(wanted.volume)[0],
                "nodeName": state.name,
                "source": {"persistentVolumeName": objects.name(wanted.volume)},
            },
        }
        steps.append(Create(VOLUME_ATTACHMENTS, body, ignore=frozenset({"AlreadyExists"})))
    return steps


def _warn_of_other_node(wanted: WantedVolume) -> list[Step]:
    """Names only pods of the same namespace, since users must not see the pods of others."""
    steps: list[Step] = []
    for pod in wanted.pods:
        near = [objects.name(p) for p in wanted.other_pods if objects.namespace(p) == objects.namespace(pod)]
        far = len(wanted.other_pods) - len(near)
        text = "Volume is already exclusively attached to one node and can't be attached to another"
        if near:
            text = f"Volume is already used by pod(s) {', '.join(near)}"
            text += f" and {far} pod(s) in different namespaces" if far else ""
        elif far:
            text = f"Volume is already used by {far} pod(s) in different namespaces"
        if volume_fields.is_shared(wanted.volume):
            text += _advise_on_holder(wanted.other_attachments[0])
        message = f'Multi-Attach error for volume "{objects.name(wanted.volume)}" {text}'
        steps.append(Emit(pod, "Warning", "FailedAttachVolume", message))
    return steps


def _advise_on_holder(attachment: Object) -> str:
    return (
        f". It moves when its pods on {attachment['spec']['nodeName']} have ended. If that machine is switched off, give"
        f" its node the taint {OUT_OF_SERVICE}:NoExecute. If it is off and has no Node, delete the VolumeAttachment"
        f" {objects.name(attachment)}"
    )


def _explain_pending(attachment: Object, now: datetime) -> tuple[str, float | None]:
    """Returns the problem of a volume that is not attached yet, and the time until a missing attacher is a problem."""
    error = status_of(attachment).get("attachError")
    if error:
        return error.get("message") or "", None
    left_s = seconds_until(parse_time(objects.created_at(attachment)) + timedelta(seconds=ATTACH_TIMEOUT_S), now)
    if left_s > 0:
        return "", left_s
    spec = spec_of(attachment)
    volume = spec["source"].get("persistentVolumeName", "")
    return f"timed out waiting for external-attacher of {spec['attacher']} CSI driver to attach volume {volume}", None


def _warn(wanted: WantedVolume, problem: str) -> list[Step]:
    message = f'AttachVolume.Attach failed for volume "{objects.name(wanted.volume)}" : {problem}'
    return [Emit(pod, "Warning", "FailedAttachVolume", message) for pod in wanted.pods]


# Detaching


def _wait_for_release_s(state: NodeVolumes, name: str, now: datetime) -> float | None:
    """Returns the time until a volume is detached from a failed node, or None if the node is healthy."""
    if state.node is not None and is_condition_true(state.node, "Ready"):
        return None
    return max(seconds_until(state.unused_since.get(name, now) + timedelta(seconds=FORCE_DETACH_S), now), 0.0)


# The node's status


def _report(state: NodeVolumes, reported: Mapping[str, str], attached: Mapping[str, str]) -> list[Step]:
    """Writes `volumesAttached`, and emits an event for each new volume."""
    if state.node is None or attached.keys() == reported.keys():
        return []
    others = [
        entry for entry in status_of(state.node).get("volumesAttached") or () if entry["name"] not in reported.values()
    ]
    entries = [*others, *({"name": name, "devicePath": ""} for name in sorted(attached.values()))]
    patch = {"metadata": {"uid": objects.uid(state.node)}, "status": {"volumesAttached": entries or None}}
    steps: list[Step] = [Patch(NODES, None, state.name, patch, subresource="status")]
    for name in attached.keys() - reported.keys():
        wanted = state.wanted[name]
        message = f'AttachVolume.Attach succeeded for volume "{objects.name(wanted.volume)}" '
        steps += [Emit(pod, "Normal", "SuccessfulAttachVolume", message) for pod in wanted.pods]
    return steps
