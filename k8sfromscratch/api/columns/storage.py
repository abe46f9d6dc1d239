"""Formats the rows of volumes, claims and storage drivers. Each public function returns the cells of an object."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.columns.text import UNSET, format_age
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, spec_of, status_of
from k8sfromscratch.api.volume_fields import DEFAULT_CLASS, storage_class_of

_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}


def _format_access_modes(modes: Iterable[str] | None) -> str:
    present = set(modes or ())
    return ",".join(short for mode, short in _MODES.items() if mode in present)


def _format_phase(obj: Object) -> str:
    return "Terminating" if is_deleting(obj) else status_of(obj).get("phase", "")


def format_persistent_volume(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    claim = spec.get("claimRef") or {}
    return [
        obj["metadata"]["name"],
        (spec.get("capacity") or {}).get("storage", "0"),
        _format_access_modes(spec.get("accessModes")),
        spec.get("persistentVolumeReclaimPolicy", ""),
        _format_phase(obj),
        f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else "",
        storage_class_of(obj),
        spec.get("volumeAttributesClassName") or UNSET,
        status.get("reason", ""),
        format_age(obj, now),
        spec.get("volumeMode") or UNSET,
    ]


def format_persistent_volume_claim(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    bound = bool(spec.get("volumeName"))
    return [
        obj["metadata"]["name"],
        _format_phase(obj),
        spec.get("volumeName", ""),
        (status.get("capacity") or {}).get("storage", "0") if bound else "",
        _format_access_modes(status.get("accessModes")) if bound else "",
        storage_class_of(obj),
        spec.get("volumeAttributesClassName") or UNSET,
        format_age(obj, now),
        spec.get("volumeMode") or UNSET,
    ]


def format_storage_classes(objs: Sequence[Object], now: datetime) -> list[list[Any]]:
    """Formats a list of storage classes. Only the default class that takes effect has the suffix "(default)".

    If several classes are annotated as default, the newest one takes effect. Of those with equal age, it is the first
    by name.
    """
    defaults = sorted((obj["metadata"] for obj in objs if _is_default(obj)), key=lambda metadata: metadata["name"])
    effective = max(defaults, key=lambda metadata: metadata.get("creationTimestamp") or "", default=None)
    return [_format_storage_class(obj, now, obj["metadata"] is effective) for obj in objs]


def format_storage_class(obj: Object, now: datetime) -> list[Any]:
    return _format_storage_class(obj, now, _is_default(obj))


def _is_default(obj: Object) -> bool:
    annotations = annotations_of(obj)
    return any(annotations.get(key) == "true" for key in DEFAULT_CLASS)


def _format_storage_class(obj: Object, now: datetime, is_default: bool) -> list[Any]:
    return [
        obj["metadata"]["name"] + (" (default)" if is_default else ""),
        obj.get("provisioner", ""),
        obj.get("reclaimPolicy", "Delete"),
        obj.get("volumeBindingMode", UNSET),
        bool(obj.get("allowVolumeExpansion")),
        format_age(obj, now),
    ]


def format_volume_attributes_class(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], obj.get("driverName", ""), format_age(obj, now)]


def format_volume_attachment(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    volume = (spec.get("source") or {}).get("persistentVolumeName", "")
    return [
        obj["metadata"]["name"],
        spec.get("attacher", ""),
        volume,
        spec.get("nodeName", ""),
        bool(status.get("attached")),
        format_age(obj, now),
    ]


def format_csi_driver(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    audiences = ",".join(request.get("audience", "") for request in spec.get("tokenRequests") or ()) or UNSET
    return [
        obj["metadata"]["name"],
        spec.get("attachRequired", True),
        spec.get("podInfoOnMount", False),
        spec.get("storageCapacity", False),
        audiences,
        spec.get("requiresRepublish", False),
        ",".join(spec.get("volumeLifecycleModes") or ()) or "<none>",
        format_age(obj, now),
    ]


def format_csi_node(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], len(spec_of(obj).get("drivers") or ()), format_age(obj, now)]


def format_csi_storage_capacity(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], obj.get("storageClassName", ""), obj.get("capacity", UNSET)]
