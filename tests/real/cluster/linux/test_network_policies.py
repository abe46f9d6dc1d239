"""NetworkPolicies with real packets: nine pods in three namespaces on two nodes."""

import contextlib
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.api.defaults.network import set_network_policy_defaults
from k8sfromscratch.components.flannel.decisions.policies import rules
from k8sfromscratch.components.flannel.decisions.policies.assignments import locate_pods
from k8sfromscratch.components.flannel.decisions.policies.objects import read_pod, read_policy
from k8sfromscratch.components.flannel.decisions.policies.tables import PolicyTables
from k8sfromscratch.components.proxy.decisions.rules import ProxySettings, build_rules
from k8sfromscratch.core.network.nft_table import create_transaction
from k8sfromscratch.core.network.service_ports import build_service_ports
from tests.support.cluster.flannel.reference import World, may_connect
from tests.support.runtimes.pod_networks import (
    Attempt,
    Place,
    Servers,
    built,
    find_wrong_results,
    open_socket,
    write_rules,
)

CASES: dict[str, list[dict[str, Any]]] = yaml.safe_load(Path(__file__).with_name("network_policies.yaml").read_text())
NAMESPACES = {name: {"ns": name} for name in "xyz"}
PLACES = [
    Place(f"{namespace}-{name}", 2 if name == "c" else 1, 10 * (number + 1) + offset)
    for number, namespace in enumerate(NAMESPACES)
    for offset, name in enumerate("abc")
]
PORTS = {"http": 80, "other": 81}
GATEWAYS = {node: (f"10.244.{node}.1", f"fd00:244:{node}::1") for node in (1, 2)}
ALLOWING = ("no policies", "allow all ingress", "allow all egress", "from all namespaces")
DENY_ALL = CASES["deny everything everywhere"]


def build_pod(place: Place) -> dict[str, Any]:
    namespace, name = place.name.split("-")
    ports = [
        {"name": port, "containerPort": number, "protocol": protocol}
        for port, number in PORTS.items()
        for protocol in ("TCP", "UDP")
    ]
    return {
        "metadata": {"namespace": namespace, "name": name, "uid": place.name, "labels": {"pod": name}},
        "spec": {"nodeName": f"node-{place.node}", "containers": [{"ports": ports}]},
        "status": {"podIPs": [{"ip": address} for address in place.addresses]},
    }


def build_world(specs: list[dict[str, Any]]) -> World:
    policies = []
    for number, spec in enumerate(specs):
        metadata = {"namespace": spec.get("in", "x"), "name": f"policy-{number}"}
        policies.append({"metadata": metadata, "spec": {key: value for key, value in spec.items() if key != "in"}})
        set_network_policy_defaults(policies[-1])
    return World(tuple(policies), tuple(map(build_pod, PLACES)), NAMESPACES)


class Node:
    """Enforces policies in the network namespace of a node."""

    def __init__(self, number: int) -> None:
        self._number = number
        self._tables = PolicyTables("cni0")

    def enforce(self, world: World) -> None:
        pods = {pod["metadata"]["uid"]: read_pod(pod) for pod in world.pods}
        own = {address: place.name for place in PLACES if place.node == self._number for address in place.addresses}
        located = locate_pods(pods, world.namespaces, f"node-{self._number}", own)  # type: ignore[arg-type]
        ranges = [f"10.244.{self._number}.0/24", f"fd00:244:{self._number}::/64"]
        policies = [*map(read_policy, world.policies)]
        transaction = self._tables.build_transaction(policies, located, own, ranges, time.time())
        if transaction:
            write_rules(self._number, transaction)


@pytest.fixture(scope="module")
def network(needs: Callable[..., None]) -> Iterator[tuple[list[Node], Servers]]:
    needs("ip", "nft", root=True)
    servers = Servers()
    with built(PLACES):
        try:
            for place in PLACES:
                servers.listen(place.name, place.addresses, PORTS.values())
            for node, gateways in GATEWAYS.items():
                servers.listen(f"node-{node}", gateways, [80])
            yield [Node(1), Node(2)], servers
        finally:
            servers.close()


@pytest.fixture
def enforce(network: tuple[list[Node], Servers]) -> Callable[[World], None]:
    def on_all_nodes(world: World) -> None:
        for node in network[0]:
            node.enforce(world)

    return on_all_nodes


