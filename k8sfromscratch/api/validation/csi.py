"""Validates CSIDrivers, CSINodes, CSIStorageCapacities, VolumeAttachments and VolumeAttributesClasses.

Source: pkg/apis/storage/validation.
"""

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.quantity import parse_quantity
from k8sfromscratch.api.validation.field import (
    NOT_NEGATIVE,
    check_driver_name,
    check_immutable,
    check_not_negative,
    check_optional_enum,
    check_optional_string,
    check_required_keys,
    check_required_string,
    check_string,
    duplicate,
    find_duplicates,
    invalid,
    iterate_items,
    not_supported,
    required,
)
from k8sfromscratch.api.validation.volumes import validate_inline_volume

_NODE_ID_LENGTH_MAX = 256
_MODES = ("Ephemeral", "Persistent")
_FIXED_DRIVER_FIELDS = {"attachRequired": "attachedRequired", "volumeLifecycleModes": "volumeLifecycleModes"}
"""The name of each field in upstream's errors."""


def validate_csi_driver(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    modes = spec.get("volumeLifecycleModes") or ()
    causes = [not_supported("spec.volumeLifecycleModes", mode, _MODES) for mode in modes if mode not in _MODES]
    causes += check_optional_enum(
        "spec.fsGroupPolicy", spec.get("fsGroupPolicy"), ("File", "None", "ReadWriteOnceWithFSType")
    )
    return causes + _validate_token_requests(spec)


def _validate_token_requests(spec: Object) -> list[Cause]:
    causes = []
    audiences: set[str] = set()
    for at, request in iterate_items(spec, "tokenRequests", "spec"):
        audience, lifetime_s = request.get("audience", ""), request.get("expirationSeconds", 600)
        if audience in audiences:
            causes.append(duplicate(f"{at}.audience", audience))
        elif lifetime_s < 600:
            causes.append(
                invalid(f"{at}.expirationSeconds", lifetime_s, "may not specify a duration less than 10 minutes")
            )
        audiences.add(audience)
    return causes


def validate_csi_driver_update(new: Object, old: Object) -> list[Cause]:
    new_spec, old_spec = spec_of(new), spec_of(old)
    causes = validate_csi_driver(new)
    for key, shown in _FIXED_DRIVER_FIELDS.items():
        causes += check_immutable(f"spec.{shown}", new_spec.get(key), old_spec.get(key))
    return causes


def validate_csi_node(obj: Object) -> list[Cause]:
    drivers = list(iterate_items(spec_of(obj), "drivers", "spec"))
    causes: list[Cause] = []
    for at, driver in drivers:
        causes += check_driver_name(f"{at}.name", driver.get("name", "")) + check_required_keys(driver, at, "nodeID")
        if len(driver.get("nodeID", "")) > _NODE_ID_LENGTH_MAX:
            causes.append(
                invalid(f"{at}.nodeID", driver["nodeID"], f"must be {_NODE_ID_LENGTH_MAX} characters or less")
            )
        causes += find_duplicates((at, key) for key in driver.get("topologyKeys") or ())
        causes += check_not_negative(driver.get("allocatable") or {}, f"{at}.allocatable", "count")
        for key in driver.get("topologyKeys") or ():
            causes += check_string(at, key, names.check_qualified_name)
    return causes + find_duplicates((f"{at}.name", driver.get("name", "")) for at, driver in drivers)


def validate_volume_attachment(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_driver_name("spec.attacher", spec.get("attacher", ""))
    causes += check_string("spec.nodeName", spec.get("nodeName", ""), names.check_dns_subdomain)
    source = spec.get("source") or {}
    if ("inlineVolumeSpec" in source) == bool(source.get("persistentVolumeName")):
        causes.append(required("spec.source", "must specify exactly one of inlineVolumeSpec and persistentVolumeName"))
    elif "inlineVolumeSpec" in source:
        causes += validate_inline_volume(source["inlineVolumeSpec"], "spec.source.inlineVolumeSpec")
    volume = source.get("persistentVolumeName") or None
    return causes + check_optional_string("spec.source.persistentVolumeName", volume, names.check_dns_subdomain)


def validate_volume_attachment_update(new: Object, old: Object) -> list[Cause]:
    return validate_volume_attachment(new) + check_immutable("spec", new.get("spec"), old.get("spec"))


def validate_storage_capacity(obj: Object) -> list[Cause]:
    causes = check_string("storageClassName", obj.get("storageClassName", ""), names.check_dns_subdomain)
    capacity = obj.get("capacity", "0")
    return [*causes, invalid("capacity", capacity, NOT_NEGATIVE)] if parse_quantity(capacity) < 0 else causes


def validate_volume_attributes_class(obj: Object) -> list[Cause]:
    causes = check_required_string("driverName", obj.get("driverName", "").lower(), names.check_qualified_name)
    return (
        causes
        if obj.get("parameters")
        else [*causes, required("parameters", "must contain at least one key/value pair")]
    )
