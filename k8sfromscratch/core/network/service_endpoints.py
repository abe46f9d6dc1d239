"""Finds the addresses of a Service's endpoints, and decides to which of them the apiserver may connect."""

import ipaddress
from collections.abc import Iterator, Mapping
from typing import Any

from k8sfromscratch.api.names import check_port_number
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import ENDPOINT_SLICES
from k8sfromscratch.core.network.families import parse_address
from k8sfromscratch.core.view import View


def list_slice_ports(endpoint_slice: Mapping[str, Any]) -> list[Object]:
    """Returns the ports to which a client can connect. Like upstream, the API accepts any number, and ports without one."""
    return [port for port in endpoint_slice.get("ports") or () if not check_port_number(port.get("port") or 0)]


def addresses(view: View, namespace: str, service: str, port_name: str) -> Iterator[tuple[str, int]]:
    """Yields the address and port number of each ready endpoint for the Service's port `port_name`."""
    for obj in view.list(ENDPOINT_SLICES, namespace):
        if (obj["metadata"].get("labels") or {}).get("kubernetes.io/service-name") != service or obj.get(
            "addressType"
        ) == "FQDN":
            continue
        number = _port(obj, port_name)
        for endpoint in obj.get("endpoints") or () if number else ():
            if (endpoint.get("conditions") or {}).get("ready") is not False:
                yield from ((address, number) for address in endpoint["addresses"])


def is_simulated(host: str, simulated_pods: ipaddress.IPv4Network | None) -> bool:
    """Returns whether the address belongs to a pod of a simulated node, which runs no containers.

    A connection to it would reach a machine that has the same address in a real network.
    """
    if simulated_pods is None:
        return False
    try:
        return parse_address(host) in simulated_pods
    except ValueError:
        return False


def _port(obj: Object, name: str) -> int:
    return next((int(p["port"]) for p in list_slice_ports(obj) if (p.get("name") or "") == name), 0)


def is_proxyable(host: str) -> bool:
    """Returns whether the apiserver may connect to this address.

    Rejects host names and addresses that only this machine reaches.

    Otherwise, a client that may write EndpointSlices or a pod's status could make the apiserver connect to its own
    loopback interface or to a cloud's metadata service. An IPv4 address that is mapped into IPv6 counts as the IPv4
    address.
    """
    try:
        address = parse_address(host)
    except ValueError:
        return False
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    return not (address.is_loopback or address.is_link_local or address.is_multicast or address.is_unspecified)
