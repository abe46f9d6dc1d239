"""The claims whose devices are prepared on a node, and the kubelet's file with them, in upstream's format.

    {"Data": "{\"kind\": \"DRACheckpoint\", …, \"ClaimInfoStateList\": […]}", "Checksum": CRC-32 of Data}

The file contains which devices the containers of running pods have. A restarted kubelet can therefore start a container
again, and release the devices of a pod that was deleted in the meantime.
"""

import json
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import record
from k8sfromscratch.core.dra.claims import find_claim_names
from k8sfromscratch.core.dra.extended import find_extended_claim

_KIND, _VERSION = "DRACheckpoint", "checkpoint.dra.kubelet.k8s.io/v1"


class InvalidCheckpoint(ValueError):
    """The file is damaged or has another format."""


@record
class PreparedDevice:
    """A device as its driver reports it.

    `requests` are the requests of the claim that have it, or empty for all. `cdi_devices` are names such as
    `example.com/gpu=0`, by which the container runtime finds what it must add to a container.
    """

    pool: str
    device: str
    requests: tuple[str, ...] = ()
    cdi_devices: tuple[str, ...] = ()


@dataclass(slots=True)
class PreparedClaim:
    """A claim that pods of the node use."""

    uid: str
    namespace: str
    name: str
    pods: set[str] = field(default_factory=set)
    """The uids of the pods."""
    drivers: dict[str, tuple[PreparedDevice, ...]] = field(default_factory=dict)
    is_prepared: bool = False
    """True if this kubelet has called all drivers."""

    @property
    def key(self) -> str:
        return f"{self.namespace}/{self.name}"

    def find_devices(self, request: str = "") -> Iterable[tuple[str, PreparedDevice]]:
        """Yields (driver, device) for all devices, or for those of one request."""
        for driver, devices in self.drivers.items():
            for device in devices:
                if (
                    not request
                    or not device.requests
                    or request in [name.partition("/")[0] for name in device.requests]
                ):
                    yield driver, device


def find_container_claims(
    pod: Object, container: Object, claims: Mapping[str, PreparedClaim]
) -> Iterable[tuple[str, str, PreparedClaim]]:
    """Yields (name, request, claim) for each entry of the container's `resources.claims`, and for its extended resources.

    The name is that in `allocatedResourcesStatus`. The request is an empty string if the container gets all devices of
    the claim.
    """
    names, namespace = find_claim_names(pod), pod["metadata"]["namespace"]
    for entry in (container.get("resources") or {}).get("claims") or ():
        claim, request = claims.get(f"{namespace}/{names.get(entry['name'])}"), entry.get("request") or ""
        if claim is not None:
            yield f"claim:{entry['name']}/{request}" if request else f"claim:{entry['name']}", request, claim
    extended = claims.get(f"{namespace}/{find_extended_claim(pod)}")
    if extended is not None:
        for mapping in pod["status"]["extendedResourceClaimStatus"]["requestMappings"]:
            if mapping["containerName"] == container["name"]:
                yield mapping["resourceName"], mapping["requestName"], extended


def find_cdi_devices(pod: Object, container: Object, claims: Mapping[str, PreparedClaim]) -> tuple[str, ...]:
    """Returns the CDI names of a container's devices, each once."""
    return tuple(
        dict.fromkeys(
            name
            for _, request, claim in find_container_claims(pod, container, claims)
            for _, device in claim.find_devices(request)
            for name in device.cdi_devices
        )
    )


def encode_claims(claims: Iterable[PreparedClaim]) -> bytes:
    states = [
        {
            "ClaimUID": claim.uid,
            "ClaimName": claim.name,
            "Namespace": claim.namespace,
            "PodUIDs": {uid: {} for uid in sorted(claim.pods)},
            "DriverState": {driver: {"Devices": [*map(_encode, devices)]} for driver, devices in claim.drivers.items()},
        }
        for claim in claims
    ]
    document = {"kind": _KIND, "apiVersion": _VERSION, "ClaimInfoStateList": states}
    data = json.dumps(document, separators=(",", ":"))
    return json.dumps({"Data": data, "Checksum": zlib.crc32(data.encode())}, separators=(",", ":")).encode()


def decode_claims(content: bytes) -> list[PreparedClaim]:
    """Raises InvalidCheckpoint."""
    try:
        file = json.loads(content)
        if zlib.crc32(file["Data"].encode()) != file["Checksum"]:
            raise InvalidCheckpoint("checkpoint is corrupted")
        document = json.loads(file["Data"])
        if (document["kind"], document["apiVersion"]) != (_KIND, _VERSION):
            raise InvalidCheckpoint(f"unknown version {document['apiVersion']}")
        return [
            PreparedClaim(
                uid=state["ClaimUID"],
                namespace=state["Namespace"],
                name=state["ClaimName"],
                pods=set(state["PodUIDs"] or ()),
                drivers={
                    driver: tuple(map(_decode, found["Devices"] or ()))
                    for driver, found in state["DriverState"].items()
                },
            )
            for state in document["ClaimInfoStateList"] or ()
        ]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidCheckpoint(str(error) or type(error).__name__) from error


def _encode(device: PreparedDevice) -> dict[str, Any]:
    return {
        "PoolName": device.pool,
        "DeviceName": device.device,
        "RequestNames": list(device.requests),
        "CDIDeviceIDs": list(device.cdi_devices),
    }


def _decode(device: dict[str, Any]) -> PreparedDevice:
    return PreparedDevice(
        device["PoolName"],
        device["DeviceName"],
        tuple(device["RequestNames"] or ()),
        tuple(device["CDIDeviceIDs"] or ()),
    )
