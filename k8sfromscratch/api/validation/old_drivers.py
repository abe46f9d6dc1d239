"""Validates the sources of the volume drivers that were once part of Kubernetes, such as `iscsi` and `azureDisk`.

No node mounts them, but charts contain them. `volumes` checks their required fields.
Source: the functions validate…VolumeSource in pkg/apis/core/validation.
"""

import re
from collections.abc import Iterator

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.field import (
    check_optional_enum,
    check_optional_string,
    check_required_keys,
    invalid,
    not_supported,
    required,
    validate_descending_path,
)

_ISCSI_NAME = re.compile(r"iqn\.\d{4}-\d\d\.[a-zA-Z0-9.-]+:[^,;*&$|\s]+|eui.[a-zA-Z0-9]{16}|naa.[a-zA-Z0-9]{32}")
_INTERFACE_LENGTH_MAX = _TENANT_LENGTH_MAX = 64
_HOST_AND_PORT = re.compile(r"(\[[^\[\]]*\]|[^:\[\]]*):[^:\[\]]*")
_BLOB = ("https://", "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd")
_MANAGED_DISK = (
    "/subscriptions/",
    "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}",
)
"""The beginning and the form of a disk's URI."""


def validate_old_source(driver: str, source: Object, path: str, *, name: str, is_persistent: bool) -> Iterator[Cause]:
    """Yields the causes for the source at `path`. `name` is that of the volume in its pod, or of the PersistentVolume."""
    match driver:
        case "iscsi":
            yield from _validate_iscsi(source, path, name, is_persistent)
        case "fc":
            yield from _validate_fibre_channel(source, path)
        case "azureDisk":
            yield from _validate_azure_disk(source, path)
        case "flocker":
            yield from _validate_flocker(source, path)
        case "quobyte":
            yield from _validate_quobyte(source, path)
        case "awsElasticBlockStore" | "gcePersistentDisk" if not 0 <= source.get("partition", 0) <= 255:
            yield invalid(f"{path}.partition", source["partition"], "must be between 1 and 255, inclusive")
        case "gitRepo":
            yield from validate_descending_path(f"{path}.directory", source.get("directory", ""))
        case "glusterfs":
            yield from _check_labels(source, path, "endpointsNamespace")
        case "storageos":
            yield from _check_labels(source, path, "volumeName", "volumeNamespace")
    if driver in ("cinder", "storageos") and "secretRef" in source:
        keys = ("name", "namespace") if is_persistent else ("name",)
        yield from check_required_keys(source["secretRef"], f"{path}.secretRef", *keys)


def _check_labels(source: Object, path: str, *keys: str) -> Iterator[Cause]:
    for key in keys:
        yield from check_optional_string(f"{path}.{key}", source.get(key) or None, names.check_dns_label)


def _validate_iscsi(source: Object, path: str, name: str, is_persistent: bool) -> Iterator[Cause]:
    for key in ("iqn", "initiatorName"):
        if (value := source.get(key)) and _ISCSI_NAME.fullmatch(value) is None:
            has_prefix = is_persistent or value.startswith(("iqn", "eui", "naa"))
            detail = "must be valid format" + ("" if has_prefix else " starting with iqn, eui, or naa")
            yield invalid(f"{path}.{key.lower()}", value, detail)
    if "initiatorName" in source and len(f"{name}:{source.get('targetPortal', '')}") > _INTERFACE_LENGTH_MAX:
        detail = (
            "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is"
            " specified."
        )
        yield invalid(f"{path}.targetPortal", source.get("targetPortal", ""), detail)
    if "secretRef" not in source:
        if source.get("chapAuthDiscovery") or source.get("chapAuthSession"):
            yield required(f"{path}.secretRef")
    elif is_persistent:
        yield from check_required_keys(source["secretRef"], f"{path}.secretRef", "name")


def _validate_fibre_channel(source: Object, path: str) -> Iterator[Cause]:
    targets, identifiers = source.get("targetWWNs"), source.get("wwids")
    if not targets and not identifiers:
        yield required(f"{path}.targetWWNs", "must specify either targetWWNs or wwids, but not both")
    elif targets and identifiers:
        yield invalid(f"{path}.targetWWNs", targets, "targetWWNs and wwids can not be specified simultaneously")
    if targets and "lun" not in source:
        yield required(f"{path}.lun", "lun is required if targetWWNs is specified")


def _validate_azure_disk(source: Object, path: str) -> Iterator[Cause]:
    yield from check_optional_enum(f"{path}.cachingMode", source.get("cachingMode"), ("None", "ReadOnly", "ReadWrite"))
    yield from check_optional_enum(f"{path}.kind", source.get("kind"), ("Dedicated", "Managed", "Shared"))
    prefix, form = _MANAGED_DISK if source.get("kind") == "Managed" else _BLOB
    if not source.get("diskURI", "").startswith(prefix):
        yield not_supported(f"{path}.diskURI", source.get("diskURI", ""), (form,))


def _validate_flocker(source: Object, path: str) -> Iterator[Cause]:
    name, identifier = source.get("datasetName", ""), source.get("datasetUUID")
    if not name and not identifier:
        yield required(path, "one of datasetName and datasetUUID is required")
    elif name and identifier:
        yield invalid(path, "resource", "datasetName and datasetUUID can not be specified simultaneously")
    if "/" in name:
        yield invalid(f"{path}.datasetName", name, "must not contain '/'")


def _validate_quobyte(source: Object, path: str) -> Iterator[Cause]:
    registry, detail = source.get("registry"), "must be a host:port pair or multiple pairs separated by commas"
    if not registry:
        yield required(f"{path}.registry", detail)
    elif len(source.get("tenant", "")) > _TENANT_LENGTH_MAX:
        yield required(f"{path}.tenant", "must be a UUID and may not exceed a length of 64 characters")
    elif not all(map(_HOST_AND_PORT.fullmatch, registry.split(","))):
        yield invalid(f"{path}.registry", registry, detail)
