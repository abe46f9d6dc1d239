"""CSI volumes: the names, capabilities and attributes that kubelets, controllers and drivers agree on.

handle       the driver's own id of a volume: `spec.csi.volumeHandle`, or a hash for a volume in a pod's spec
unique name  `kubernetes.io/csi/DRIVER^HANDLE`, in `volumesInUse` and `volumesAttached` of a node
attachment   the VolumeAttachment of a volume and a node. Its name is a hash of both.
"""

import re
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of, status_of

PLUGIN = "kubernetes.io/csi"
EPHEMERAL, PERSISTENT = "Ephemeral", "Persistent"
"""The values of `volumeLifecycleModes` of a CSIDriver. Ephemeral volumes are defined in the pod's spec."""

MANAGED_ATTACHMENT = "volumes.kubernetes.io/controller-managed-attach-detach"
"""The annotation of nodes whose kubelet leaves the attachment of volumes to the controller."""

TOKENS = "csi.storage.k8s.io/serviceAccount.tokens"


def unique_name(driver: str, handle: str) -> str:
    return f"{PLUGIN}/{driver}^{handle}"


def attachment_name(driver: str, handle: str, node: str) -> str:
    return "csi-" + sha256(f"{handle}{driver}{node}".encode()).hexdigest()


def is_attachment_name(name: str) -> bool:
    """Returns whether a name has the form that `attachment_name` returns."""
    return re.fullmatch("csi-[0-9a-f]{64}", name) is not None


def ephemeral_handle(pod_uid: str, volume_name: str) -> str:
    """Returns the handle of a volume that is defined in the pod's spec."""
    return "csi-" + sha256(f"{pod_uid}{volume_name}".encode()).hexdigest()


def is_attach_required(csi_driver: Object | None) -> bool:
    """Returns whether volumes of the driver must be attached to a node. `csi_driver` is its CSIDriver, if it exists."""
    return csi_driver is None or spec_of(csi_driver).get("attachRequired") is not False


def explain_unsupported_mode(driver: str, csi_driver: Object | None, mode: str) -> str:
    """Returns why the driver has no volumes of this lifecycle mode, or an empty string."""
    if csi_driver is None:
        if mode == PERSISTENT:
            return ""
        return f'volume mode "{mode}" not supported by driver {driver} (no CSIDriver object)'
    modes = spec_of(csi_driver).get("volumeLifecycleModes") or [PERSISTENT]
    if mode in modes:
        return ""
    listed = " ".join(f'"{supported}"' for supported in modes)
    return f'volume mode "{mode}" not supported by driver {driver} (only supports [{listed}])'


def build_capability(
    access_modes: Sequence[str],
    *,
    is_block: bool,
    fs_type: str = "",
    mount_options: Sequence[str] = (),
    group: int | None = None,
    knows_single_writers: bool = False,
) -> dict[str, Any]:
    """Builds the fields of a `VolumeCapability`.

    `group` is the pod's fsGroup if the driver applies it. `knows_single_writers` is the driver's capability
    SINGLE_NODE_MULTI_WRITER: it distinguishes ReadWriteOnce from ReadWriteOncePod.
    """
    mode = access_modes[0] if access_modes else "ReadWriteOnce"
    if mode in ("ReadWriteOnce", "ReadWriteOncePod"):
        single = "SINGLE_NODE_MULTI_WRITER" if mode == "ReadWriteOnce" else "SINGLE_NODE_SINGLE_WRITER"
        name = single if knows_single_writers else "SINGLE_NODE_WRITER"
    else:
        name = {"ReadOnlyMany": "MULTI_NODE_READER_ONLY", "ReadWriteMany": "MULTI_NODE_MULTI_WRITER"}[mode]
    if is_block:
        return {"block": {}, "access_mode": {"mode": name}}
    mount = {
        "fs_type": fs_type,
        "mount_flags": list(mount_options),
        "volume_mount_group": "" if group is None else str(group),
    }
    return {"mount": mount, "access_mode": {"mode": name}}


def describe_volume(volume: Object, *, knows_single_writers: bool) -> dict[str, Any]:
    """Builds the fields of a `VolumeCapability` for an existing persistent volume."""
    return build_capability(
        volume["spec"].get("accessModes") or (),
        is_block=volume["spec"].get("volumeMode") == "Block",
        fs_type=volume["spec"]["csi"].get("fsType") or "",
        mount_options=volume["spec"].get("mountOptions") or (),
        knows_single_writers=knows_single_writers,
    )


def build_pod_attributes(pod: Object, *, is_ephemeral: bool) -> dict[str, str]:
    """Builds the attributes that drivers with `podInfoOnMount` get."""
    metadata = pod["metadata"]
    return {
        "csi.storage.k8s.io/pod.name": metadata["name"],
        "csi.storage.k8s.io/pod.namespace": metadata["namespace"],
        "csi.storage.k8s.io/pod.uid": metadata["uid"],
        "csi.storage.k8s.io/serviceAccount.name": pod["spec"].get("serviceAccountName") or "default",
        "csi.storage.k8s.io/ephemeral": "true" if is_ephemeral else "false",
    }


def must_set_group(csi_driver: Object | None, *, fs_type: str, access_modes: Sequence[str]) -> bool:
    """Returns whether the kubelet gives the files of a writable volume to the pod's fsGroup.

    `access_modes` are those of the persistent volume, or ReadWriteOnce for an ephemeral one.
    """
    policy = spec_of(csi_driver or {}).get("fsGroupPolicy") or "ReadWriteOnceWithFSType"
    if policy == "ReadWriteOnceWithFSType":
        return bool(fs_type) and not {"ReadWriteOnce", "ReadWriteOncePod"}.isdisjoint(access_modes)
    return bool(policy == "File")


def attached_volumes(node: Object) -> Mapping[str, str]:
    """Returns the volumes that the controller has attached to the node: unique name -> device path."""
    attached = status_of(node).get("volumesAttached") or ()
    return {entry["name"]: entry.get("devicePath") or "" for entry in attached}
