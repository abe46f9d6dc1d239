"""Converts Services and EndpointSlices to the data that packet rules need.

    Service + its EndpointSlices ──► ServicePort: the addresses and ports of the Service, and the endpoints behind them

kube-proxy uses the ready endpoints. Without any, it uses terminating ones that still serve
(KEP-1669). With the policy `Local`, only endpoints on this node are used. internalTrafficPolicy applies to the cluster
IP, externalTrafficPolicy to node ports and external addresses. With the policy `Cluster`, hints of the EndpointSlices can
prefer endpoints on this node or in its zone (KEP-4444). Endpoints on nodes that do not answer are the last choice.

A dual-stack Service has a ServicePort for each IP family, with the addresses and endpoints of this family.
"""

import ipaddress
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.objects import labels_of, spec_of, status_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import parse_network
from k8sfromscratch.core.network.service_endpoints import (
    avoid_suspects,
    find_port_endpoints,
    find_service_keys,
    is_draining,
    is_ready,
    split_by_port,
)

Object = Mapping[str, Any]

PROXY_NAME_LABEL = "service.kubernetes.io/service-proxy-name"
HEADLESS_LABEL = "service.kubernetes.io/headless"


@dataclass(frozen=True, slots=True, order=True)
class Endpoint:
    """The address and port of one endpoint. `local` is true if it is on this node."""

    ip: str
    port: int
    local: bool = False


@record
class ServicePort:
    """One port of a Service.

    `name` is `NAMESPACE/SERVICE:PORT_NAME`, or `NAMESPACE/SERVICE` for a port without a name. Upstream uses the
    same format.
    """

    name: str
    protocol: str
    port: int
    cluster_ip: str
    node_port: int
    external_ips: tuple[str, ...]
    balancer_ips: tuple[str, ...]
    source_ranges: tuple[str, ...]
    """Clients that may use the load balancer's addresses, of both families. If it is empty, all may."""
    affinity_timeout_s: int
    """0 disables session affinity."""
    cluster_endpoints: tuple[Endpoint, ...]
    """For the cluster IP."""
    external_endpoints: tuple[Endpoint, ...]
    """For node ports and external addresses."""
    external_local: bool
    """True for externalTrafficPolicy Local: the traffic keeps the client's address and is not masqueraded."""
    has_endpoints: bool
    """True if any node has a usable endpoint. Without one, traffic is rejected. If the policy Local excludes all, it is
    dropped.
    """
    serving: frozenset[tuple[str, int]]
    """Address and port of all endpoints that serve, on any node, including terminating ones. Their flows are kept.
    """
    has_ready: bool
    """True if any node has a ready endpoint."""
    ready_local: frozenset[str]
    """Addresses of the ready endpoints on this node. Health check node ports report their number."""


def build_service_ports(
    services: Iterable[Object],
    slices: Iterable[Object],
    node: str,
    version: int = 4,
    zone: str = "",
    suspects: Collection[str] = (),
) -> dict[str, ServicePort]:
    """Returns all Service ports that kube-proxy on `node` must serve with IPv4 or IPv6 (`version`), by name.

    `zone` is the node's zone, or empty. `suspects` has the names and addresses of silent nodes.
    """
    address_type = f"IPv{version}"
    by_service: dict[str, list[Object]] = {}
    for item in slices:
        if item.get("addressType") == address_type and HEADLESS_LABEL not in labels_of(item):
            for key in find_service_keys(item):
                by_service.setdefault(key, []).append(item)
    ports: dict[str, ServicePort] = {}
    for service in services:
        for port in _build_ports_of_service(service, by_service, node, version, zone, suspects):
            ports[port.name] = port
    return ports


