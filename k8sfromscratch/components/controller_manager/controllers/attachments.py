"""The attach/detach controller. `decisions.volumes.attach_detach` describes its decisions."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, key_of, spec_of, status_of
from k8sfromscratch.api.registry import (
    CSI_DRIVERS,
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    PODS,
    VOLUME_ATTACHMENTS,
)
from k8sfromscratch.components.controller_manager.controller import (
    BY_CLAIM,
    BY_NODE,
    BY_VOLUME,
    Context,
    Controller,
    Trigger,
    index_by,
)
from k8sfromscratch.components.controller_manager.decisions.volumes import attach_detach
from k8sfromscratch.components.controller_manager.decisions.volumes.attach_detach import NodeVolumes, WantedVolume
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan
from k8sfromscratch.core.volumes import csi


def attach_detach_controller(context: Context) -> Controller:
    """Plans one node at a time, since an exclusive volume can be attached to only one of them."""
    caches = _Caches(context)
    nodes, attachments = caches.nodes, caches.attachments
    unused_since: dict[str, datetime] = {}
    """Name of the VolumeAttachment -> when no pod needed it for the first time."""

    def forget_deleted(old: Object | None, new: Object | None) -> None:
        if new is None:
            unused_since.pop(objects.name(old or {}), None)

    attachments.add_handler(forget_deleted)

    async def plan(node_name: str, now: datetime) -> Plan:
        managed = filter(attach_detach.is_managed, attachments.store.by_index(BY_NODE, node_name))
        present = {objects.name(found): found for found in managed}
        wanted = caches.find_wanted_volumes(node_name)
        for name in present:
            if name in wanted:
                unused_since.pop(name, None)
            else:
                unused_since.setdefault(name, now)
        state = NodeVolumes(node_name, nodes.store.get(node_name), wanted, present, unused_since)
        return attach_detach.plan(state, now, is_forced_after_timeout=context.options.is_forced_detach_enabled)

    return Controller(
        "persistentvolume-attach-detach-controller",
        plan,
        _build_triggers(caches),
        event_source="attachdetach-controller",
        serial=True,
    )


class _Caches:
    """Finds the volumes that the pods of a node need."""

    def __init__(self, context: Context) -> None:
        self.pods, self.nodes = context.informer(PODS), context.informer(NODES)
        self.claims, self.volumes = context.informer(PERSISTENT_VOLUME_CLAIMS), context.informer(PERSISTENT_VOLUMES)
        self.attachments, self.drivers = context.informer(VOLUME_ATTACHMENTS), context.informer(CSI_DRIVERS)

    def find_wanted_volumes(self, node_name: str) -> dict[str, WantedVolume]:
        """Returns the volumes that must be attached to the node, by the names of their VolumeAttachments."""
        users: dict[str, tuple[Object, list[Object]]] = {}
        for pod in self.pods.store.by_index(BY_NODE, node_name):
            for name in volume_fields.claim_names(pod) if attach_detach.needs_volumes(pod) else ():
                volume = self._find_volume(f"{objects.namespace(pod)}/{name}")
                if volume is not None:
                    users.setdefault(attach_detach.attachment_of(volume, node_name), (volume, []))[1].append(pod)
        return {name: self._describe(node_name, volume, users_here) for name, (volume, users_here) in users.items()}

    def _find_volume(self, claim_key: str) -> Object | None:
        """Returns the volume of a bound claim if it must be attached to nodes."""
        claim = self.claims.store.get(claim_key)
        volume = self.volumes.store.get(claim["spec"].get("volumeName") or "") if claim is not None else None
        if claim is None or volume is None or (volume_fields.claim_ref(volume) or {}).get("uid") != objects.uid(claim):
            return None
        return volume if attach_detach.must_attach(volume, self.drivers.store.get(_read_driver(volume))) else None

    def _describe(self, node_name: str, volume: Object, users_here: list[Object]) -> WantedVolume:
        users = self.pods.store.by_index(BY_CLAIM, _find_claim_key(volume))
        others = [pod for pod in users if _is_elsewhere(pod, node_name) and attach_detach.needs_volumes(pod)]
        attached = filter(attach_detach.is_managed, self.attachments.store.by_index(BY_VOLUME, objects.name(volume)))
        return WantedVolume(
            volume, users_here, [found for found in attached if _is_elsewhere(found, node_name)], others
        )


def _build_triggers(caches: _Caches) -> tuple[Trigger, ...]:
    """Returns the triggers. Each returns the names of the nodes whose plan a change can affect."""
    find_volumes = index_by(caches.volumes, "driver", lambda volume: (_read_driver(volume),))

    def nodes_of_claim(claim_key: str) -> list[str]:
        users = caches.pods.store.by_index(BY_CLAIM, claim_key)
        return list(dict.fromkeys(name for pod in users if (name := spec_of(pod).get("nodeName"))))

    def nodes_of_pod(old: Object | None, new: Object | None) -> Iterable[str]:
        pod = new or old or {}
        name = spec_of(pod).get("nodeName")
        return (name,) if name and volume_fields.claim_names(pod) else ()

    def changed_node(old: Object | None, new: Object | None) -> Iterable[str]:
        """Ignores heartbeats."""
        is_same = old is not None and new is not None and _describe_node(old) == _describe_node(new)
        return () if is_same else (objects.name(new or old or {}),)

    def nodes_of_attachment(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the attachment's node. If the attachment was deleted, also returns the nodes of pods that waited."""
        attachment = new or old or {}
        volume = caches.volumes.store.get(attachment["spec"]["source"].get("persistentVolumeName") or "")
        waiting = nodes_of_volume(None, volume) if new is None and volume is not None else ()
        return dict.fromkeys((attachment["spec"]["nodeName"], *waiting))

    def nodes_of_volume(old: Object | None, new: Object | None) -> Iterable[str]:
        volume = new or old or {}
        return nodes_of_claim(_find_claim_key(volume)) if volume_fields.claim_ref(volume) else ()

    def nodes_of_changed_claim(old: Object | None, new: Object | None) -> Iterable[str]:
        return nodes_of_claim(key_of(new or old or {}))

    def nodes_of_driver(old: Object | None, new: Object | None) -> Iterable[str]:
        is_same = old is not None and new is not None and old["spec"] == new["spec"]
        volumes = () if is_same else find_volumes(objects.name(new or old or {}))
        return dict.fromkeys(name for volume in volumes for name in nodes_of_volume(None, volume))

    return (
        Trigger(caches.pods, nodes_of_pod),
        Trigger(caches.nodes, changed_node),
        Trigger(caches.attachments, nodes_of_attachment),
        Trigger(caches.volumes, nodes_of_volume),
        Trigger(caches.claims, nodes_of_changed_claim),
        Trigger(caches.drivers, nodes_of_driver),
    )


def _read_driver(volume: Object) -> str:
    return str((volume["spec"].get("csi") or {}).get("driver", ""))


def _find_claim_key(volume: Object) -> str:
    """Returns the key of the claim that the volume is bound to or reserved for."""
    reference = volume_fields.claim_ref(volume) or {}
    return f"{reference.get('namespace')}/{reference.get('name')}"


def _is_elsewhere(obj: Object, node_name: str) -> bool:
    """Returns whether a pod or a VolumeAttachment belongs to another node."""
    return spec_of(obj).get("nodeName") not in (None, "", node_name)


def _describe_node(node: Object) -> tuple[object, ...]:
    """Returns the parts of a node that a plan depends on."""
    status = status_of(node)
    return (
        annotations_of(node).get(csi.MANAGED_ATTACHMENT),
        spec_of(node).get("taints"),
        is_condition_true(node, "Ready"),
        status.get("volumesAttached"),
        status.get("volumesInUse"),
    )
