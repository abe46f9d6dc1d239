import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.flannel.decisions.overlay.chained_plugins import merge_plugins
from k8sfromscratch.core.network import overlay_entries as overlay
from tests.support.characters import CHARACTERS


def node(name: str, subnet: str | None, mac: str = "aa:bb:cc:00:00:01", ip: str = "192.0.2.1", vni: int = 1) -> dict:
    return {
        "metadata": {"name": name, "annotations": overlay.build_annotations("vxlan", ip, {"VNI": vni, "VtepMAC": mac})},
        "spec": {"podCIDR": subnet} if subnet else {},
    }


def test_a_node_with_a_tunnel_endpoint_is_a_peer() -> None:
    peer = overlay.read_peer(node("a", "10.244.3.0/24"), 1)
    assert peer == overlay.Peer("a", "10.244.3.0/24", "192.0.2.1", "aa:bb:cc:00:00:01")
    assert peer.vtep_ip == "10.244.3.0"


def test_annotations_have_flannels_format() -> None:
    notes = overlay.build_annotations("vxlan", "192.0.2.1", {"VNI": 1, "VtepMAC": "aa:bb:cc:00:00:01"})
    assert notes["flannel.alpha.coreos.com/backend-type"] == "vxlan"
    assert json.loads(notes["flannel.alpha.coreos.com/backend-data"]) == {"VNI": 1, "VtepMAC": "aa:bb:cc:00:00:01"}
    assert notes["flannel.alpha.coreos.com/kube-subnet-manager"] == "true"


def test_nodes_without_a_subnet_or_with_another_vni_are_no_peers() -> None:
    assert overlay.read_peer(node("a", None), 1) is None
    assert overlay.read_peer(node("a", "10.244.3.0/24", vni=7), 1) is None
    assert overlay.read_peer({"metadata": {"name": "bare"}, "spec": {"podCIDR": "10.244.1.0/24"}}, 1) is None


@pytest.mark.parametrize(
    "data",
    [
        "[]",
        "{",
        '{"VNI": "x"}',
        '{"VNI": 1}',
        '{"VNI": 1, "VtepMAC": "no"}',
        "null",
        '{"VNI": Infinity}',
        pytest.param("[" * 10_000, id="nested"),
        '{"VNI": 1, "VtepMAC": "01:00:5e:00:00:01"}',
        '{"VNI": 1, "VtepMAC": "00:00:00:00:00:00"}',
        '{"VNI": 1, "VtepMAC": "aa:bb:cc:00:00:1g"}',
    ],
)
def test_invalid_annotations_raise_an_error_that_names_the_node(data: str) -> None:
    bad = node("a", "10.244.3.0/24")
    bad["metadata"]["annotations"][overlay.IPV4.backend_data] = data
    with pytest.raises(ValueError, match="node a: its overlay annotations"):
        overlay.read_peer(bad, 1)


@given(st.text(CHARACTERS))
def test_any_backend_data_returns_a_peer_or_none_or_raises_a_value_error(data: str) -> None:
    odd = node("a", "10.244.3.0/24")
    odd["metadata"]["annotations"][overlay.IPV4.backend_data] = data
    with pytest.raises(ValueError) if not _parses(data) else _nothing():
        overlay.read_peer(odd, 1)


def _parses(data: str) -> bool:
    try:
        value = json.loads(data)
    except ValueError:
        return False
    return isinstance(value, dict) and value.get("VNI", 1) != 1 and isinstance(value.get("VNI"), int)


class _nothing:
    def __enter__(self) -> None: ...
    def __exit__(self, *_: object) -> None: ...


entries = st.builds(
    overlay.Entries,
    routes=st.dictionaries(st.sampled_from("abcd"), st.sampled_from("xy")),
    neighbours=st.dictionaries(st.sampled_from("abcd"), st.sampled_from("xy")),
    fdb=st.dictionaries(st.sampled_from("abcd"), st.sampled_from("xy")),
)


@given(entries, entries)
def test_changes_lead_from_any_state_to_the_target(present: overlay.Entries, target: overlay.Entries) -> None:
    changes = overlay.compute_changes(present, target)

    def after(now: dict, remove: dict, put: dict) -> dict:
        return {**{k: v for k, v in now.items() if k not in remove}, **put}

    assert after(present.routes, changes.remove.routes, changes.put.routes) == target.routes
    assert after(present.neighbours, changes.remove.neighbours, changes.put.neighbours) == target.neighbours
    assert after(present.fdb, changes.remove.fdb, changes.put.fdb) == target.fdb
    assert overlay.compute_changes(target, target).empty


def test_the_cni_configuration_uses_existing_reference_plugins() -> None:
    config = overlay.build_cni_config({"10.244.0.0/16": "10.244.1.0/24"}, 1450)
    assert [plugin["type"] for plugin in config["plugins"]] == ["bridge", "portmap", "bandwidth"]
    assert config["plugins"][0]["ipam"]["ranges"] == [[{"subnet": "10.244.1.0/24"}]]
    assert config["plugins"][0]["mtu"] == 1450


