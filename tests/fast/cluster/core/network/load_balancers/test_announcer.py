"""The nodes agree on one holder for each load balancer address, also if nodes and networks fail."""

import random

import pytest

from k8sfromscratch.core.network.load_balancers.announcer import (
    DELAY_MAX_S,
    HEARTBEAT_S,
    SILENCE_S,
    Announcer,
    Heartbeat,
)
from tests.support.effort import choose

ADDRESSES = [f"192.0.2.{number}" for number in range(1, 41)]
AGREED_S = SILENCE_S + DELAY_MAX_S + HEARTBEAT_S


class Network:
    """Nodes that receive each other's heartbeats immediately."""

    def __init__(self, nodes=4, addresses=ADDRESSES):
        self.now_s, self.addresses = 100.0, addresses
        self.nodes = {f"node-{number}": Announcer(f"node-{number}", self.now_s) for number in range(nodes)}
        self.cut, self.suspended = set(), set()
        for node in self.nodes.values():
            node.set_eligible(addresses, self.now_s)

    def run(self, duration_s):
        end_s = self.now_s + duration_s
        while self.now_s < end_s:
            next_s = end_s
            for name in sorted(self.nodes.keys() - self.suspended):
                output = self.nodes[name].step(self.now_s)
                next_s = min(next_s, output.next_s or next_s)
                for heartbeat in output.heartbeats:
                    self.send(name, Heartbeat.decode(heartbeat.encode()))
            self.now_s = max(next_s, self.now_s + 0.001)

    def send(self, sender, heartbeat):
        for name in self.nodes.keys() - self.suspended:
            if (name in self.cut) == (sender in self.cut):
                self.nodes[name].receive(heartbeat, self.now_s)

    def holders(self, names=None):
        return {
            address: [name for name in sorted(names or self.nodes) if address in self.nodes[name].held]
            for address in self.addresses
        }

    def assert_agreement(self, names=None):
        assert all(len(found) == 1 for found in self.holders(names).values()), self.holders(names)


def test_each_address_has_one_holder_and_all_nodes_hold_some():
    network = Network()
    network.run(AGREED_S)
    network.assert_agreement()
    assert {holder for (holder,) in network.holders().values()} == set(network.nodes)


def test_a_new_address_is_announced_within_half_a_second():
    network = Network(addresses=ADDRESSES[:1])
    network.run(5)
    network.addresses = ADDRESSES[:2]
    for node in network.nodes.values():
        node.set_eligible(network.addresses, network.now_s)
    network.run(DELAY_MAX_S + 0.02)
    network.assert_agreement()


def test_others_take_the_addresses_of_a_lost_node_and_keep_them_when_it_returns():
    network = Network()
    network.run(5)
    lost = network.nodes.pop("node-1")
    assert lost.held
    network.run(AGREED_S)
    network.assert_agreement()
    after = network.holders()
    network.nodes["node-1"] = Announcer("node-1", network.now_s)
    network.nodes["node-1"].set_eligible(ADDRESSES, network.now_s)
    network.run(5)
    assert network.holders() == after


def test_a_node_that_stops_hands_its_addresses_over_without_the_silence():
    network = Network()
    network.run(5)
    stopped = network.nodes.pop("node-1")
    for heartbeat in stopped.release_all():
        network.send("node-1", heartbeat)
    network.run(DELAY_MAX_S + 0.02)
    network.assert_agreement()


def test_only_eligible_nodes_announce_an_address():
    network = Network(addresses=ADDRESSES[:1])
    network.run(5)
    for name, node in network.nodes.items():
        node.set_eligible(ADDRESSES[:1] if name == "node-3" else [], network.now_s)
    network.run(DELAY_MAX_S + 0.02)
    assert network.holders() == {ADDRESSES[0]: ["node-3"]}


def test_a_suspended_node_answers_for_no_address_when_it_continues():
    network = Network()
    network.run(5)
    network.suspended = {"node-1"}
    network.run(30)
    network.suspended = set()
    output = network.nodes["node-1"].step(network.now_s)
    assert len(output.lost) > 1 and not network.nodes["node-1"].held and not output.heartbeats
    before = network.holders()
    network.run(5)
    assert network.holders() == before


def test_after_a_divided_network_the_later_holder_keeps_the_address():
    network = Network()
    network.run(5)
    network.cut = {"node-1"}
    network.run(5)
    others = network.nodes.keys() - {"node-1"}
    network.assert_agreement(others)
    assert set(network.nodes["node-1"].held) == set(ADDRESSES), "a client on its side of the network needs them"
    network.cut = set()
    network.run(HEARTBEAT_S + 0.02)
    network.assert_agreement()


@pytest.mark.parametrize("seed", range(choose(4, search=20)))
def test_the_nodes_agree_after_any_sequence_of_failures(seed):
    rng = random.Random(seed)
    network = Network(addresses=ADDRESSES[:10])
    for _ in range(15):
        network.cut = {name for name in network.nodes if rng.random() < 0.3}
        network.suspended = {name for name in network.nodes if rng.random() < 0.2}
        network.run(rng.choice([0.05, 0.3, 1.0, 2.5]))
    network.cut, network.suspended = set(), set()
    network.run(2 * AGREED_S)
    network.assert_agreement()
    before = network.holders()
    network.run(3)
    assert network.holders() == before


@pytest.mark.parametrize(
    "packet",
    [
        b"",
        b"\xff",
        b"[]",
        b'{"node": "a"}',
        b'{"node": 1, "held": {}, "released": []}',
        b'{"node": "a", "held": {"192.0.2.1": true}, "released": []}',
        b'{"node": "a", "held": {"x": 1}, "released": []}',
        b'{"node": "a", "held": {}, "released": [{}]}',
    ],
)
def test_other_packets_are_no_heartbeats(packet):
    with pytest.raises(ValueError):
        Heartbeat.decode(packet)


def test_heartbeats_fit_into_a_packet():
    node = Announcer("n" * 253, 0)
    node.set_eligible([f"192.168.100.{number}" for number in range(100, 200)], 0)
    heartbeats = node.step(SILENCE_S + DELAY_MAX_S).heartbeats
    assert sum(len(heartbeat.held) for heartbeat in heartbeats) == 100
    assert max(len(heartbeat.encode()) for heartbeat in heartbeats) < 1200
