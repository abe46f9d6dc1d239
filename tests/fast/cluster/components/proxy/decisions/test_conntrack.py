"""Stale entries of the connection table: parsing the table, selecting entries, and the commands that remove them."""

from typing import Any

import pytest

from k8sfromscratch.core.network.conntrack import Flow, delete_command, find_stale_flows, read_flows
from k8sfromscratch.core.network.service_ports import ServicePort, build_service_ports

LISTING = """\
tcp      6 118 SYN_SENT src=10.244.0.5 dst=10.96.0.50 sport=55342 dport=80 [UNREPLIED] src=10.244.1.9 dst=10.244.0.5 sport=8080 dport=55342 mark=0 use=2
tcp      6 99 SYN_SENT src=10.244.0.6 dst=10.96.0.50 sport=55343 dport=80 [UNREPLIED] src=10.244.1.9 dst=10.244.0.6 sport=8080 dport=55343 mark=0 use=1
udp      17 29 src=10.244.0.5 dst=10.96.0.10 sport=40000 dport=53 src=10.244.1.2 dst=10.244.0.5 sport=53 dport=40000 [ASSURED] mark=0 use=1
icmp     1 29 src=192.0.2.1 dst=192.0.2.2 type=8 code=0 id=1 src=192.0.2.2 dst=192.0.2.1 type=0 code=0 id=1 mark=0 use=1
"""


def ports(protocol: str, *endpoints: tuple[str, dict[str, bool]], **spec: Any) -> dict[str, ServicePort]:
    service = {
        "metadata": {"namespace": "default", "name": "web"},
        "spec": {"clusterIP": "10.96.0.50", "ports": [{"port": 80, "protocol": protocol, "nodePort": 30080}], **spec},
    }
    endpoint_slice = {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "ports": [{"port": 8080, "protocol": protocol}],
        "endpoints": [{"addresses": [ip], "nodeName": "b", "conditions": conditions} for ip, conditions in endpoints],
    }
    return build_service_ports([service], [endpoint_slice], "a")


READY = {"ready": True}
ENDING = {"ready": False, "serving": True, "terminating": True}
LOST = {"ready": False, "serving": False, "terminating": True}


def test_the_output_of_conntrack_is_parsed_without_duplicates() -> None:
    assert read_flows(LISTING) == {
        Flow("tcp", "10.96.0.50", 80, "10.244.1.9", 8080),
        Flow("udp", "10.96.0.10", 53, "10.244.1.2", 53),
    }
    assert read_flows("") == set()


@pytest.mark.parametrize("protocol", ["TCP", "UDP"])
def test_flows_to_endpoints_that_do_not_serve_are_stale(protocol: str) -> None:
    known = ports(
        protocol, ("10.244.1.1", READY), ("10.244.1.2", ENDING), ("10.244.1.3", LOST), externalIPs=["198.51.100.7"]
    )
    ways = [("10.96.0.50", 80), ("198.51.100.7", 80), ("192.0.2.10", 30080)]
    flows = {
        Flow(protocol.lower(), address, port, f"10.244.1.{n}", 8080) for address, port in ways for n in (1, 2, 3, 4)
    }
    assert find_stale_flows(flows, known, node_ips=["192.0.2.10"]) == sorted(
        flow for flow in flows if flow.endpoint in ("10.244.1.3", "10.244.1.4")
    )


def test_flows_to_other_destinations_are_kept() -> None:
    known = ports("TCP", ("10.244.1.1", READY))
    assert (
        find_stale_flows(
            [Flow("tcp", "10.96.0.50", 81, "10.244.1.3", 8080), Flow("udp", "10.96.0.50", 80, "10.244.1.3", 8080)],
            known,
        )
        == []
    )
    assert find_stale_flows([Flow("tcp", "203.0.113.1", 80, "10.244.1.3", 8080)], known) == []
    assert (
        find_stale_flows([Flow("tcp", "203.0.113.1", 30080, "203.0.113.1", 8080)], known, node_ips=["192.0.2.10"]) == []
    )


def test_a_changed_traffic_policy_keeps_all_flows() -> None:
    known = ports("UDP", ("10.244.1.1", READY), internalTrafficPolicy="Local")
    assert known["default/web"].cluster_endpoints == ()
    assert find_stale_flows([Flow("udp", "10.96.0.50", 80, "10.244.1.1", 8080)], known) == []


def test_flows_to_a_deleted_service_are_stale_unless_its_address_is_in_use() -> None:
    old = ports("UDP", ("10.244.1.1", READY))
    flow = Flow("udp", "10.96.0.50", 80, "10.244.1.1", 8080)
    assert find_stale_flows([flow], {}, old.values()) == [flow]
    assert find_stale_flows([flow], {"default/new": old["default/web"]}, old.values()) == []


def test_only_half_open_tcp_connections_are_removed() -> None:
    assert "SYN_SENT" in delete_command(Flow("tcp", "10.96.0.50", 80, "10.244.1.9", 8080))
    assert "--state" not in delete_command(Flow("udp", "10.96.0.50", 80, "10.244.1.9", 8080))


def test_a_flow_to_an_earlier_target_port_is_stale() -> None:
    old, new = (Flow("udp", "10.96.0.50", 80, "10.244.1.1", port) for port in (9090, 8080))
    assert find_stale_flows([old, new], ports("UDP", ("10.244.1.1", READY))) == [old]
    assert delete_command(old)[-2:] == ["--reply-port-src", "9090"]
