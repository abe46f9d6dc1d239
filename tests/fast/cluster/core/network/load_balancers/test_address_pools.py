"""The choice of an address for a Service of type LoadBalancer."""

import pytest

from k8sfromscratch.core.configuration import ConfigurationError
from k8sfromscratch.core.network.load_balancers.address_pools import AddressPools, Assignment, Refused, assign_addresses

POOLS = AddressPools.read(
    {
        "address-pools": [
            {"name": "reserved", "addresses": ["192.0.2.0/30"], "auto-assign": False},
            {"name": "small", "protocol": "layer2", "addresses": ["192.0.2.10-192.0.2.11"]},
            {"name": "large", "addresses": ["198.51.100.0/24"]},
        ]
    }
)


def service(annotations=(), **spec):
    return {"metadata": {"annotations": dict(annotations)}, "spec": spec}


def test_services_get_the_lowest_free_address():
    assert assign_addresses(service(), [], {"192.0.2.10"}, POOLS) == Assignment(("192.0.2.11",), "small")
    used = {"192.0.2.10", "192.0.2.11"}
    assert assign_addresses(service(), [], used, POOLS) == Assignment(("198.51.100.0",), "large")


def test_a_service_keeps_its_address():
    assert assign_addresses(service(), ["198.51.100.7"], (), POOLS) == Assignment(("198.51.100.7",), "large")
    moved = assign_addresses(service(), ["203.0.113.1"], (), POOLS)
    assert moved.addresses == ("192.0.2.10",), "the old one left the pools"


@pytest.mark.parametrize(
    "request_",
    [
        service(loadBalancerIP="192.0.2.1"),
        service({"metallb.io/loadBalancerIPs": "192.0.2.1"}),
        service({"metallb.universe.tf/loadBalancerIPs": "192.0.2.1"}, loadBalancerIP="198.51.100.3"),
    ],
)
def test_a_service_can_request_an_address(request_):
    assert assign_addresses(request_, ["198.51.100.7"], (), POOLS) == Assignment(("192.0.2.1",), "reserved")


def test_a_service_can_request_a_pool():
    wanted = service({"metallb.io/address-pool": "reserved"})
    assert assign_addresses(wanted, ["198.51.100.7"], (), POOLS) == Assignment(("192.0.2.0",), "reserved")


@pytest.mark.parametrize(
    ("wanted", "used", "pools", "reason"),
    [
        (service(loadBalancerIP="192.0.2.1"), ["192.0.2.1"], POOLS, '"192.0.2.1" is used by another Service'),
        (service(loadBalancerIP="fd00::1"), [], POOLS[:1], '"fd00::1" is not in the address pool reserved'),
        (service({"metallb.io/address-pool": "x"}), [], POOLS, 'there is no address pool "x"'),
        (service(), ["192.0.2.10", "192.0.2.11"], POOLS[:2], "no free address in the address pool small"),
        (service(), [], POOLS[:1], "no address pool assigns addresses automatically"),
    ],
)
def test_the_owner_learns_why_there_is_no_address(wanted, used, pools, reason):
    with pytest.raises(Refused) as caught:
        assign_addresses(wanted, [], used, pools)
    assert str(caught.value) == reason


@pytest.mark.parametrize(
    ("document", "error"),
    [
        ({"address-pools": [{"name": "a", "addresses": ["192.0.2.9-192.0.2.1"]}]}, "the first address is higher"),
        ({"address-pools": [{"name": "a", "protocol": "bgp", "addresses": ["192.0.2.0/24"]}]}, "protocol: .*layer2"),
        ({"address-pools": [{"name": "a", "addresses": ["192.0.2.0/24"]}] * 2}, "the name a is used twice"),
        ({"address-pools": [{"name": "a", "addresses": ["fd00::1/120"]}]}, r"address-pools\[0\].addresses\[0\]"),
        ({"address-pools": [{"name": "a", "addresses": ["192.0.2.9-fd00::1"]}]}, "different IP families"),
        ({"peers": []}, "peers"),
    ],
)
def test_a_wrong_configuration_is_rejected(document, error):
    with pytest.raises(ConfigurationError, match=error):
        AddressPools.read(document)


def test_without_a_configuration_there_are_no_pools():
    assert AddressPools.read(None) == []


BOTH = AddressPools.read(
    {
        "address-pools": [
            {"name": "old", "addresses": ["192.0.2.0/30"]},
            {"name": "both", "addresses": ["198.51.100.0/30", "2001:db8::200-2001:db8::250"]},
            {"name": "endless", "addresses": ["2001:db8:1::/64"]},
        ]
    }
)


@pytest.mark.parametrize(
    ("wanted", "current", "addresses"),
    [
        (service(ipFamilies=["IPv6"]), [], ("2001:db8::200",)),
        (service({"metallb.io/address-pool": "endless"}, ipFamilies=["IPv6"]), [], ("2001:db8:1::",)),
        (
            service(ipFamilies=["IPv6", "IPv4"], ipFamilyPolicy="RequireDualStack"),
            [],
            ("2001:db8::200", "198.51.100.0"),
        ),
        (service(ipFamilies=["IPv4", "IPv6"], ipFamilyPolicy="PreferDualStack"), [], ("198.51.100.0", "2001:db8::200")),
        # The Service was changed to dual stack, and back.
        (
            service(ipFamilies=["IPv4", "IPv6"], ipFamilyPolicy="RequireDualStack"),
            ["198.51.100.2"],
            ("198.51.100.2", "2001:db8::200"),
        ),
        (service(ipFamilies=["IPv4"]), ["198.51.100.2", "2001:db8::200"], ("198.51.100.2",)),
        (
            service(
                {"metallb.io/loadBalancerIPs": "198.51.100.3, 2001:DB8:0::209"},
                ipFamilies=["IPv4", "IPv6"],
                ipFamilyPolicy="RequireDualStack",
            ),
            [],
            ("198.51.100.3", "2001:db8::209"),
        ),
    ],
)
def test_a_service_gets_an_address_of_each_family(wanted, current, addresses):
    assert assign_addresses(wanted, current, (), BOTH).addresses == addresses


def test_one_family_is_enough_only_if_the_service_prefers_dual_stack():
    families = ["IPv4", "IPv6"]
    preferred = service(ipFamilies=families, ipFamilyPolicy="PreferDualStack")
    assert assign_addresses(preferred, [], (), BOTH[:1]) == Assignment(("192.0.2.0",), "old")
    with pytest.raises(Refused, match="no free address for IPv4 and IPv6 in the address pool old"):
        assign_addresses(service(ipFamilies=families, ipFamilyPolicy="RequireDualStack"), [], (), BOTH[:1])
    with pytest.raises(Refused, match=r'"198\.51\.100\.1" does not belong to an IP family of the Service'):
        assign_addresses(service(ipFamilies=["IPv6"], loadBalancerIP="198.51.100.1"), [], (), BOTH)
