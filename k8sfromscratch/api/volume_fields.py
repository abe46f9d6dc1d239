"""Reads claims, volumes and storage classes: class, size, access modes, and the annotations of the binding protocol."""

from collections.abc import Collection
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.objects import Object, annotations_of, controller_of, spec_of
from k8sfromscratch.api.quantity import parse_quantity

CLASS = "volume.beta.kubernetes.io/storage-class"
"""The older form of `storageClassName`. It has priority."""
BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
"""On a claim: the binding was completed once. A claim that then loses its volume never gets another one."""
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
"""On a claim or a volume: the binder chose the other side, so it may also undo the choice."""
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
"""On a volume: the provisioner that created it and must delete its storage."""
PROVISIONERS = ("volume.beta.kubernetes.io/storage-provisioner", "volume.kubernetes.io/storage-provisioner")
"""On a claim: the provisioner that must create its volume. Provisioners read one of the two."""
SELECTED_NODE = "volume.kubernetes.io/selected-node"
"""On a claim: the node of its first pod. The scheduler sets it. A provisioner that cannot create a volume for this node
removes it, and the scheduler chooses again.
"""
SIZE_BEFORE_EXPANSION = "volume.alpha.kubernetes.io/pre-resize-capacity"
"""On a volume: the size of its file system, while the resizer has only extended the storage. The resizer sets it."""
NO_PROVISIONER = "kubernetes.io/no-provisioner"
"""The provisioner of classes that only have volumes created by administrators."""
LOCAL_PROVISIONER = "k8sfromscratch.io/local-path"
"""The provisioner of local volumes, `components.local_volumes`."""
LOCAL_NODE = "k8sfromscratch.io/node"
"""On a volume of this provisioner: the name of the node that has its storage."""
MOVED_FROM = "k8sfromscratch.io/moved-from"
"""On such a volume that has moved: the name of its earlier node."""
SHARED_PROVISIONER = "shared.k8sfromscratch.io"
"""The same program, for the volumes that all nodes reach. It is also the attacher in their VolumeAttachments."""
SHARED_CLASS = "shared"
SHARED_LABEL = "k8sfromscratch.io/shared-storage"
"""On a node that reaches the shared volumes now. Its kubelet sets it."""
CLOSED = "k8sfromscratch.io/closed"
"""On a volume whose files a command replaces or moves: no pod may start with it."""
MULTI_NODE_MODES = frozenset({"ReadOnlyMany", "ReadWriteMany"})
DEFAULT_CLASS = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")

WAIT_FOR_FIRST_CONSUMER = "WaitForFirstConsumer"

PVC_FINALIZER, PV_FINALIZER = "kubernetes.io/pvc-protection", "kubernetes.io/pv-protection"
VAC_FINALIZER = "kubernetes.io/vac-protection"


def storage_class_of(obj: Object) -> str:
    """Returns the class of a claim or a volume, or an empty string."""
    return str(annotations_of(obj).get(CLASS, spec_of(obj).get("storageClassName")) or "")


def has_class(claim: Object) -> bool:
    """Returns whether the claim names a class. An empty name counts: it selects volumes without a class."""
    return CLASS in annotations_of(claim) or claim["spec"].get("storageClassName") is not None


def requested_size(claim: Object) -> Decimal:
    requests = (claim["spec"].get("resources") or {}).get("requests") or {}
    return parse_quantity(str(requests.get("storage", "0")))


def capacity_of(volume: Object) -> Decimal:
    return parse_quantity(str((volume["spec"].get("capacity") or {}).get("storage", "0")))


def access_modes(obj: Object) -> Collection[str]:
    return obj["spec"].get("accessModes") or ()


def is_multi_node(obj: Object) -> bool:
    """Returns whether several nodes may use the claim or the volume at the same time."""
    return not MULTI_NODE_MODES.isdisjoint(access_modes(obj))


def is_shared(volume: Object) -> bool:
    """Returns whether the volume is a directory in the cluster's shared storage."""
    return annotations_of(volume).get(PROVISIONED_BY) == SHARED_PROVISIONER and "local" in spec_of(volume)


def is_fully_bound(claim: Object) -> bool:
    return bool(claim["spec"].get("volumeName")) and BIND_COMPLETED in annotations_of(claim)


def is_binding_delayed(storage_class: Object | None) -> bool:
    """Returns whether claims of this class wait for their first pod. Without a class, claims are bound immediately."""
    return storage_class is not None and storage_class.get("volumeBindingMode") == WAIT_FOR_FIRST_CONSUMER


def claim_ref(volume: Object) -> dict[str, Any] | None:
    """Returns the reference to the claim that has, or will get, the volume."""
    return volume["spec"].get("claimRef") or None


def is_reserved_for(volume: Object, claim: Object) -> bool:
    """Returns whether the volume's reference names this claim. A reference without a uid fits each claim of the name."""
    reference, metadata = claim_ref(volume), claim["metadata"]
    return (
        reference is not None
        and reference.get("name") == metadata["name"]
        and reference.get("namespace") == metadata.get("namespace")
        and reference.get("uid") in (None, "", metadata["uid"])
    )


def claim_names(pod: Object) -> dict[str, bool]:
    """Returns the claims in the pod's volumes, by name, and whether each was generated for an ephemeral volume."""
    names = {}
    for volume in spec_of(pod).get("volumes") or ():
        if volume.get("persistentVolumeClaim"):
            names[volume["persistentVolumeClaim"]["claimName"]] = False
        elif "ephemeral" in volume:
            names[ephemeral_claim_name(pod, volume)] = True
    return names


def ephemeral_claim_name(pod: Object, volume: Object) -> str:
    return f"{pod['metadata']['name']}-{volume['name']}"


def is_owned_by_pod(claim: Object, pod_uid: str) -> bool:
    """Returns whether the claim was created for this pod, as the claim of an ephemeral volume must be."""
    owner = controller_of(claim)
    return owner is not None and owner["uid"] == pod_uid


def read_group(volume: Object) -> int | None:
    """Returns the group that a PersistentVolume gives to its pods. Upstream also ignores a value that is no ID."""
    text = annotations_of(volume).get("pv.beta.kubernetes.io/gid", "")
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 10 and int(text) < 2**31 else None
