"""The failure detectors of a whole cluster, on a simulated network."""

import random
from collections import Counter

import pytest

from k8sfromscratch.components.proxy.decisions import suspicion
from k8sfromscratch.components.proxy.decisions.suspicion import Detector
from k8sfromscratch.core.node_failures import WITNESSES_MIN


class Network:
    """`delivers(sender, receiver)` decides the fate of each packet. The kernel of a paused process still answers."""

    def __init__(self, size, delivers=lambda sender, receiver: True):
        self.names = [f"node-{number}" for number in range(size)]
        self.detectors = {name: Detector(name) for name in self.names}
        self.delivers = delivers
        self.paused = set()
        self.now_s = 0.0
        self.pings = Counter()
        self.accused = set()
        for number, (name, detector) in enumerate(self.detectors.items()):
            detector.set_peers({other: other for other in self.names if other != name})
            detector.next_s = number / size
        self.run(3)

    def run(self, duration_s):
        for _ in range(round(duration_s / 0.05)):
            self.now_s += 0.05
            for name, detector in self.detectors.items():
                if name not in self.paused and detector.next_s <= self.now_s + 1e-6:
                    self._step(name, detector)

    def _step(self, name, detector):
        targets, hints = detector.step(self.now_s), detector.witnessed
        self.pings[name] += len(targets)
        self.accused |= {(name, suspect) for suspect in detector.suspects}
        for target in targets:
            if self.delivers(name, target):
                self.detectors[target].record_hints(hints, self.now_s)
                if self.delivers(target, name):
                    detector.record_answer(target)

    def cut(self, *dead):
        self.delivers = lambda sender, receiver: sender not in dead and receiver not in dead
        self.paused = {*dead}
        return [detector for name, detector in self.detectors.items() if name not in dead]


@pytest.mark.parametrize("size", [3, 5, 150])
def test_all_nodes_suspect_a_dead_one_within_four_seconds_and_notice_its_return(size):
    network = Network(size)
    others = network.cut("node-1")
    network.run(4)
    assert {detector.suspects for detector in others} == {frozenset({"node-1"})}
    assert WITNESSES_MIN <= sum(detector.witnessed == ["node-1"] for detector in others) <= suspicion.MONITORED
    network.cut()
    network.run(1.1)
    assert not any(detector.suspects for detector in others)


def test_a_dead_third_of_the_cluster_is_found():
    network = Network(60)
    dead = network.names[:20]
    others = network.cut(*dead)
    network.run(8)
    assert {detector.suspects for detector in others} == {frozenset(dead)}


def test_the_pings_of_a_node_do_not_grow_with_the_cluster():
    for size in (10, 100):
        network = Network(size)
        network.pings.clear()
        network.run(10)
        assert max(network.pings.values()) <= 11 * (suspicion.MONITORED + 1)


def test_lost_packets_accuse_no_node():
    chance = random.Random(1)
    network = Network(5, lambda *_: chance.random() >= 0.2)
    network.run(600)
    assert not network.accused


@pytest.mark.parametrize("link", [{("node-0", "node-1")}, {("node-0", "node-1"), ("node-1", "node-0")}])
def test_a_broken_link_concerns_only_its_ends(link):
    network = Network(5)
    network.delivers = lambda *pair: pair not in link
    network.run(30)
    assert network.accused == {("node-0", "node-1"), ("node-1", "node-0")}


def test_a_paused_process_accuses_no_node_and_is_not_accused():
    network = Network(4)
    network.paused = {"node-0"}
    network.run(60)
    network.paused = set()
    network.run(5)
    assert not network.accused


def test_a_node_whose_firewall_has_always_dropped_pings_is_no_suspect():
    network = Network(5, lambda sender, receiver: receiver != "node-2")
    network.detectors["node-0"].record_hints(["node-2", "unknown"], network.now_s)
    network.run(30)
    assert not network.accused


@pytest.mark.parametrize("peers", [{}, {"node-1": "another address"}], ids=["deleted", "replaced"])
def test_a_suspicion_ends_with_the_nodes_address(peers):
    network = Network(2)
    (detector,) = network.cut("node-1")
    network.run(4)
    assert detector.suspects
    detector.set_peers(peers)
    network.run(4)
    assert not detector.suspects
