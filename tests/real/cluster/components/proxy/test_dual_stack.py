"""A dual-stack Service with real packets: kube-proxy writes the rules of node 1, and pods and another node connect."""

import select
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing

import pytest

from k8sfromscratch.components.proxy.decisions.rules import RULES_MAX, ProxySettings, build_rules
from k8sfromscratch.core.network.families import get_version
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.overlay_entries import build_masquerade_rules
from k8sfromscratch.core.network.service_ports import build_service_ports
from tests.support.cluster.proxy.dual_stack import (
    BALANCER_IPS,
    CLIENT,
    CLUSTER_IPS,
    DISTANT,
    NODE_PORT,
    SERVER,
    build_objects,
)
from tests.support.runtimes.pod_networks import (
    WAIT_MAX_S,
    Attempt,
    Servers,
    built,
    find_wrong_results,
    open_socket,
    run_in,
    write_rules,
)

PODS, NODES = ("10.244.0.0/16", "fd00:244::/32"), ("192.0.2.1", "fd00:2::1")


def test_a_service_answers_at_the_addresses_of_both_families(needs: Callable[..., None]) -> None:
    needs("ip", "nft", root=True)
    servers = Servers()
    with built([SERVER, CLIENT, DISTANT]):
        servers.listen(SERVER.name, SERVER.addresses, [8080])
        try:
            for pods, node, cluster_ip, balancer_ip in zip(PODS, NODES, CLUSTER_IPS, BALANCER_IPS, strict=True):
                write_rules(1, build_masquerade_rules(pods))
                run_in("node-1", "ip", "route", "add", cluster_ip, "dev", "uplink")
                run_in("node-2", "ip", "route", "add", balancer_ip, "via", node)
            # Each request leaves less open: clients outside of the ranges, and then all others of the balancer.
            for spec, allowed in (
                ({}, {4: True, 6: True}),
                ({"sessionAffinity": "ClientIP", "externalTrafficPolicy": "Local"}, {4: True, 6: True}),
                ({"loadBalancerSourceRanges": ["192.0.2.0/24", "2001:db8::/64"]}, {4: True, 6: False}),
                ({"loadBalancerSourceRanges": ["192.0.2.0/24"]}, {4: True, 6: False}),
            ):
                service, slices = build_objects(**spec)
                for pods, node in zip(PODS, NODES, strict=True):
                    ports = build_service_ports([service], slices, "node-1", get_version(pods))
                    write_rules(1, create_transaction(build_rules(ports, ProxySettings(pods, (node,)))))
                attempts = [
                    Attempt(client, address, "TCP", port, is_allowed)
                    for version, cluster_ip, balancer_ip, node in zip(
                        (4, 6), CLUSTER_IPS, BALANCER_IPS, NODES, strict=True
                    )
                    for client, address, port, is_allowed in (
                        ("client", cluster_ip, 80, True),
                        ("server", cluster_ip, 80, True),  # to itself, through the Service
                        ("node-1", cluster_ip, 80, True),
                        ("client", cluster_ip, 81, False),
                        ("node-2", node, NODE_PORT, True),
                        ("node-2", node, 80, False),
                        ("node-2", balancer_ip, 80, allowed[version]),
                    )
                ]
                assert find_wrong_results(servers, attempts) == [], spec
        finally:
            servers.close()


