from copy import deepcopy

import pytest

from k8sfromscratch.components.proxy.decisions.rules import build_rules
from k8sfromscratch.core.network.nft_table import update_transaction
from k8sfromscratch.core.network.service_ports import build_service_ports
from tests.support.cluster.proxy.proxy_rules import SETTINGS, cases, endpoint, endpoint_slice, service


def test_ready_endpoints_have_priority_over_terminating_ones() -> None:
    one = endpoint_slice(endpoint("10.244.0.1"), endpoint("10.244.0.2", ready=False, serving=True, terminating=True))
    assert [e.ip for e in build_service_ports([service()], [one], "a")["default/web:http"].cluster_endpoints] == [
        "10.244.0.1"
    ]


def test_serving_terminating_endpoints_are_used_if_no_other_is_ready() -> None:
    one = endpoint_slice(
        endpoint("10.244.0.1", ready=False), endpoint("10.244.0.2", ready=False, serving=True, terminating=True)
    )
    assert [e.ip for e in build_service_ports([service()], [one], "a")["default/web:http"].cluster_endpoints] == [
        "10.244.0.2"
    ]


def hinted(ip: str, node: str, zone: str, *, has_node_hint: bool = True) -> dict:
    hints = {"forZones": [{"name": zone}], **({"forNodes": [{"name": node}]} if has_node_hint else {})}
    return {**endpoint(ip, node), "hints": hints}


@pytest.mark.parametrize(
    ("node", "zone", "addresses"),
    [
        ("a", "z1", ["10.244.0.1"]),
        ("c", "z1", ["10.244.0.1", "10.244.0.2"]),
        ("c", "z3", ["10.244.0.1", "10.244.0.2", "10.244.0.3"]),
    ],
)
def test_hints_prefer_endpoints_of_the_node_or_its_zone(node: str, zone: str, addresses: list[str]) -> None:
    endpoints = [hinted("10.244.0.1", "a", "z1"), hinted("10.244.0.2", "b", "z1"), hinted("10.244.0.3", "d", "z2")]
    port = build_service_ports([service()], [endpoint_slice(*endpoints)], node, zone=zone)["default/web:http"]
    assert [e.ip for e in port.cluster_endpoints] == addresses
    assert len(port.serving) == 3, "connections to distant endpoints stay"
    # One endpoint without a hint disables the preference: the hints may be incomplete.
    incomplete = endpoint_slice(*endpoints, endpoint("10.244.0.4", "e"))
    port = build_service_ports([service()], [incomplete], node, zone=zone)["default/web:http"]
    assert len(port.cluster_endpoints) == 4


def test_local_policies_use_only_endpoints_on_this_node() -> None:
    one = endpoint_slice(endpoint("10.244.0.1", "a"), endpoint("10.244.1.1", "b"))
    port = build_service_ports([service(internalTrafficPolicy="Local", externalTrafficPolicy="Local")], [one], "b")[
        "default/web:http"
    ]
    assert [e.ip for e in port.cluster_endpoints] == [e.ip for e in port.external_endpoints] == ["10.244.1.1"]
    elsewhere = build_service_ports([service(externalTrafficPolicy="Local")], [one], "c")["default/web:http"]
    assert elsewhere.external_endpoints == () and elsewhere.has_endpoints


@pytest.mark.parametrize("address", ["10.244.0.1", "10.244.0.2"])
def test_a_port_has_the_endpoints_of_all_slices(address: str) -> None:
    """Slices that users create can have different ports, also for the same address."""
    slices = [endpoint_slice(endpoint("10.244.0.1")), endpoint_slice(endpoint(address), port=9090)]
    port = build_service_ports([service()], slices, "a")["default/web:http"]
    assert {(e.ip, e.port) for e in port.cluster_endpoints} == {("10.244.0.1", 8080), (address, 9090)}


def test_one_port_number_can_have_both_protocols() -> None:
    ports = [{"name": name, "port": 80, "protocol": name.upper()} for name in ("tcp", "udp")]
    slices = [endpoint_slice(endpoint("10.244.0.1"), port_name=name, protocol=name.upper()) for name in ("tcp", "udp")]
    both = build_service_ports([service(ports=ports)], slices, "a")
    assert {key: port.protocol for key, port in both.items()} == {"default/web:tcp": "tcp", "default/web:udp": "udp"}
    assert all(len(port.cluster_endpoints) == 1 for port in both.values())
    only = build_service_ports([service(ports=ports[:1])], slices, "a")
    assert list(only) == ["default/web:tcp"]


@pytest.mark.parametrize(
    "spec",
    [{"clusterIP": "None"}, {"clusterIP": ""}, {"type": "ExternalName", "clusterIP": ""}, {"clusterIP": "fd00::1"}],
)
def test_services_without_an_ipv4_address_have_no_rules(spec: dict) -> None:
    assert build_service_ports([service(**spec)], [], "a") == {}


def test_traffic_without_usable_endpoints_is_rejected_or_dropped() -> None:
    lonely = build_rules(build_service_ports([service()], [], "a"), SETTINGS)
    assert lonely.elements["no-endpoint-services"] == {"10.96.0.50 . tcp . 80": "goto reject-chain"}
    remote = endpoint_slice(endpoint("10.244.1.1", "b"))
    node_port = service(
        type="NodePort", externalTrafficPolicy="Local", ports=[{"name": "http", "port": 80, "nodePort": 30080}]
    )
    local = build_rules(build_service_ports([node_port], [remote], "a"), SETTINGS)
    assert local.elements["no-endpoint-nodeports"] == {"tcp . 30080": "drop"}


def test_equal_tables_need_no_transaction() -> None:
    for _, table in cases():
        assert update_transaction(table, deepcopy(table)) == ""


def test_the_label_for_headless_services_hides_a_slice_but_not_a_service() -> None:
    """As in kube-proxy 1.36."""
    label = {"service.kubernetes.io/headless": ""}
    labeled, hidden = service(), endpoint_slice(endpoint("10.244.0.2"))
    labeled["metadata"]["labels"] = label
    hidden["metadata"]["labels"] |= label
    ports = build_service_ports([labeled], [endpoint_slice(endpoint("10.244.0.1")), hidden], "a")
    assert ports["default/web:http"].serving == {("10.244.0.1", 8080)}
