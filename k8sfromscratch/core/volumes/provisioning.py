"""Decisions of a provisioner: which volumes it must create, and which it must delete.

The name of a volume contains the uid of its claim (`pvc-UID`). So each step can be repeated, and a provisioner that was
killed between two steps continues:

    claim waits for a volume    create the storage ─► create the volume object
    volume must be deleted      delete the storage ─► delete the volume object
    storage without any object  delete it: the claim was deleted before the volume object existed

The finalizer keeps the volume object until its storage is deleted.
"""

from collections.abc import Collection
from enum import Enum, auto
from typing import Any

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, status_of
from k8sfromscratch.core.volumes import shared
from k8sfromscratch.core.volumes.binding import build_claim_ref

FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"
"""The finalizer of upstream's external provisioners."""
HOSTNAME = "kubernetes.io/hostname"
SIMULATED_FOLDER = "/simulated/"
"""Begins the path of a volume that exists only by name."""


class Action(Enum):
    NOTHING = auto()
    SELECT_NODE = auto()
    """Write a node on a claim with immediate binding. The first provisioner that does so creates the volume."""
    CREATE = auto()
    DELETE = auto()
    DISCARD = auto()
    """Delete storage that has no volume, if there is any."""


def volume_name(claim: Object, provisioner: str = volume_fields.LOCAL_PROVISIONER) -> str:
    return build_name(claim["metadata"]["uid"], is_shared=provisioner == volume_fields.SHARED_PROVISIONER)


def build_name(uid: object, *, is_shared: bool) -> str:
    """Nodes find the directory of a volume by the beginning of its name (`volume_store.shared`)."""
    return f"{'shared' if is_shared else 'pvc'}-{uid}"


def decide(
    volume: Object | None, claim: Object | None, storage_class: Object | None, provisioner: str, nodes: Collection[str]
) -> Action:
    """Returns what the provisioner must do for one volume name.

    `claim` is the claim with the uid in the name. `nodes` are the nodes whose storage this provisioner manages.
    """
    if provisioner == volume_fields.SHARED_PROVISIONER:
        return _decide_shared(volume, claim, storage_class)
    if volume is not None:
        if annotations_of(volume).get(volume_fields.LOCAL_NODE) not in nodes:
            return Action.DISCARD
        return Action.DELETE if must_delete(volume, provisioner) else Action.NOTHING
    if claim is None or not must_create(claim, storage_class, provisioner):
        return Action.DISCARD
    node = annotations_of(claim).get(volume_fields.SELECTED_NODE)
    if node is None:
        return Action.SELECT_NODE
    return Action.CREATE if node in nodes else Action.DISCARD


def _decide_shared(volume: Object | None, claim: Object | None, storage_class: Object | None) -> Action:
    """Discards nothing: the provisioner of another master, or of another cluster, may have just created the directory."""
    provisioner = volume_fields.SHARED_PROVISIONER
    if volume is not None:
        return Action.DELETE if must_delete(volume, provisioner) else Action.NOTHING
    return Action.CREATE if claim is not None and must_create(claim, storage_class, provisioner) else Action.NOTHING


def must_create(claim: Object, storage_class: Object | None, provisioner: str) -> bool:
    """Returns whether the binder has requested a volume from this provisioner, and the claim has none."""
    annotations = annotations_of(claim)
    return (
        storage_class is not None
        and storage_class.get("provisioner") == provisioner
        and not is_deleting(claim)
        and not claim["spec"].get("volumeName")
        and any(annotations.get(key) == provisioner for key in volume_fields.PROVISIONERS)
        and (not volume_fields.is_binding_delayed(storage_class) or volume_fields.SELECTED_NODE in annotations)
    )


def must_delete(volume: Object, provisioner: str) -> bool:
    """Returns whether the volume's claim is gone and the reclaim policy is Delete."""
    return (
        annotations_of(volume).get(volume_fields.PROVISIONED_BY) == provisioner
        and volume["spec"].get("persistentVolumeReclaimPolicy") == "Delete"
        and status_of(volume).get("phase") in ("Released", "Failed")
    )


