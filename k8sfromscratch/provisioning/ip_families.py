"""IP families of a cluster: IPv4, IPv6, or both. The first family is the one that Services have by default.

The machines always have IPv4 addresses. This host, etcd and the components' kubeconfigs use them. With IPv6, each machine
also has an IPv6 address. Kubernetes then uses the addresses of the cluster's families: as the nodes' InternalIP, for the
overlay, node ports and load balancers.
"""

from collections.abc import Mapping, Sequence
from ipaddress import IPv4Network, IPv6Network
from typing import Literal, TypeVar

IpFamilies = Literal["ipv4", "ipv6", "ipv4,ipv6", "ipv6,ipv4"]

POD_CIDR_IPV6 = IPv6Network("fd00:10:244::/56")
"""Room for 256 nodes, each with a /64."""
SERVICE_CIDR_IPV6 = IPv6Network("fd00:10:96::/112")
NODE_MASK_SIZES = 24, 64
"""Mask sizes of the range of each node, which the controller manager selects: IPv4 and IPv6."""
SERVICE_MASK_SIZES = 64, 120
"""Mask sizes of the largest and of the smallest range of Services."""

Network = IPv4Network | IPv6Network
T = TypeVar("T")


def list_versions(families: IpFamilies) -> list[int]:
    """Returns the IP versions of the families: `ipv4,ipv6` → [4, 6]."""
    return [int(family.removeprefix("ipv")) for family in families.split(",")]


def select_versions(families: IpFamilies, ipv4: T, ipv6: T) -> list[T]:
    """Returns the value of each family of the cluster."""
    return [ipv4 if version == 4 else ipv6 for version in list_versions(families)]


def check_room_for_nodes(families: IpFamilies, pod_cidr: IPv4Network, pod_cidr_ipv6: IPv6Network, nodes: int) -> None:
    """Raises ValueError if a range of pods has no room for the ranges of all nodes."""
    ipv4_size, ipv6_size = NODE_MASK_SIZES
    ipv4: tuple[str, Network, int] = "pod_cidr", pod_cidr, ipv4_size
    ipv6: tuple[str, Network, int] = "pod_cidr_ipv6", pod_cidr_ipv6, ipv6_size
    for name, network, mask_size in select_versions(families, ipv4, ipv6):
        if 2.0 ** (mask_size - network.prefixlen) < nodes:
            raise ValueError(f"{name} {network} is too small: each of the {nodes} nodes needs a /{mask_size}")


def check_ipv6_ranges(pod_cidr: IPv6Network, service_cidr: IPv6Network) -> None:
    """Raises ValueError if the range of Services has the wrong size, or the ranges overlap."""
    largest, smallest = SERVICE_MASK_SIZES
    if not largest <= service_cidr.prefixlen <= smallest:
        raise ValueError(f"service_cidr_ipv6 {service_cidr} must be a range from /{largest} to /{smallest}")
    if pod_cidr.overlaps(service_cidr):
        raise ValueError(f"pod_cidr_ipv6 {pod_cidr} and service_cidr_ipv6 {service_cidr} overlap")


def build_cluster_data(
    families: IpFamilies, pod_cidrs: Sequence[Network], service_cidrs: Sequence[Network]
) -> Mapping[str, str]:
    """Returns the settings of the roles that depend on the families.

    Both sequences have the range of IPv4 first and that of IPv6 second.
    """
    services = select_versions(families, *service_cidrs)
    return {
        "pod_cidr": ",".join(map(str, select_versions(families, *pod_cidrs))),
        "service_cidr": ",".join(map(str, services)),
        "api_service_address": str(services[0].network_address + 1),
        "dns_address": str(services[0].network_address + 10),
    }
