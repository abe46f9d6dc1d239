"""The node's subnets: flannel's subnet file, and detection of a bridge or pods in earlier subnets."""

import pytest

from k8sfromscratch.components.flannel.decisions.overlay.subnet import (
    build_subnet_file,
    gateway,
    has_changed,
    is_outside,
    read_subnet_file,
)

CLUSTER, SUBNET = "10.244.0.0/16", "10.244.3.0/24"
CLUSTER_IPV6, SUBNET_IPV6 = "fd00:10:244::/56", "fd00:10:244:3::/64"


def test_the_subnet_file_has_flannels_format_and_can_be_parsed() -> None:
    text = build_subnet_file({CLUSTER: SUBNET}, 1450, masquerade=True)
    assert (
        text == "FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.3.1/24\nFLANNEL_MTU=1450\nFLANNEL_IPMASQ=true\n"
    )
    assert read_subnet_file(text) == [gateway(SUBNET)] == ["10.244.3.1/24"]
    assert read_subnet_file("") == []


def test_the_subnet_file_contains_both_families_with_ipv4_first() -> None:
    text = build_subnet_file({CLUSTER_IPV6: SUBNET_IPV6, CLUSTER: SUBNET}, 1430, masquerade=False)
    assert text.splitlines() == [
        "FLANNEL_NETWORK=10.244.0.0/16",
        "FLANNEL_SUBNET=10.244.3.1/24",
        "FLANNEL_IPV6_NETWORK=fd00:10:244::/56",
        "FLANNEL_IPV6_SUBNET=fd00:10:244:3::1/64",
        "FLANNEL_MTU=1430",
        "FLANNEL_IPMASQ=false",
    ]
    assert read_subnet_file(text) == ["10.244.3.1/24", "fd00:10:244:3::1/64"]


@pytest.mark.parametrize(
    ("addresses", "changed"),
    [
        ([], False),  # after a boot
        (["10.244.3.1/24"], False),
        (["10.244.1.1/24"], True),
        (["10.244.1.1/24", "10.244.3.1/24"], True),
        (["10.244.3.1/25"], True),
        (["10.244.3.1/24", "fd00:10:244:3::1/64"], False),
        (["10.244.3.1/24", "fd00:10:244:4::1/64"], True),
    ],
)
def test_a_changed_subnet_is_detected_by_the_bridge_or_the_file(addresses: list[str], changed: bool) -> None:
    assert has_changed([SUBNET, SUBNET_IPV6], addresses) is changed


@pytest.mark.parametrize(
    ("addresses", "outside"),
    [
        (["10.244.3.7"], False),
        (["10.244.1.7"], True),
        ([], False),
        (["192.0.2.10"], False),
        (["fd00::1"], False),
        (["fd00::1", "10.244.1.7"], True),
        (["10.244.3.7", "fd00:10:244:3::7"], False),
        (["10.244.3.7", "fd00:10:244:4::7"], True),
    ],
)
def test_only_pod_addresses_of_other_subnets_are_outside(addresses: list[str], outside: bool) -> None:
    assert is_outside(addresses, {CLUSTER: SUBNET, CLUSTER_IPV6: SUBNET_IPV6}) is outside
