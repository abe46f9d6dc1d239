"""Lets this host reach the lab's load balancers from an address outside of the machines' network.

A spec concludes that a node has replaced the client's address if the pod sees one of the nodes' /16.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import IPv4Address, IPv4Network, summarize_address_range

from k8sfromscratch.core.network.load_balancers.address_pools import parse_range
from k8sfromscratch.provisioning.providers.network import bridge_name
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import run

SPECS = "[Feature:LoadBalancer]"
"""Part of the names of the specs that need it."""
ADDRESSES = IPv4Network("198.18.0.0/15")
"""RFC 2544 reserves them for tests."""


@contextmanager
def use_outside_address(spec: ClusterSpec) -> Iterator[None]:
    """The kernel removes the routes together with their source address."""
    address = str(ADDRESSES[int(spec.gateway) >> 8 & 0xFFFF])  # differs between the labs of a host
    pool = parse_range(spec.load_balancer_ranges.partition(",")[0])
    run(["ip", "address", "replace", address, "dev", bridge_name(spec)])
    try:
        for network in summarize_address_range(IPv4Address(pool.first), IPv4Address(pool.last)):
            run(["ip", "route", "replace", str(network), "dev", bridge_name(spec), "src", address])
        yield
    finally:
        run(["ip", "address", "delete", f"{address}/32", "dev", bridge_name(spec)])