def _build_ports_of_service(
    service: Object,
    by_service: Mapping[str, list[Object]],
    node: str,
    version: int,
    zone: str,
    suspects: Collection[str],
) -> Iterable[ServicePort]:
    meta, spec = service["metadata"], spec_of(service)
    labels = meta.get("labels") or {}
    cluster_ip = next(iter(_read_addresses(spec.get("clusterIPs") or [spec.get("clusterIP") or ""], version)), "")
    if not cluster_ip or spec.get("type") == "ExternalName" or PROXY_NAME_LABEL in labels:
        return
    ingress = (status_of(service).get("loadBalancer") or {}).get("ingress") or ()
    balanced = (
        [i["ip"] for i in ingress if i.get("ip") and i.get("ipMode", "VIP") == "VIP"]
        if spec.get("type") == "LoadBalancer"
        else []
    )
    affinity_s = 0
    if spec.get("sessionAffinity") == "ClientIP":
        affinity_s = int(
            ((spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}).get("timeoutSeconds") or 10800
        )
    slices_of_port = split_by_port(by_service.get(f"{meta['namespace']}/{meta['name']}", []))
    external_ips = tuple(sorted(_read_addresses(spec.get("externalIPs") or (), version)))
    balancer_ips = tuple(sorted(_read_addresses(balanced, version)))
    source_ranges = _read_ranges(spec.get("loadBalancerSourceRanges") or ())
    for port in spec.get("ports") or ():
        name = port.get("name") or ""
        listed = find_port_endpoints(slices_of_port.get(name, ()), name, port.get("protocol") or "TCP")
        found = _read_endpoints(avoid_suspects(listed, suspects), node, version)
        closest = _select_closest([(e, hints) for e, ready, _, hints in found if ready], node, zone)
        usable = closest or [e for e, _, serving, _ in found if serving]
        local_endpoints = [e for e, ready, _, _ in found if ready and e.local] or [
            e for e, _, serving, _ in found if serving and e.local
        ]
        external_local = spec.get("externalTrafficPolicy") == "Local"
        suffix = f":{port['name']}" if port.get("name") else ""
        yield ServicePort(
            name=f"{meta['namespace']}/{meta['name']}{suffix}",
            protocol=(port.get("protocol") or "TCP").lower(),
            port=int(port["port"]),
            cluster_ip=cluster_ip,
            node_port=int(port.get("nodePort") or 0),
            external_ips=external_ips,
            balancer_ips=balancer_ips,
            source_ranges=source_ranges,
            affinity_timeout_s=affinity_s,
            cluster_endpoints=tuple(
                sorted(local_endpoints if spec.get("internalTrafficPolicy") == "Local" else usable)
            ),
            external_endpoints=tuple(sorted(local_endpoints if external_local else usable)),
            external_local=external_local,
            has_endpoints=bool(usable),
            serving=frozenset((e.ip, e.port) for e, ready, serving, _ in found if ready or serving),
            has_ready=any(ready for _, ready, _, _ in found),
            ready_local=frozenset(e.ip for e, ready, _, _ in found if ready and e.local),
        )


def _select_closest(ready: list[tuple[Endpoint, Object | None]], node: str, zone: str) -> list[Endpoint]:
    """Returns the endpoints that their hints assign to this node, or those for its zone. Returns all endpoints if one has
    no hint, or if none is for this node or zone.
    """
    for field, name in (("forNodes", node), ("forZones", zone)) if ready and ready[0][1] else ():
        hinted = [{hint["name"] for hint in (hints or {}).get(field) or ()} for _, hints in ready]
        if all(hinted) and any(name in names for names in hinted):
            return [endpoint for (endpoint, _), names in zip(ready, hinted, strict=True) if name in names]
    return [endpoint for endpoint, _ in ready]


def _read_endpoints(
    listed: Iterable[tuple[Object, int]], node: str, version: int
) -> list[tuple[Endpoint, bool, bool, Object | None]]:
    """Returns each endpoint once, whether it is ready, whether it is terminating but still serves, and its hints.

    Slices may overlap for a short time while a slice is split.
    """
    found: dict[tuple[str, int], tuple[Endpoint, bool, bool, Object | None]] = {}
    for endpoint, number in listed:
        ready = is_ready(endpoint)
        for address in _read_addresses((endpoint.get("addresses") or ())[:1], version):
            known = found.get((address, number))
            if known is None or (ready and not known[1]):
                target = Endpoint(address, number, endpoint.get("nodeName") == node)
                found[address, number] = target, ready, is_draining(endpoint), endpoint.get("hints")
    return list(found.values())


def _read_addresses(texts: Iterable[str], version: int) -> list[str]:
    """Returns the different addresses of the family in their canonical spelling.

    Omits all other texts, such as "None" and addresses with a zone. nft would reject the rules of all Services because of
    one such text, or because of two spellings of one address.
    """
    read = ipaddress.IPv4Address if version == 4 else ipaddress.IPv6Address
    found: dict[str, None] = {}
    for text in texts:
        try:
            address = read(text)
        except ValueError:
            continue
        if "%" not in text:
            found[text if version == 4 else str(address)] = None  # IPv4 has only one valid spelling
    return [*found]


def _read_ranges(texts: Iterable[str]) -> tuple[str, ...]:
    """Returns the ranges in their canonical spelling. The API has checked that Python can read them."""
    networks = (parse_network(text.strip(), strict=False) for text in texts)
    return tuple(sorted({f"{type(n.network_address)(n.network_address.packed)}/{n.prefixlen}" for n in networks}))
