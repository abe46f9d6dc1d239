"""The kubelet's file with the allocations of devices, in upstream's format.

    {"Data": {"PodDeviceEntries": [{"PodUID": …, "ContainerName": "app", "ResourceName": "example.com/gpu",
                                    "DeviceIDs": {"-1": ["gpu-0"]}, "AllocResp": BASE64}],
              "RegisteredDevices": {"example.com/gpu": ["gpu-0", "gpu-1"]}},
     "Checksum": 3660592824, "BootID": …}

DeviceIDs contains the devices of each NUMA node, and those without one at -1. The checksum is the 32-bit FNV-1a hash of
the text with which Go's package `spew` prints the struct. BootID is that of the kernel, or missing.
"""

import json
from base64 import b64decode, b64encode
from typing import Any

from k8sfromscratch.core.containers.device_allocations import Allocation, DeviceTable, Owner

NO_NUMA_NODE = -1
_FNV_OFFSET, _FNV_PRIME = 2166136261, 16777619


class InvalidCheckpoint(ValueError):
    """The file is damaged or has another format."""


def encode_checkpoint(table: DeviceTable, boot_id: str) -> bytes:
    data = {
        "PodDeviceEntries": [_encode(owner, allocation) for owner, allocation in table.allocations.items()] or None,
        "RegisteredDevices": {
            resource: sorted(device.id for device in devices) for resource, devices in sorted(table.healthy().items())
        },
    }
    document = {"Data": data, "Checksum": _hash(data), **({"BootID": boot_id} if boot_id else {})}
    return json.dumps(document, separators=(",", ":")).encode()


def decode_checkpoint(content: bytes) -> tuple[DeviceTable, str]:
    """Returns the allocations with the registered resources but without their devices, and the kernel's boot ID.

    Raises InvalidCheckpoint.
    """
    try:
        document = json.loads(content)
        data = document["Data"]
        if _hash(data) != document["Checksum"]:
            raise InvalidCheckpoint("checkpoint is corrupted")
        table = DeviceTable()
        for resource in data["RegisteredDevices"] or {}:
            table.set_devices(resource, ())
        for entry in data["PodDeviceEntries"] or ():
            owner = Owner(entry["PodUID"], entry["ContainerName"], entry["ResourceName"])
            table.allocations[owner] = Allocation(_decode_ids(entry["DeviceIDs"]), b64decode(entry["AllocResp"] or ""))
        return table, str(document.get("BootID") or "")
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidCheckpoint(str(error) or type(error).__name__) from error


def _encode(owner: Owner, allocation: Allocation) -> dict[str, Any]:
    by_node: dict[int, list[str]] = {}
    for name, nodes in allocation.devices.items():
        for node in nodes or (NO_NUMA_NODE,):
            by_node.setdefault(node, []).append(name)
    return {
        "PodUID": owner.pod_uid,
        "ContainerName": owner.container,
        "ResourceName": owner.resource,
        "DeviceIDs": {str(node): names for node, names in by_node.items()},
        "AllocResp": b64encode(allocation.answer).decode(),
    }


def _decode_ids(by_node: dict[str, list[str]]) -> dict[str, tuple[int, ...]]:
    found: dict[str, tuple[int, ...]] = {}
    for node, names in sorted(by_node.items(), key=lambda item: int(item[0])):
        for name in names:
            found[name] = (*found.get(name, ()), int(node)) if int(node) != NO_NUMA_NODE else ()
    return found


def _hash(data: dict[str, Any]) -> int:
    entries, registered = data["PodDeviceEntries"], data["RegisteredDevices"]
    text = (
        "(checkpoint.checkpointData)"
        f"{{PodDeviceEntries:([]checkpoint.PodDevicesEntry){_print_list(entries, _print_entry)}"
        f" RegisteredDevices:(map[string][]string){_print_map(registered)}}}"
    )
    return hash_text(text)


def hash_text(text: str) -> int:
    """Returns the 32-bit FNV-1a hash, which upstream's kubelet uses as checksum of its files."""
    found = _FNV_OFFSET
    for byte in text.encode():
        found = (found ^ byte) * _FNV_PRIME & 0xFFFFFFFF
    return found


def _print_entry(entry: dict[str, Any]) -> str:
    names = {int(node): names for node, names in entry["DeviceIDs"].items()}
    answer = None if entry["AllocResp"] is None else b64decode(entry["AllocResp"])
    return (
        f"{{PodUID:(string){entry['PodUID']} ContainerName:(string){entry['ContainerName']}"
        f" ResourceName:(string){entry['ResourceName']} DeviceIDs:(checkpoint.DevicesPerNUMA){_print_map(names)}"
        f" AllocResp:([]uint8){_print_list(answer)}}}"
    )


def _print_list(items: Any, print_item: Any = str) -> str:
    return "<nil>" if items is None else f"[{' '.join(map(print_item, items))}]"


def _print_map(items: dict[Any, list[str]] | None) -> str:
    if items is None:
        return "<nil>"
    return f"map[{' '.join(f'{key}:{_print_list(value)}' for key, value in sorted(items.items()))}]"
