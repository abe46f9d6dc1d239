"""Two nodes with pods, built from network namespaces, and connections between them.

    x-a  x-b  …            x-c …
     └─cni0─┴─ node 1 ── node 2 ─cni0─┘          no processes: the test itself opens sockets in the namespaces

A socket stays in the network namespace in which it was created, so one process can be client and server of all pods.
"""

import contextlib
import os
import select
import socket
import subprocess
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from k8sfromscratch.linux import network_namespaces

PREFIX = f"kfs-test-pods-{os.getpid()}"
WAIT_MAX_S = 20


class Place(NamedTuple):
    """A pod's network. The address ends with `number` in both families."""

    name: str
    node: int
    number: int

    @property
    def addresses(self) -> tuple[str, str]:
        return f"10.244.{self.node}.{self.number}", f"fd00:244:{self.node}::{self.number:x}"


class Attempt(NamedTuple):
    """A connection from a network namespace to an address. `is_allowed` is the expected result."""

    client: str
    address: str
    protocol: str
    port: int
    is_allowed: bool


def run_in(namespace: str, *argv: str, stdin: str = "") -> str:
    command = ["ip", "netns", "exec", f"{PREFIX}-{namespace}", *argv]
    done = subprocess.run(command, input=stdin, text=True, capture_output=True, check=False)
    assert done.returncode == 0, f"{argv}: {done.stderr}\n{stdin[:5000]}"
    return done.stdout


def entered(namespace: str) -> contextlib.AbstractContextManager[None]:
    """Moves this thread to a network namespace."""
    return network_namespaces.entered(f"/run/netns/{PREFIX}-{namespace}")


@contextlib.contextmanager
def built(places: Iterable[Place]) -> Iterator[None]:
    """Creates `node-1`, `node-2` and the pods' namespaces, and removes them."""
    places = list(places)
    names = ["node-1", "node-2", *(place.name for place in places)]
    try:
        for name in names:
            subprocess.run(["ip", "netns", "add", f"{PREFIX}-{name}"], check=True)
        run_in("node-1", "ip", "link", "add", "uplink", "type", "veth", "peer", "uplink", "netns", f"{PREFIX}-node-2")
        for node, other in ((1, 2), (2, 1)):
            _configure_node(node, other, [place for place in places if place.node == node])
        yield
    finally:
        for name in names:
            subprocess.run(["ip", "netns", "del", f"{PREFIX}-{name}"], check=False, capture_output=True)


def _configure_node(node: int, other: int, places: Iterable[Place]) -> None:
    commands = [
        "link set lo up",
        "link set uplink up",
        f"address add 192.0.2.{node}/24 dev uplink",
        f"address add fd00:2::{node}/64 dev uplink nodad",
        "link add cni0 type bridge",
        "link set cni0 up",
        f"address add 10.244.{node}.1/24 dev cni0",
        f"address add fd00:244:{node}::1/64 dev cni0 nodad",
        f"route add 10.244.{other}.0/24 via 192.0.2.{other}",
        f"route add fd00:244:{other}::/64 via fd00:2::{other}",
    ]
    for place in places:
        port = f"v{place.number}"
        commands += [
            f"link add {port} type veth peer eth0 netns {PREFIX}-{place.name}",
            f"link set {port} master cni0 up",
            f"link set {port} type bridge_slave hairpin on",
        ]
    run_in(f"node-{node}", "ip", "-batch", "-", stdin="\n".join(commands))
    with entered(f"node-{node}"):
        for key in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
            with open(f"/proc/sys/net/{key}", "w") as file:
                file.write("1")
    for place in places:
        ipv4, ipv6 = place.addresses
        commands = [
            "link set lo up",
            "link set eth0 up",
            f"address add {ipv4}/24 dev eth0",
            f"address add {ipv6}/64 dev eth0 nodad",
            f"route add default via 10.244.{node}.1",
            f"route add default via fd00:244:{node}::1",
        ]
        run_in(place.name, "ip", "-batch", "-", stdin="\n".join(commands))


def open_socket(namespace: str, address: str, protocol: str) -> socket.socket:
    with entered(namespace):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        made = socket.socket(family, socket.SOCK_STREAM if protocol == "TCP" else socket.SOCK_DGRAM)
    made.setblocking(False)
    return made


class Servers:
    """Listens in network namespaces. Accepts all TCP connections and returns all UDP packets to their senders."""

    def __init__(self) -> None:
        self._sockets: dict[int, socket.socket] = {}
        self._accepted: list[socket.socket] = []

    def listen(self, namespace: str, addresses: Iterable[str], ports: Iterable[int]) -> None:
        for address in addresses:
            for port in ports:
                for protocol in ("TCP", "UDP"):
                    made = open_socket(namespace, address, protocol)
                    made.bind((address, port))
                    if protocol == "TCP":
                        made.listen(1000)
                    self._sockets[made.fileno()] = made

    def descriptors(self) -> Iterable[int]:
        return self._sockets

    def serve(self, descriptor: int) -> None:
        """Handles one event of a socket."""
        made = self._sockets[descriptor]
        if made.type == socket.SOCK_DGRAM:
            data, sender = made.recvfrom(100)
            with contextlib.suppress(PermissionError):  # the kernel's answer to a packet that the rules drop
                made.sendto(data, sender)
        else:
            self._accepted.append(made.accept()[0])

    def close(self) -> None:
        for made in (*self._sockets.values(), *self._accepted):
            made.close()


def find_wrong_results(
    servers: Servers, attempts: Iterable[Attempt], *, timeout_s: float = WAIT_MAX_S
) -> list[Attempt]:
    """Starts all connections and returns those with an unexpected result. Waits up to `timeout_s` for the next event if
    a connection that is allowed does not succeed.

    The connections that must fail start first. The kernel processes packets in order. If a later connection succeeds,
    an earlier one would have succeeded too, so there is no need to wait for a timeout.
    """
    poll = select.poll()
    for descriptor in servers.descriptors():
        poll.register(descriptor, select.POLLIN)
    open_attempts: dict[int, tuple[Attempt, socket.socket]] = {}
    for attempt in sorted(attempts, key=lambda each: each.is_allowed):
        made = open_socket(attempt.client, attempt.address, attempt.protocol)
        open_attempts[made.fileno()] = attempt, made
        made.connect_ex((attempt.address, attempt.port))
        if attempt.protocol == "UDP":
            made.send(b"x")
        poll.register(made, select.POLLIN if attempt.protocol == "UDP" else select.POLLOUT)
    succeeded = set[int]()
    waiting = {descriptor for descriptor, (attempt, _) in open_attempts.items() if attempt.is_allowed}
    while waiting:
        events = poll.poll(timeout_s * 1000)
        if not events:
            break
        for descriptor, _ in events:
            if descriptor in open_attempts:
                poll.unregister(descriptor)
                waiting.discard(descriptor)
                if open_attempts[descriptor][1].getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0:
                    succeeded.add(descriptor)
            else:
                servers.serve(descriptor)
    for _, made in open_attempts.values():
        made.close()
    return [attempt for d, (attempt, _) in open_attempts.items() if attempt.is_allowed != (d in succeeded)]


def write_rules(node: int, transaction: str) -> None:
    run_in(f"node-{node}", "nft", "-f", "-", stdin=transaction)