def with_own_nodes() -> list[Attempt]:
    """Connections between each pod and its node, which no policy can prevent."""
    return [
        attempt
        for place in PLACES
        for address, gateway in zip(place.addresses, GATEWAYS[place.node], strict=True)
        for protocol in ("TCP", "UDP")
        for attempt in (
            Attempt(f"node-{place.node}", address, protocol, 80, True),
            Attempt(place.name, gateway, protocol, 80, True),
        )
    ]


@pytest.mark.parametrize(
    ("case", "is_merged"), [*((case, True) for case in CASES), *((case, False) for case in CASES if "port" in case)]
)
def test_pods_reach_exactly_the_allowed_pods(
    network: tuple[list[Node], Servers],
    enforce: Callable[[World], None],
    case: str,
    is_merged: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    if not is_merged:
        monkeypatch.setattr(rules, "REPETITIONS_MAX", 0)
        monkeypatch.setattr(rules, "SPARE_PEERS", 0)
    world = build_world(CASES[case])
    enforce(world)
    attempts = [
        Attempt(client.name, address, protocol, port, may_connect(world, client_address, address, protocol, port))
        for client in PLACES
        for server in PLACES
        for client_address, address in zip(client.addresses, server.addresses, strict=True)
        for protocol in ("TCP", "UDP")
        for port in PORTS.values()
    ]
    assert {attempt.is_allowed for attempt in attempts} == {True, case in ALLOWING}
    assert find_wrong_results(network[1], [*attempts, *with_own_nodes()]) == []


@pytest.mark.parametrize("server", ["x-a", "x-c"])
def test_a_service_is_judged_by_its_endpoint(
    network: tuple[list[Node], Servers], enforce: Callable[[World], None], server: str
) -> None:
    """kube-proxy replaces the Service's address and port. A pod may always reach itself through a Service."""
    address = next(place.addresses[0] for place in PLACES if place.name == server)
    service = {
        "metadata": {"namespace": "x", "name": "s"},
        "spec": {"clusterIP": "10.96.0.10", "ports": [{"port": 8000}]},
    }
    endpoint_slice = {
        "addressType": "IPv4",
        "metadata": {"namespace": "x", "labels": {"kubernetes.io/service-name": "s"}},
        "ports": [{"port": 81}],
        "endpoints": [{"addresses": [address], "conditions": {"ready": True}}],
    }
    ports = build_service_ports([service], [endpoint_slice], "node-1")
    for node in (1, 2):
        write_rules(node, create_transaction(build_rules(ports, ProxySettings("10.244.0.0/16", (f"192.0.2.{node}",)))))
    for specs in (CASES["on different ports for different pods"], CASES["to a namespace"], DENY_ALL):
        world = build_world(specs)
        enforce(world)
        attempts = [
            Attempt(place.name, "10.96.0.10", "TCP", 8000, may_connect(world, place.addresses[0], address, "TCP", 81))
            for place in PLACES
        ]
        assert find_wrong_results(network[1], [*attempts, *with_own_nodes()]) == []


def test_a_changed_policy_applies_to_existing_connections(
    network: tuple[list[Node], Servers], enforce: Callable[[World], None]
) -> None:
    client, server = PLACES[0], PLACES[5]
    enforce(build_world([]))
    sockets = {place: open_socket(place.name, place.addresses[0], "UDP") for place in (client, server)}
    try:
        for place, made in sockets.items():
            made.bind((place.addresses[0], 9000))

        def exchange() -> list[str]:
            """Sends a packet in each direction. Returns the names of the pods that received one."""
            for place, other in ((client, server), (server, client)):
                with contextlib.suppress(PermissionError):
                    sockets[place].sendto(b"x", (other.addresses[0], 9000))
            assert find_wrong_results(network[1], with_own_nodes()) == []  # the packets have arrived by then
            received = []
            for place, made in sockets.items():
                with contextlib.suppress(BlockingIOError):
                    made.recv(10)
                    received.append(place.name)
            return received

        assert exchange() == [client.name, server.name]
        enforce(build_world(DENY_ALL))
        assert exchange() == []
        enforce(build_world([]))
        assert exchange() == [client.name, server.name]
        # The server may not start connections, but its replies pass.
        enforce(build_world([{"in": "y", "podSelector": {}, "policyTypes": ["Egress"]}]))
        assert exchange() == [client.name, server.name]
    finally:
        for made in sockets.values():
            made.close()