def is_unrequested(volume: Object, claim: Object) -> bool:
    """Returns whether a node's provisioner has created the volume for a claim that did not request it from this node.

    Such a volume must not be bound: the claim's pods, with their data and Secrets, would move to this node. The admission
    policy of the provisioner cannot prevent the volume, because a policy does not see the claim.
    """
    on_volume, on_claim = annotations_of(volume), annotations_of(claim)
    if volume_fields.LOCAL_NODE not in on_volume or volume["metadata"]["name"] != volume_name(claim):
        return False
    return (
        on_volume[volume_fields.LOCAL_NODE] != on_claim.get(volume_fields.SELECTED_NODE)
        or on_volume.get(volume_fields.PROVISIONED_BY) not in (on_claim.get(key) for key in volume_fields.PROVISIONERS)
        or volume_fields.storage_class_of(volume) != volume_fields.storage_class_of(claim)
    )


def build_annotations(claim: Object, node: str | None) -> dict[str, str]:
    """Returns the annotations of a claim with this selected node. Without a node, the scheduler selects one again.

    The binder's request for a volume is removed with the node, and the binder repeats it later. If the request stayed,
    the provisioner's admission policy would allow each node to select itself, as for a claim with immediate binding.
    """
    if node is not None:
        return {**annotations_of(claim), volume_fields.SELECTED_NODE: node}
    removed = (volume_fields.SELECTED_NODE, *volume_fields.PROVISIONERS)
    return {key: value for key, value in annotations_of(claim).items() if key not in removed}


def explain_unsupported(claim: Object, storage_class: Object) -> str:
    """Returns why a directory cannot serve the claim, or an empty string."""
    if claim["spec"].get("volumeMode") == "Block":
        return "volumes are directories; volumeMode Block is not supported"
    if volume_fields.is_multi_node(claim) and storage_class["provisioner"] != volume_fields.SHARED_PROVISIONER:
        return shared.explain_local_class(claim)
    if claim["spec"].get("dataSource") or claim["spec"].get("dataSourceRef"):
        return "new volumes are empty; dataSource is not supported"
    if storage_class.get("mountOptions") or storage_class.get("parameters"):
        return f"mountOptions and parameters of StorageClass {storage_class['metadata']['name']} are not supported"
    return ""


def build_volume(claim: Object, storage_class: Object, source: Object, node: Object | None) -> Object:
    """Builds the volume object. `source` is its volume source, such as `{"local": {"path": …}}`, which only `node`
    reaches. A shared volume has no node. The admission policy in the provisioner's manifest allows only this form.
    """
    spec: dict[str, Any] = {
        "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
        "accessModes": list(volume_fields.access_modes(claim)),
        "volumeMode": claim["spec"].get("volumeMode", "Filesystem"),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy", "Delete"),
        "storageClassName": storage_class["metadata"]["name"],
        "claimRef": build_claim_ref(claim),
        "nodeAffinity": build_node_affinity(node) if node else shared.build_affinity(),
        **source,
    }
    metadata: dict[str, Any] = {
        "name": volume_name(claim, storage_class["provisioner"]),
        "annotations": {
            volume_fields.PROVISIONED_BY: storage_class["provisioner"],
            **({volume_fields.LOCAL_NODE: node["metadata"]["name"]} if node else {}),
        },
    }
    if spec["persistentVolumeReclaimPolicy"] == "Delete":
        metadata["finalizers"] = [FINALIZER]
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}


def build_node_affinity(node: Object) -> Object:
    """Returns the node affinity of a volume that only this node reaches."""
    hostname = labels_of(node).get(HOSTNAME, node["metadata"]["name"])
    expression = {"key": HOSTNAME, "operator": "In", "values": [hostname]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}
