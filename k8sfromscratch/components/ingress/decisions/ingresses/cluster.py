"""Finds the endpoints of Services, and names the files with the contents of Secrets."""

import hashlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.core.network.service_endpoints import (
    avoid_suspects,
    find_port_endpoints,
    is_draining,
    is_ready,
    split_by_port,
)

FILE_NAME_MAX = 200
"""Length of a file name without its suffix."""


EXTERNAL_NAME = "ExternalName"

_ServicePorts = tuple[dict[object, Object], dict[str, list[Object]]]
"""The ports of a Service by name and by number, and its slices by the name of the port."""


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
    suspects: Callable[[], Collection[str]] = lambda: ()
    """The names and addresses of the nodes that do not answer."""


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
    raise _build_missing_port(name, wanted)


def _build_missing_port(name: str, wanted: str | int) -> MissingPort:
    return MissingPort(f'the Service "{name}" has no port {wanted}')


def find_backends(cluster: ObjectLookup, namespace: str, name: str, port: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the endpoints of a Service as `ADDRESS:PORT`, or the addresses of its external name. Raises MissingPort."""
    spec = spec_of(cluster.service(namespace, name) or {})
    if spec.get("type") != EXTERNAL_NAME:
        return find_endpoints(cluster.slices(namespace, name), port.get("name") or "", cluster.suspects())
    target = port.get("targetPort")
    number = target if isinstance(target, int) and target else port["port"]
    return tuple(format_host(address, number) for address in cluster.external(spec["externalName"]))


class Backends:
    """Finds the backends for many references to the ports of Services. Reads each Service and each of its ports once."""

    def __init__(self, cluster: ObjectLookup) -> None:
        self._cluster = cluster
        self._services: dict[tuple[str, str], _ServicePorts] = {}
        self._found: dict[tuple[str, str, str | int], tuple[str, ...]] = {}

    def find(self, namespace: str, name: str, wanted: str | int) -> tuple[str, ...]:
        """Returns the result of `find_backends` for the port with the name or number `wanted`. Raises MissingPort."""
        if (namespace, name, wanted) not in self._found:
            ports, slices = self._read_service(namespace, name)
            if ports and wanted not in ports:
                raise _build_missing_port(name, wanted)
            port = ports.get(wanted) or find_port(self._cluster, namespace, name, wanted)
            of_port = replace(self._cluster, slices=lambda *_: slices.get(port.get("name") or "", ()))
            self._found[namespace, name, wanted] = find_backends(of_port, namespace, name, port)
        return self._found[namespace, name, wanted]

    def _read_service(self, namespace: str, name: str) -> _ServicePorts:
        if (namespace, name) not in self._services:
            ports = spec_of(self._cluster.service(namespace, name) or {}).get("ports") or ()
            first = {key: port for port in reversed(ports) for key in (port["port"], port.get("name"))}
            self._services[namespace, name] = first, split_by_port(self._cluster.slices(namespace, name))
        return self._services[namespace, name]


def find_servers(cluster: ObjectLookup, namespace: str, name: str, port: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns the cluster IP of a Service as `ADDRESS:PORT`, or the backends of one without it. Raises MissingPort."""
    address = spec_of(cluster.service(namespace, name) or {}).get("clusterIP") or "None"
    return find_backends(cluster, namespace, name, port) if address == "None" else (format_host(address, port["port"]),)


def name_file(namespace: str, secret_name: str, suffix: str) -> str:
    """Returns the name of the file with a Secret's content. Replaces long names by their hash, because a file name has at
    most 255 bytes and the name of a Secret alone may have 253.
    """
    name = f"{namespace}.{secret_name}"
    if len(name) > FILE_NAME_MAX:
        name = hashlib.sha256(name.encode()).hexdigest()
    return f"{name}.{suffix}"


def find_endpoints(slices: Iterable[Object], port_name: str, suspects: Collection[str] = ()) -> tuple[str, ...]:
    """Returns the ready endpoints as `ADDRESS:PORT`, or the terminating ones that still serve if no other is ready."""
    ready: set[str] = set()
    serving: set[str] = set()
    for endpoint, number in avoid_suspects(find_port_endpoints(slices, port_name), suspects):
        servers = {format_host(address, number) for address in endpoint.get("addresses") or ()}
        if is_ready(endpoint):
            ready |= servers
        elif is_draining(endpoint):
            serving |= servers
    return tuple(sorted(ready or serving))
