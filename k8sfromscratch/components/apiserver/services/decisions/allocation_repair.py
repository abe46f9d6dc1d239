"""Finds errors in the allocations of cluster IPs and node ports.

`allocation` allocates and releases them, `allocation_loop` repairs the errors that this module finds.

A Service and its allocations are written in one transaction, so they normally match. But users can delete IPAddress
objects, edit etcd, restore an incomplete backup, or remove ServiceCIDRs by force.

    Service with a cluster IP, whose IPAddress
        is missing, has wrong labels, or refers to another Service without this IP     allocate it again
        refers to another Service with the same IP                                     report: recreate one of them
    Service whose cluster IP is not valid or outside of all ranges                     report
    Service with a node port                                                           the same
    allocated IPAddress or node port that no Service has                               release it

Source: pkg/registry/core/service/{ipallocator,portallocator}/controller, which also defines the reasons of the events.
"""

import ipaddress
from collections.abc import Iterator, Mapping, Sequence

from k8sfromscratch.api.objects import Object, key_of, labels_of, spec_of
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.services.decisions import needs
from k8sfromscratch.core.network.families import name_family
from k8sfromscratch.core.service_cidrs import IP_FAMILY_LABEL, MANAGED_BY_LABEL, MANAGER, Network, has_address


@record
class Problem:
    """An error to report as an event. `about` is the Service or IPAddress."""

    about: Object
    reason: str
    message: str


@record
class Take(Problem):
    """An error that can be repaired by allocating `what`, an address or a port, for the Service `about`."""

    what: str


@record
class Release(Problem):
    """An error that can be repaired by releasing `what`, an address or a port."""

    what: str


def address_labels(address: str) -> dict[str, str]:
    return {IP_FAMILY_LABEL: name_family(address), MANAGED_BY_LABEL: MANAGER}


def find_address_problems(
    services: Sequence[Object], addresses: Mapping[str, Object], networks: Sequence[Network]
) -> Iterator[Problem]:
    """Yields the errors of cluster IPs.

    `addresses` contains all IPAddress objects by name, `networks` the ranges of all ServiceCIDRs.
    """
    by_key = {key_of(service): service for service in services}
    for service in services:
        for address in sorted(needs.read_allocated(service).addresses):
            problem = _check_address(service, address, addresses.get(address), by_key, networks)
            if problem is not None:
                yield problem
    for address, allocation in addresses.items():
        if labels_of(allocation).get(MANAGED_BY_LABEL) != MANAGER:
            continue
        owner = _parent_key(allocation)
        if not _has_address(by_key.get(owner), address):
            text = f"IPAddress: {address} for Service {owner} appears to have leaked: cleaning up"
            yield Release(allocation, "IPAddressNotAllocated", text, address)


def _check_address(
    service: Object, address: str, allocation: Object | None, by_key: Mapping[str, Object], networks: Sequence[Network]
) -> Problem | None:
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return Problem(service, "ClusterIPNotValid", f"Cluster IP {address} is not a valid IP; please recreate Service")
    family = name_family(address)
    if not any(has_address(network, parsed) for network in networks):
        text = f"Cluster IP [{family}]: {address} is not within any configured Service CIDR; please recreate service"
        return Problem(service, "ClusterIPOutOfRange", text)
    if allocation is None:
        return Take(
            service, "ClusterIPNotAllocated", f"Cluster IP [{family}]: {address} is not allocated; repairing", address
        )
    owner = _parent_key(allocation)
    if owner != key_of(service):
        if _has_address(by_key.get(owner), address):
            text = f"Cluster IP [{family}]:{address} was assigned to multiple services; please recreate service"
            return Problem(service, "ClusterIPAlreadyAllocated", text)
        text = f"the ClusterIP [{family}]: {address} for Service {key_of(service)} has a wrong reference; repairing"
        return Take(service, "ClusterIPNotAllocated", text, address)
    if not address_labels(address).items() <= labels_of(allocation).items():
        return Take(
            service, "ClusterIPNotAllocated", f"Cluster IP [{family}]: {address} has wrong labels; repairing", address
        )
    return None


def find_port_problems(
    services: Sequence[Object], ports: Mapping[str, Object], first: int, last: int
) -> Iterator[Problem]:
    """Yields the errors of node ports. `ports` contains the records of all allocated node ports by number."""
    by_key = {key_of(service): service for service in services}
    for service in services:
        for port in sorted(needs.read_allocated(service).ports):
            owner = ports.get(str(port), {}).get("service")
            if not first <= port <= last:
                text = f"Port {port} is not within the port range {first}-{last}; please recreate service"
                yield Problem(service, "PortOutOfRange", text)
            elif owner is None or (owner != key_of(service) and port not in _ports(by_key.get(owner))):
                yield Take(service, "PortNotAllocated", f"Port {port} is not allocated; repairing", str(port))
            elif owner != key_of(service):
                yield Problem(
                    service,
                    "PortAlreadyAllocated",
                    f"Port {port} was assigned to multiple services; please recreate service",
                )
    for number, allocation in ports.items():
        owner = str(allocation.get("service"))
        if int(number) not in _ports(by_key.get(owner)):
            yield Release(
                allocation,
                "PortNotAllocated",
                f"Port {number} of Service {owner} appears to have leaked: cleaning up",
                number,
            )


def _parent_key(allocation: Object) -> str:
    """Returns `namespace/name` of the Service that an IPAddress refers to, or an empty string if it refers to another
    kind.
    """
    parent = spec_of(allocation).get("parentRef") or {}
    if parent.get("group") or parent.get("resource") != "services":
        return ""
    return f"{parent.get('namespace')}/{parent.get('name')}"


def _has_address(service: Object | None, address: str) -> bool:
    return service is not None and address in needs.read_allocated(service).addresses


def _ports(service: Object | None) -> frozenset[int]:
    return needs.read_allocated(service).ports if service is not None else frozenset()
