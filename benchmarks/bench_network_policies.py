"""Measures what NetworkPolicies cost: the throughput between two pods on two nodes, and the time of updates.

    python benchmarks/bench_network_policies.py [--policies 1000] [--pods 1000] [--rounds 15]

Each pod is selected by every policy, which is the worst case. Rounds with and without policies alternate, so that other
load affects both. Needs root. Exits with 1 if policies cost more than 5%.
"""

import argparse
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from measuring import Figures, medians_of
from reporting.table import Row, fill, report
from rich.console import Console

from k8sfromscratch.components.flannel.decisions.policies.objects import Policy, PolicyPod, read_policy
from k8sfromscratch.components.flannel.decisions.policies.planner import LocatedPod
from k8sfromscratch.components.flannel.decisions.policies.tables import PolicyTables
from k8sfromscratch.components.proxy.decisions.rules import ProxySettings, build_rules
from k8sfromscratch.core.network.nft_table import create_transaction
from tests.support.runtimes.pod_networks import Place, built, open_socket, write_rules

CLIENT, SERVER = Place("client", 1, 10), Place("server", 2, 10)
PORT = 5000
ROUND_S = 0.5
CHUNK = bytes(1 << 20)
ROWS = (
    Row("throughput", "TCP between two pods", "Gbit/s", ratio=0.95),
    Row("processor", "processor time", "s/GiB", ratio=1.05),
)


def build_policies(count: int) -> list[Policy]:
    """Policy i allows the pods with the label `app: i` to use the port 5000 + i of all pods."""
    return [
        read_policy(
            {
                "metadata": {"namespace": "default", "name": f"policy-{number}"},
                "spec": {
                    "podSelector": {},
                    "policyTypes": ["Ingress", "Egress"],
                    "ingress": [
                        {
                            "from": [{"podSelector": {"matchLabels": {"app": str(number)}}}],
                            "ports": [{"port": PORT + number}],
                        }
                    ],
                    "egress": [{"to": [{"podSelector": {}}], "ports": [{"port": PORT + number}]}],
                },
            }
        )
        for number in range(count)
    ]


def build_pods(count: int) -> dict[str, LocatedPod]:
    """Returns the pods by address. The client has the label `app: 0`."""
    addresses = [CLIENT.addresses[0], SERVER.addresses[0]]
    addresses += [f"10.244.{number // 250 + 3}.{number % 250 + 2}" for number in range(count - 2)]
    return {
        address: LocatedPod(PolicyPod("default", {"app": str(number)}, "", (address,), (), ""), {})
        for number, address in enumerate(addresses)
    }


class Node:
    """A node's rules, with and without policies."""

    def __init__(self, place: Place) -> None:
        self._place, self._tables = place, PolicyTables("cni0")
        # kube-proxy's rules need connection tracking, which has its own cost.
        settings = ProxySettings("10.244.0.0/16", (f"192.0.2.{place.node}",))
        write_rules(place.node, create_transaction(build_rules({}, settings)))

    def enforce(self, policies: list[Policy], pods: dict[str, LocatedPod]) -> tuple[float, float]:
        """Returns the milliseconds for the computation and for the transaction."""
        started_s = time.perf_counter()
        own, ranges = [self._place.addresses[0]], [f"10.244.{self._place.node}.0/24"]
        transaction = self._tables.build_transaction(policies, pods, own, ranges, time.time())
        planned_s = time.perf_counter()
        write_rules(self._place.node, transaction)
        return (planned_s - started_s) * 1000, (time.perf_counter() - planned_s) * 1000


def measure_transfer(receiver: socket.socket, sender: socket.socket) -> Figures:
    """Returns the throughput in Gbit/s, and the processor time of both ends and the kernel in seconds for each GiB."""
    received, ends_s = 0, time.perf_counter() + ROUND_S
    stop = threading.Event()

    def send() -> None:
        while not stop.is_set():
            sender.sendall(CHUNK)
        sender.shutdown(socket.SHUT_WR)

    thread = threading.Thread(target=send)
    started_s, used_s = time.perf_counter(), time.process_time()
    thread.start()
    while data := receiver.recv(len(CHUNK)):
        received += len(data)
        if time.perf_counter() > ends_s:
            stop.set()
    took_s = time.perf_counter() - started_s
    thread.join()
    return {
        "throughput": received * 8 / took_s / 1e9,
        "processor": (time.process_time() - used_s) / received * (1 << 30),
    }


def connect() -> tuple[socket.socket, socket.socket]:
    listener = open_socket(SERVER.name, SERVER.addresses[0], "TCP")
    sender = open_socket(CLIENT.name, CLIENT.addresses[0], "TCP")
    with listener:
        for made in (listener, sender):
            made.settimeout(20)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((SERVER.addresses[0], PORT))
        listener.listen()
        sender.connect((SERVER.addresses[0], PORT))
        receiver = listener.accept()[0]
    receiver.settimeout(20)
    return receiver, sender


def run_round() -> Figures:
    receiver, sender = connect()
    with receiver, sender:
        return measure_transfer(receiver, sender)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--policies", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=15)
    wanted = parser.parse_args()
    policies, pods = build_policies(wanted.policies), build_pods(wanted.pods)
    print_line: Callable[..., Any] = Console(highlight=False).print
    with built([CLIENT, SERVER]):
        nodes = [Node(CLIENT), Node(SERVER)]
        for node in nodes:
            planned_ms, written_ms = node.enforce(policies, pods)
        print_line(f"all rules: {planned_ms:.0f} ms to compute, {written_ms:.0f} ms to write")
        changed = {**pods, "10.244.99.2": LocatedPod(PolicyPod("default", {"app": "7"}, "", (), (), ""), {})}
        planned_ms, written_ms = nodes[1].enforce(policies, changed)
        print_line(f"one new pod: {planned_ms:.1f} ms to compute, {written_ms:.1f} ms to write")
        rounds: dict[str, list[Figures]] = {"with": [], "without": []}
        for _ in range(wanted.rounds):
            for kind, applied in (("without", []), ("with", policies)):
                for node in nodes:
                    node.enforce(applied, pods)
                rounds[kind].append(run_round())
    medians = {kind: medians_of(found) for kind, found in rounds.items()}
    return int(not report(fill(ROWS, medians["with"], medians["without"]), peer="without policies"))


if __name__ == "__main__":
    sys.exit(main())
