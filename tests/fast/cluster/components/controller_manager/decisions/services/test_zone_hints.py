"""Topology Aware Routing assigns endpoints to zones only if none is overloaded."""

from collections import Counter
from fractions import Fraction

import hypothesis.strategies as st
import pytest
from hypothesis import given

from k8sfromscratch.components.controller_manager.decisions.services.zone_hints import ZONE, NoHints, assign_zones


def node(zone: str, cpu: str = "4", *, ready: str = "True", label: str = "other") -> dict:
    return {
        "metadata": {"labels": {ZONE: zone, label: ""}},
        "status": {"allocatable": {"cpu": cpu}, "conditions": [{"type": "Ready", "status": ready}]},
    }


def assign(zones: str, nodes: list[dict]) -> str:
    """Each letter is the zone of an endpoint. `-` means that it has no zone."""
    found = assign_zones({f"{n:03}": zone.strip("-") for n, zone in enumerate(zones)}, nodes)
    return "".join(found[endpoint] for endpoint in sorted(found))


@pytest.mark.parametrize(
    ("zones", "nodes", "assigned"),
    [
        ("ab", [node("a"), node("b")], "ab"),
        ("aaaa", [node("a"), node("b")], "aabb"),
        ("aabbbb", [node("a", "8"), node("b")], "aabbaa"),
        ("aaaabbb", [node("a"), node("b")], "aaaabbb"),
        ("abcc", [node("a"), node("b"), node("c", ready="Unknown")], "abba"),
        ("ab", [node("a"), node("b"), node("", label="node-role.kubernetes.io/control-plane")], "ab"),
    ],
)
def test_endpoints_stay_in_their_zone_unless_another_has_too_few(zones: str, nodes: list[dict], assigned: str) -> None:
    assert assign(zones, nodes) == assigned


@pytest.mark.parametrize(
    ("zones", "nodes", "reason"),
    [
        ("aab", [node("a"), node("b")], r"Insufficient number of endpoints \(3 endpoints, 2 zones\)"),
        ("", [node("a"), node("b")], "Insufficient number of endpoints"),
        ("aa", [node("a"), node("b", ready="False")], "only ready in one zone"),
        ("ab", [node("a"), node("b"), node("")], "Insufficient Node information"),
        ("ab", [node("a"), node("b", "0")], "Insufficient Node information"),
        ("a-", [node("a"), node("b")], "do not have a zone"),
    ],
)
def test_safeguards(zones: str, nodes: list[dict], reason: str) -> None:
    with pytest.raises(NoHints, match=reason):
        assign(zones, nodes)


@given(st.text("abcd", min_size=1, max_size=40), st.lists(st.integers(1, 8), min_size=3, max_size=3))
def test_no_endpoint_gets_more_than_120_percent_of_its_share(zones: str, processors: list[int]) -> None:
    try:
        counts = Counter(assign(zones, [node(zone, str(cpu)) for zone, cpu in zip("abc", processors, strict=True)]))
    except NoHints:
        assert len(zones) < 18, "rounding up costs each zone less than one endpoint"
        return
    assert counts.keys() == {"a", "b", "c"} and counts.total() == len(zones)
    for zone, cpu in zip("abc", processors, strict=True):
        assert Fraction(cpu, sum(processors)) / counts[zone] <= Fraction(6, 5) / len(zones)
