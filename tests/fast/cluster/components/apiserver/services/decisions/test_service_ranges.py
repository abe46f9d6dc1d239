"""The addresses that Services can get from a range."""

import itertools
import random
from ipaddress import ip_address, ip_network

import pytest

from k8sfromscratch.components.apiserver.services.decisions.address_range import propose_addresses
from k8sfromscratch.core.service_cidrs import has_address


@pytest.mark.parametrize(
    "cidr", ["10.0.0.0/32", "10.0.0.0/31", "10.0.0.0/30", "10.0.0.0/28", "10.0.0.0/24", "fd00::/128", "fd00::/120"]
)
def test_each_valid_address_is_proposed(cidr) -> None:
    network = ip_network(cidr)
    proposed = set(propose_addresses(network, random.Random(0).randrange))
    assert proposed == {address for address in network if has_address(network, address)}


def test_the_lower_part_is_proposed_last() -> None:
    proposed = list(propose_addresses(ip_network("10.0.0.0/24"), random.Random(0).randrange))
    assert set(proposed[-16:]) == {ip_address(f"10.0.0.{number}") for number in range(1, 17)}
    assert min(proposed[:-16]) == ip_address("10.0.0.17")


def test_large_ranges_are_used_completely() -> None:
    network = ip_network("fd00::/64")
    proposed = list(itertools.islice(propose_addresses(network, random.Random(0).randrange), 10))
    assert all(address in network for address in proposed) and max(proposed) > ip_address("fd00::1:0:0")
