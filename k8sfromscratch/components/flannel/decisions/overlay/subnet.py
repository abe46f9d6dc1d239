"""The node's subnets (`spec.podCIDRs`): detects whether the bridge or the pods still use earlier ones.

flannel's subnet file contains the subnets of the node's pods. Without a family, its lines are missing:

    FLANNEL_NETWORK=10.244.0.0/16
    FLANNEL_SUBNET=10.244.1.1/24          the address of the bridge, which is the pods' gateway
    FLANNEL_IPV6_NETWORK=fd00:10:244::/56
    FLANNEL_IPV6_SUBNET=fd00:10:244:1::1/64
    FLANNEL_MTU=1430
    FLANNEL_IPMASQ=true
"""

import ipaddress
from collections.abc import Collection, Iterable, Mapping

from k8sfromscratch.core.network.families import parse_address, parse_network

_SUBNETS = ("FLANNEL_SUBNET", "FLANNEL_IPV6_SUBNET")


def gateway(subnet: str) -> str:
    """Returns the gateway's address: `10.244.1.0/24` → `10.244.1.1/24`."""
    network = parse_network(subnet)
    return f"{network[1]}/{network.prefixlen}"


def build_subnet_file(subnets: Mapping[str, str], mtu: int, *, masquerade: bool) -> str:
    """`subnets` maps the cluster's range of each family to the node's."""
    settings = dict[str, str]()
    for cluster_cidr, subnet in sorted(subnets.items(), key=lambda pair: ":" in pair[0]):
        kind = "IPV6_" if ":" in subnet else ""
        settings |= {f"{kind}NETWORK": cluster_cidr, f"{kind}SUBNET": gateway(subnet)}
    settings |= {"MTU": str(mtu), "IPMASQ": str(masquerade).lower()}
    return "".join(f"FLANNEL_{name}={value}\n" for name, value in settings.items())


def read_subnet_file(text: str) -> list[str]:
    """Returns the gateways' addresses."""
    lines = (line.partition("=") for line in text.splitlines())
    return [value for name, _, value in lines if name in _SUBNETS]


def has_changed(subnets: Iterable[str], addresses: Iterable[str]) -> bool:
    """Returns whether one of the addresses is not a gateway of the node's subnets.

    `addresses` are those of the bridge, or those in the subnet file. Both have none after a boot, before the first pod
    runs.
    """
    return not {*addresses} <= {gateway(subnet) for subnet in subnets}


def is_outside(addresses: Iterable[str], subnets: Mapping[str, str]) -> bool:
    """Returns whether a pod has an address of another node in the cluster's ranges.

    `subnets` maps the cluster's range of each family to the node's. Pods on the host's network never have such an
    address.
    """
    ranges = [(parse_network(cluster), parse_network(own)) for cluster, own in subnets.items()]
    found: Collection[ipaddress.IPv4Address | ipaddress.IPv6Address] = [parse_address(a) for a in addresses]
    return any(address in cluster and address not in own for address in found for cluster, own in ranges)
