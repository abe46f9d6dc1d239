"""kube-proxy's rules for one IP family ignore the addresses of the other."""

from ipaddress import ip_address

from k8sfromscratch.core.network.service_ports import build_service_ports
from tests.support.cluster.proxy.dual_stack import (
    CLUSTER_IPS,
    build_objects,
)


def test_addresses_of_the_other_family_are_ignored() -> None:
    service, slices = build_objects()
    for version, place in ((4, 0), (6, 1)):
        (port,) = build_service_ports([service], slices, "node-1", version).values()
        found = (port.cluster_ip, *port.external_ips, *port.balancer_ips, *(e.ip for e in port.cluster_endpoints))
        assert {ip_address(address).version for address in found} == {version}
        assert port.cluster_ip == CLUSTER_IPS[place]
