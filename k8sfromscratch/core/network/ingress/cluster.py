"""Finds the endpoints of Services, and names the files with the contents of Secrets."""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.network.service_endpoints import list_slice_ports

FILE_NAME_MAX = 200
"""Length of a file name without its suffix."""


EXTERNAL_NAME = "ExternalName"


class MissingPort(Exception):
    """There is no such port of a Service, or it cannot be used. The message is for the owner of the reference."""


@dataclass(frozen=True, slots=True)
class ObjectLookup:
    """Functions that find other objects by namespace and name. They return None for a missing object."""

    service: Callable[[str, str], Object | None]
    slices: Callable[[str, str], Iterable[Object]]
    """The EndpointSlices of a Service."""
    secret: Callable[[str, str], Object | None]
    """The data of a Secret is decoded: key -> bytes."""
    external: Callable[[str], Iterable[str]] = lambda name: ()
    """The IP addresses of an external name. Raises MissingPort if it has none that can be used."""


def find_port(cluster: ObjectLookup, namespace: str, name: str, wanted: str | int) -> Mapping[str, Any]:
    """Returns the port of a Service that has the name or number `wanted`. Raises MissingPort."""
    service = cluster.service(namespace, name)
    if service is None:
        raise MissingPort(f'there is no Service "{name}"')
    ports = service["spec"].get("ports") or ()
    for port in ports:
        if wanted in (port["port"], port.get("name")):
            return port
    if service["spec"].get("type") == EXTERNAL_NAME and not ports and isinstance(wanted, int):
        return {"port": wanted}
    raise MissingPort(f'the Service "{name}" has no port {wanted}')


def find_backends(cluster: ObjectLookup, namespace: str, name: str, port: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the endpoints of a Service as `ADDRESS:PORT`, or the addresses of its external name. Raises MissingPort."""
    spec = (cluster.service(namespace, name) or {}).get("spec") or {}
    if spec.get("type") != EXTERNAL_NAME:
        return find_endpoints(cluster.slices(namespace, name), port.get("name") or "")
    target = port.get("targetPort")
    number = target if isinstance(target, int) and target else port["port"]
    return tuple(_join(address, number) for address in cluster.external(spec["externalName"]))


def find_servers(cluster: ObjectLookup, namespace: str, name: str, port: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the cluster IP of a Service as `ADDRESS:PORT`, or the backends of one without it. Raises MissingPort."""
    address = ((cluster.service(namespace, name) or {}).get("spec") or {}).get("clusterIP") or "None"
    return find_backends(cluster, namespace, name, port) if address == "None" else (_join(address, port["port"]),)


def _join(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def name_file(namespace: str, secret_name: str, suffix: str) -> str:
    """Returns the name of the file with a Secret's content. Replaces long names by their hash, because a file name has at
    most 255 bytes and the name of a Secret alone may have 253.
    """
    name = f"{namespace}.{secret_name}"
    if len(name) > FILE_NAME_MAX:
        name = hashlib.sha256(name.encode()).hexdigest()
    return f"{name}.{suffix}"


def find_endpoints(slices: Iterable[Object], port_name: str) -> tuple[str, ...]:
    """Returns the ready endpoints as `ADDRESS:PORT`, or the terminating ones that still serve if no other is ready."""
    ready, serving = set(), set()
    for item in slices:
        if item.get("addressType") == "FQDN":  # the API does not check to which addresses such names lead
            continue
        numbers = [p["port"] for p in list_slice_ports(item) if (p.get("name") or "") == port_name]
        for endpoint in item.get("endpoints") or ():
            conditions = endpoint.get("conditions") or {}
            for address in endpoint.get("addresses") or ():
                servers = {_join(address, number) for number in numbers}
                if conditions.get("ready") is not False:
                    ready |= servers
                elif conditions.get("serving"):
                    serving |= servers
    return tuple(sorted(ready or serving))
