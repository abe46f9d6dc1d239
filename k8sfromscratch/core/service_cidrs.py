"""Reads ServiceCIDRs, the objects that define from which ranges Services get their cluster IPs (KEP-1880).

The apiserver creates the ServiceCIDR `kubernetes` from --service-cluster-ip-range. Users add others if it is full:

    ServiceCIDR   Ready   deleted   its addresses
    kubernetes    True    no        are valid; new Services get them
    old           True    yes       remain valid until the object is removed; new Services do not get them
    new           -       no        are valid; new Services get them when `components.controller_manager.decisions.services.service_cidr` sets Ready

`components.apiserver.services.decisions.address_range` selects an address in a range. Source: pkg/api/servicecidr.

The first 16 to 256 addresses of a range with more than 16 are for Services that request an address. Others get them
only if the rest is full. A ServiceCIDR with two ranges contains one for each IP family. A cluster with one family uses
only the range of this family.
"""

import ipaddress
from collections.abc import Iterable

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
Address = ipaddress.IPv4Address | ipaddress.IPv6Address

DEFAULT_NAME = "kubernetes"
READY = "Ready"

IP_FAMILY_LABEL, MANAGED_BY_LABEL, MANAGER = (
    "ipaddress.kubernetes.io/ip-family",
    "ipaddress.kubernetes.io/managed-by",
    "ipallocator.k8s.io",
)


def parse_networks(service_cidr: Object) -> list[Network]:
    """Returns the ranges of a ServiceCIDR.

    Omits values that are no ranges, so that a damaged object stops no component.
    """
    networks: list[Network] = []
    for text in spec_of(service_cidr).get("cidrs") or ():
        try:
            networks.append(ipaddress.ip_network(text))
        except ValueError:
            continue
    return networks


def list_networks(service_cidrs: Iterable[Object]) -> tuple[Network, ...]:
    """Returns the ranges whose addresses are valid, without duplicates."""
    return tuple(dict.fromkeys(network for one in service_cidrs for network in parse_networks(one)))


def list_open_networks(service_cidrs: Iterable[Object]) -> tuple[Network, ...]:
    """Returns the ranges from which new Services get addresses, without duplicates."""
    return list_networks(one for one in service_cidrs if is_condition_true(one, READY) and not is_deleting(one))


def has_address(network: Network, address: Address) -> bool:
    """Returns whether a Service can have this address of the range.

    The first address is that of the network, and the last IPv4 address is for broadcasts.
    """
    is_broadcast = network.version == 4 and address == network.broadcast_address
    return address in network and address != network.network_address and not is_broadcast