def test_pods_get_an_address_and_routes_of_each_family() -> None:
    subnets = {"fd00:10:244::/56": "fd00:10:244:1::/64", "10.244.0.0/16": "10.244.1.0/24"}
    ipam = overlay.build_cni_config(subnets, 1430)["plugins"][0]["ipam"]
    assert ipam["ranges"] == [[{"subnet": "fd00:10:244:1::/64"}], [{"subnet": "10.244.1.0/24"}]]
    assert ipam["routes"] == [{"dst": "fd00:10:244::/56"}, {"dst": "10.244.0.0/16"}]


@pytest.mark.parametrize(
    ("cidr", "table"), [("10.244.0.0/16", "ip flannel-ipv4"), ("fd00:10:244::/56", "ip6 flannel-ipv6")]
)
def test_masquerade_rules_are_one_transaction_that_replaces_the_table(cidr: str, table: str) -> None:
    rules = overlay.build_masquerade_rules(cidr)
    assert rules.index(f"delete table {table}") < rules.index(f"add chain {table}")


def test_a_node_has_one_tunnel_endpoint_for_each_family() -> None:
    both = node("a", None)
    both["spec"] = {"podCIDR": "10.244.3.0/24", "podCIDRs": ["10.244.3.0/24", "fd00:10:244:3::/64"]}
    assert overlay.read_peer(both, 1, overlay.IPV6) is None, "the node has not published its IPv6 endpoint yet"
    both["metadata"]["annotations"] |= overlay.build_annotations(
        "vxlan", "2001:db8::1", {"VNI": 1, "VtepMAC": "aa:bb:cc:00:00:06"}, overlay.IPV6
    )
    annotations = both["metadata"]["annotations"]
    assert annotations["flannel.alpha.coreos.com/public-ipv6"] == "2001:db8::1"
    assert json.loads(annotations["flannel.alpha.coreos.com/backend-v6-data"])["VtepMAC"] == "aa:bb:cc:00:00:06"
    peer = overlay.read_peer(both, 1, overlay.IPV6)
    assert peer == overlay.Peer("a", "fd00:10:244:3::/64", "2001:db8::1", "aa:bb:cc:00:00:06")
    assert peer.vtep_ip == "fd00:10:244:3::"
    ipv4 = overlay.read_peer(both, 1)
    assert ipv4 is not None and ipv4.public_ip == "192.0.2.1"


@pytest.mark.parametrize("address", ["fe80::1%eth0", "::", "::1", "ff02::1"])
def test_an_endpoint_that_is_no_other_machine_is_rejected(address: str) -> None:
    other = node("a", "fd00:10:244:3::/64")
    data = {"VNI": 1, "VtepMAC": "aa:bb:cc:00:00:06"}
    other["metadata"]["annotations"] |= overlay.build_annotations("vxlan", address, data, overlay.IPV6)
    with pytest.raises(ValueError, match="node a: its overlay annotations"):
        overlay.read_peer(other, 1, overlay.IPV6)


@pytest.mark.parametrize("subnet", ["0.0.0.0/0", "192.0.2.0/25", "10.244.0.0/15"])
def test_a_subnet_outside_of_the_clusters_range_is_rejected(subnet: str) -> None:
    overlay.check_subnet(overlay.Peer("a", "10.244.255.0/24", "192.0.2.1"), "10.244.0.0/16")
    with pytest.raises(ValueError, match="is not in the cluster's range"):
        overlay.check_subnet(overlay.Peer("a", subnet, "192.0.2.1"), "10.244.0.0/16")


def test_a_key_that_wg_rejects_is_rejected() -> None:
    other = node("a", "10.244.3.0/24")
    other["metadata"]["annotations"] |= overlay.build_annotations(
        "wireguard", "192.0.2.1", {"PublicKey": "A" * 42 + "B="}
    )
    with pytest.raises(ValueError, match="is not a key of WireGuard"):
        overlay.read_peer(other, 1, backend="wireguard")


def test_an_endpoint_of_the_other_family_is_rejected() -> None:
    wrong = node("a", "10.244.3.0/24", ip="2001:db8::1")
    with pytest.raises(ValueError, match="2001:db8::1 is not an IPv4 address"):
        overlay.read_peer(wrong, 1)


def test_a_chained_plugin_remains_when_flannels_own_change() -> None:
    own, changed = (overlay.build_cni_config({"10.244.0.0/16": "10.244.1.0/24"}, mtu) for mtu in (1450, 1400))
    text = json.dumps(own | {"plugins": [*own["plugins"], {"type": "tuning"}]})
    assert merge_plugins(own, text) == text
    assert json.loads(merge_plugins(changed, text))["plugins"] == [*changed["plugins"], {"type": "tuning"}]
    limited = json.dumps(own | {"plugins": [*own["plugins"][:2], {"type": "bandwidth", "egressRate": 1000}]})
    assert merge_plugins(own, limited) == limited
    for damaged in ("", "[]", "{}", '{"plugins": [1]}', '{"plugins": [{"type": null}]}', '{"plugins": []}'):
        assert json.loads(merge_plugins(own, damaged)) == own