@pytest.mark.parametrize(
    "index, cidrs, unused, foreign",
    [
        (0, ("10.96.0.0/16", "10.96.0.0/24", "10.99.0.0/24"), ("10.96.0.11", "10.99.0.1"), "10.98.0.1"),
        (1, ("fd00:10:96::/112", "fd00:99::/112"), ("fd00:10:96::11", "fd00:99::1"), "fd00:98::1"),
    ],
)
def test_packets_to_service_addresses_without_a_rule_stay_in_the_cluster(
    needs: Callable[..., None], index: int, cidrs: tuple[str, ...], unused: tuple[str, ...], foreign: str
) -> None:
    """Node 2 is the default gateway, and answers at all addresses."""
    needs("ip", "nft", root=True)
    (service, slices), cluster_ip = build_objects(), CLUSTER_IPS[index]
    ports = build_service_ports([service], slices, "node-1", get_version(cluster_ip))
    with built([SERVER, CLIENT]), closing(Servers()) as servers:
        run_in("node-1", "ip", "route", "add", "default", "via", ("192.0.2.2", "fd00:2::2")[index])
        for address in (*unused, foreign, cluster_ip):
            run_in("node-2", "ip", "address", "add", address, "dev", "lo", *(["nodad"] if index else []))
        servers.listen("node-2", (*unused, foreign, cluster_ip), [80, 81])
        servers.listen(SERVER.name, SERVER.addresses, [8080])
        write_rules(1, create_transaction(build_rules(ports, ProxySettings(PODS[index], (), service_cidrs=cidrs))))
        targets = [*((address, 80, False) for address in unused), (cluster_ip, 81, False), (foreign, 80, True)]
        attempts = [
            Attempt(client, address, protocol, port, is_allowed)
            for client, protocol in (("client", "TCP"), ("client", "UDP"), ("node-1", "TCP"))
            for address, port, is_allowed in targets
        ]
        attempts += [Attempt(client, cluster_ip, "TCP", 80, True) for client in ("client", "node-1")]
        assert find_wrong_results(servers, attempts) == []
        with open_socket("node-1", unused[0], "UDP") as datagrams, pytest.raises(PermissionError):
            datagrams.sendto(b"x", (unused[0], 80))


def test_pods_and_the_node_reach_a_local_service_whose_endpoints_are_elsewhere(needs: Callable[..., None]) -> None:
    needs("ip", "nft", root=True)
    service, slices = build_objects(externalTrafficPolicy="Local")
    slices[0]["endpoints"] = [{"addresses": [DISTANT.addresses[0]], "nodeName": "node-2"}]
    ports = build_service_ports([service], slices, "node-1")
    with built([CLIENT, DISTANT]), closing(Servers()) as servers:
        servers.listen(DISTANT.name, DISTANT.addresses, [8080])
        write_rules(1, create_transaction(build_rules(ports, ProxySettings(PODS[0], NODES[:1]))))
        run_in("node-2", "ip", "route", "add", BALANCER_IPS[0], "via", NODES[0])
        attempts = [
            Attempt(client, address, "TCP", port, client != "node-2")
            for client in ("client", "node-1", "node-2")
            for address, port in ((BALANCER_IPS[0], 80), (NODES[0], NODE_PORT))
        ]
        assert find_wrong_results(servers, attempts) == []


@pytest.mark.parametrize("count", [3, RULES_MAX + 1])
@pytest.mark.parametrize("affinity", ["None", "ClientIP"])
@pytest.mark.parametrize("place", [0, 1], ids=["IPv4", "IPv6"])
def test_all_endpoints_get_an_equal_share_unless_there_is_affinity(
    needs: Callable[..., None], count: int, affinity: str, place: int
) -> None:
    """The endpoints are ports of one pod. The limits are 6 standard deviations from the expected 200 connections."""
    needs("ip", "nft", root=True)
    service, slices = build_objects(sessionAffinity=affinity)
    address, numbers = SERVER.addresses[place], range(8000, 8000 + count)
    slices = [{**slices[place], "ports": [{"port": number}]} for number in numbers]
    ports = build_service_ports([service], slices, "node-1", get_version(address))
    with built([SERVER, CLIENT]), ExitStack() as stack:
        write_rules(1, create_transaction(build_rules(ports, ProxySettings(PODS[place], (NODES[place],)))))
        listeners = [stack.enter_context(open_socket(SERVER.name, address, "TCP")) for _ in numbers]
        for listener, number in zip(listeners, numbers, strict=True):
            listener.bind((address, number))
            listener.listen()
        received = Counter[int]()
        for _ in range(200 * count):
            with open_socket(CLIENT.name, address, "TCP") as client:
                client.settimeout(WAIT_MAX_S)
                client.connect((CLUSTER_IPS[place], 80))
                (listener,), _, _ = select.select(listeners, [], [], WAIT_MAX_S)
                listener.accept()[0].close()
                received[listener.getsockname()[1]] += 1
    if affinity == "ClientIP":
        assert len(received) == 1
    else:
        assert all(115 < received[number] < 285 for number in numbers), received
