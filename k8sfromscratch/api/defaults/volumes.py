"""Sets the defaults of pods' volumes, persistent volumes, claims, storage classes and CSI drivers."""

from k8sfromscratch.api.defaults.fill import get_or_create, iterate_objects, set_if_absent, set_if_empty
from k8sfromscratch.api.defaults.images import choose_pull_policy
from k8sfromscratch.api.objects import Object

FILE_MODE = 0o644
TOKEN_LIFETIME_S = 3600

_DATA_SOURCES = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))


def set_volume_defaults(volume: Object) -> None:
    """Sets the defaults of a pod's volume. A volume without a source is an emptyDir."""
    if not any(key != "name" for key in volume):
        volume["emptyDir"] = {}
    for key in ("secret", "configMap", "downwardAPI", "projected"):
        if key in volume:
            set_if_absent(volume[key], defaultMode=FILE_MODE)
    _set_field_reference_defaults(volume.get("downwardAPI") or {})
    for source in iterate_objects(volume.get("projected") or {}, "sources"):
        _set_field_reference_defaults(source.get("downwardAPI") or {})
        if "serviceAccountToken" in source:
            set_if_absent(source["serviceAccountToken"], expirationSeconds=TOKEN_LIFETIME_S)
    if "ephemeral" in volume and "volumeClaimTemplate" in volume["ephemeral"]:
        set_if_absent(get_or_create(volume["ephemeral"]["volumeClaimTemplate"], "spec"), volumeMode="Filesystem")
    if "image" in volume:
        set_if_empty(volume["image"], pullPolicy=choose_pull_policy(volume["image"].get("reference") or ""))
    _set_source_defaults(volume)


def _set_field_reference_defaults(downward: Object) -> None:
    for item in iterate_objects(downward, "items"):
        if "fieldRef" in item:
            set_if_empty(item["fieldRef"], apiVersion="v1")
        if "resourceFieldRef" in item:
            set_if_absent(item["resourceFieldRef"], divisor="0")


def _set_source_defaults(volume: Object) -> None:
    """Sets the defaults of the sources that pods and persistent volumes have in common."""
    if "hostPath" in volume:
        set_if_absent(volume["hostPath"], type="")
    if "iscsi" in volume:
        set_if_empty(volume["iscsi"], iscsiInterface="default")
    if "rbd" in volume:
        set_if_empty(volume["rbd"], pool="rbd", user="admin", keyring="/etc/ceph/keyring")
    if "azureDisk" in volume:
        set_if_absent(volume["azureDisk"], cachingMode="ReadWrite", kind="Shared", fsType="ext4", readOnly=False)
    if "scaleIO" in volume:
        set_if_empty(volume["scaleIO"], storageMode="ThinProvisioned", fsType="xfs")


def set_persistent_volume_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_empty(spec, persistentVolumeReclaimPolicy="Retain")
    set_if_absent(spec, volumeMode="Filesystem")
    set_if_empty(get_or_create(obj, "status"), phase="Pending")
    _set_source_defaults(spec)


def set_persistent_volume_claim_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_absent(spec, volumeMode="Filesystem")
    _complete_data_source(spec)
    set_if_empty(get_or_create(obj, "status"), phase="Pending")


def _complete_data_source(spec: Object) -> None:
    """Copies `dataSource` to `dataSourceRef`, or back. Only `dataSourceRef` can refer to another namespace.

    Without `dataSourceRef`, upstream ignores a `dataSource` that is neither a claim nor a snapshot.
    """
    old, new = spec.get("dataSource"), spec.get("dataSourceRef")
    if old is not None and not new:
        if (old.get("apiGroup") or "", old.get("kind")) in _DATA_SOURCES:
            spec["dataSourceRef"] = dict(old)
        else:
            del spec["dataSource"]
    elif new and not old and not new.get("namespace"):
        spec["dataSource"] = dict(new)


def set_storage_class_defaults(obj: Object) -> None:
    set_if_absent(obj, reclaimPolicy="Delete", volumeBindingMode="Immediate")


def set_csi_driver_defaults(obj: Object) -> None:
    spec = get_or_create(obj, "spec")
    set_if_absent(
        spec,
        attachRequired=True,
        podInfoOnMount=False,
        storageCapacity=False,
        fsGroupPolicy="ReadWriteOnceWithFSType",
        requiresRepublish=False,
        seLinuxMount=False,
    )
    set_if_empty(spec, volumeLifecycleModes=["Persistent"])
