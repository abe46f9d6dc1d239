"""Reads EndpointSlices for the proxy, the DNS server, the ingress controller and the apiserver.

Also decides to which addresses the apiserver may connect.
"""

import ipaddress
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, TypeVar

from k8sfromscratch.api.names import check_port_number
from k8sfromscratch.api.objects import Object, labels_of, status_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, PODS
from k8sfromscratch.core.network.families import parse_address
from k8sfromscratch.core.view import View

SERVICE_NAME_LABEL = "kubernetes.io/service-name"

T = TypeVar("T")


def service_name_of(endpoint_slice: Mapping[str, Any]) -> str:
    """Returns the name of the slice's Service, or an empty string."""
    return labels_of(endpoint_slice).get(SERVICE_NAME_LABEL) or ""


def find_service_keys(endpoint_slice: Mapping[str, Any]) -> list[str]:
    """Returns a list with `NAMESPACE/NAME` of the slice's Service, or an empty one. Informers use it as an index."""
    name = service_name_of(endpoint_slice)
    return [f"{endpoint_slice['metadata']['namespace']}/{name}"] if name else []


def list_slices(view: View, namespace: str, service: str) -> list[Object]:
    return [obj for obj in view.list(ENDPOINT_SLICES, namespace) if service_name_of(obj) == service]


def list_slice_ports(endpoint_slice: Mapping[str, Any]) -> list[Object]:
    """Returns the ports to which a client can connect. The API accepts any number, and ports without one."""
    return [port for port in endpoint_slice.get("ports") or () if not check_port_number(port.get("port") or 0)]


def list_endpoints(endpoint_slice: Mapping[str, Any]) -> list[Object]:
    """Returns the endpoints, except those of the type FQDN: the API does not check to which addresses names lead."""
    return [] if endpoint_slice.get("addressType") == "FQDN" else endpoint_slice.get("endpoints") or []


def find_port_endpoints(
    slices: Iterable[Mapping[str, Any]], port_name: str, protocol: str | None = None
) -> Iterator[tuple[Object, int]]:
    """Yields each endpoint of a Service's port, with the number of the port. Without `protocol`, all protocols match."""
    for item in slices:
        for port in list_slice_ports(item):
            if (port.get("name") or "") == port_name and protocol in (None, port.get("protocol") or "TCP"):
                yield from ((endpoint, int(port["port"])) for endpoint in list_endpoints(item))
                break


def split_by_port(slices: Iterable[Mapping[str, Any]]) -> dict[str, list[Object]]:
    """Returns the slices for each name of a port, each with only the ports of this name.

    Use it before `find_port_endpoints` for each port of a Service, which would read all ports each time.
    """
    found: dict[str, list[Object]] = {}
    for item in slices:
        by_name: dict[str, list[Object]] = {}
        for port in item.get("ports") or ():
            by_name.setdefault(port.get("name") or "", []).append(port)
        for name, ports in by_name.items():
            found.setdefault(name, []).append({**item, "ports": ports})
    return found


def is_ready(endpoint: Mapping[str, Any]) -> bool:
    """Returns whether the endpoint gets new connections. With publishNotReadyAddresses, a terminating one does too."""
    return (endpoint.get("conditions") or {}).get("ready") is not False


def is_serving(endpoint: Mapping[str, Any]) -> bool:
    """Returns whether the endpoint is ready by its own merit, and not only because of publishNotReadyAddresses."""
    conditions = endpoint.get("conditions") or {}
    return is_ready(endpoint) and conditions.get("serving") is not False and not conditions.get("terminating")


def is_draining(endpoint: Mapping[str, Any]) -> bool:
    """Returns whether the endpoint is terminating but still serves. Proxies use it if no endpoint is ready (KEP-1669)."""
    conditions = endpoint.get("conditions") or {}
    return bool(conditions.get("terminating")) and conditions.get("serving") is not False


def is_suspected(endpoint: Mapping[str, Any], suspects: Collection[str]) -> bool:
    """`suspects` has the names and addresses of silent nodes. The endpoints of the Service `kubernetes` name no node."""
    return any(text in suspects for text in (endpoint.get("nodeName"), *(endpoint.get("addresses") or ())))


def avoid_suspects(found: Iterable[tuple[Object, T]], suspects: Collection[str]) -> Iterable[tuple[Object, T]]:
    """Omits the endpoints on silent nodes, unless no other one is ready."""
    if not suspects:
        return found
    found = [*found]
    others = [pair for pair in found if not is_suspected(pair[0], suspects)]
    return others if any(is_ready(endpoint) for endpoint, _ in others) else found


def addresses(view: View, namespace: str, service: str, port_name: str) -> Iterator[tuple[str, int]]:
    """Yields the address and port number of each ready endpoint for the Service's port `port_name`."""
    for endpoint, number in find_port_endpoints(list_slices(view, namespace, service), port_name):
        if is_ready(endpoint):
            yield from ((address, number) for address in endpoint["addresses"])


def find_pod_addresses(view: View, namespace: str, service: str, port_name: str) -> Iterator[tuple[str, int]]:
    """Yields those `addresses` whose `targetRef` names a pod of the Service's namespace that has this address.

    A user that may write EndpointSlices could otherwise reach foreign pods and machines through `services/proxy`.
    Source: kube-apiserver 1.34.3, which also ignores the kind of the reference.
    """
    pod_ips: dict[str, set[str]] = {}
    for endpoint, number in find_port_endpoints(list_slices(view, namespace, service), port_name):
        target = endpoint.get("targetRef") or {}
        if is_ready(endpoint) and target.get("namespace") == namespace and (name := target.get("name")):
            if name not in pod_ips:
                status = status_of(view.get(PODS, name, namespace) or {})
                pod_ips[name] = {entry["ip"] for entry in status.get("podIPs") or ()}
            yield from ((address, number) for address in endpoint["addresses"] if address in pod_ips[name])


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
