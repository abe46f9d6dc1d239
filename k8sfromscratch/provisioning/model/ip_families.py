"""IP families of a cluster: IPv4, IPv6, or both. The first family is the one that Services have by default.

The machines always have IPv4 addresses. This host, etcd and the components' kubeconfigs use them. With IPv6, each machine
also has an IPv6 address. Kubernetes then uses the addresses of the cluster's families: as the nodes' InternalIP, for the
overlay, node ports and load balancers.
"""

from ipaddress import IPv4Network, IPv6Network
from typing import Literal, TypeVar

IpFamilies = Literal["ipv4", "ipv6", "ipv4,ipv6", "ipv6,ipv4"]

POD_CIDR_IPV6 = IPv6Network("fd00:10:244::/56")
"""Room for 256 nodes, each with a /64."""
SERVICE_CIDR_IPV6 = IPv6Network("fd00:10:96::/112")
NODE_MASK_SIZES = {4: 24, 6: 64}
"""Mask sizes of the range of each node, which the controller manager selects, by IP version."""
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


def check_ipv6_services(service_cidr: IPv6Network) -> None:
    """Raises ValueError if the range of Services has the wrong size."""
    largest, smallest = SERVICE_MASK_SIZES
    if not largest <= service_cidr.prefixlen <= smallest:
        raise ValueError(f"service_cidr_ipv6 {service_cidr} must be a range from /{largest} to /{smallest}")
