"""Selects the node that announces a load balancer address on the local network. The state machine of one node.

The holder of an address broadcasts heartbeats, as in VRRP (RFC 5798), because a Lease would need the apiserver for each
failover. The other nodes only listen:

    no heartbeat for SILENCE_S ──► each eligible node waits its own delay ──► the first one takes the address
                                                                              the others hear it and stay silent

- The delay is a hash of the node and the address. So addresses spread over the nodes without any agreement, and rarely
  two nodes take an address at once.
- The holder keeps the address as long as it lives. A node that returns does not take its addresses back.
- Each takeover increases the address's generation. If two nodes hold an address after a network failure, the one with
  the lower generation releases it at the first heartbeat.
- A node that was suspended for SILENCE_S releases its addresses, because others may hold them. It listens for SILENCE_S
  before it takes any.

`components.proxy.speaker` and `components.api_address` receive and send the packets.
"""

import hashlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

import orjson

from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import parse_address

HEARTBEAT_S = 0.25
SILENCE_S = 1.0
"""Three heartbeats can be lost before another node takes the address."""
DELAY_MAX_S = 0.4
ANNOUNCEMENTS = 8
"""Number of heartbeats after a takeover at which the address is also announced to the clients, which may miss one."""
FORGOTTEN_S = 60.0
ADDRESSES_PER_PACKET = 18
"""Keeps a heartbeat smaller than the smallest usual MTU (1280 bytes), with a node name of 253 characters."""


@record
class Heartbeat:
    """A message of a holder to all nodes: its addresses with their generations, and those that it has just released."""

    node: str
    held: dict[str, int] = field(default_factory=dict)
    released: tuple[str, ...] = ()

    def encode(self) -> bytes:
        return orjson.dumps({"node": self.node, "held": self.held, "released": self.released})

    @classmethod
    def decode(cls, packet: bytes) -> "Heartbeat":
        """Raises ValueError if the packet is not a heartbeat."""
        message = orjson.loads(packet)
        if not isinstance(message, dict) or set(message) != {"node", "held", "released"}:
            raise ValueError("the packet is not a heartbeat")
        node, held, released = message["node"], message["held"], message["released"]
        if not (isinstance(node, str) and isinstance(held, dict) and isinstance(released, list)):
            raise ValueError("a field of the heartbeat has the wrong type")
        if not all(type(generation) is int and generation > 0 for generation in held.values()):
            raise ValueError("a generation is not a positive number")
        return cls(
            node, {str(parse_address(a)): g for a, g in held.items()}, tuple(str(parse_address(a)) for a in released)
        )


@dataclass(slots=True)
class _Heard:
    """The last heartbeat of another node for an address."""

    node: str
    generation: int
    at_s: float


@dataclass(slots=True)
class Output:
    """What the node must do after a step, in this order."""

    taken: list[str] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    """Addresses that the node has held until now. It must not answer for them any more."""
    heartbeats: list[Heartbeat] = field(default_factory=list)
    announced: list[str] = field(default_factory=list)
    """Addresses to announce to the clients."""
    next_s: float | None = None
    """Time of the next step. None if it depends only on events."""


class Announcer:
    """The state of one node. All times are monotonic, in seconds."""

    def __init__(self, node: str, now_s: float) -> None:
        self.held: dict[str, int] = {}
        """Address -> generation."""
        self._node = node
        self._eligible: dict[str, float] = {}
        """Address -> since when this node may announce it."""
        self._heard: dict[str, _Heard] = {}
        self._listening_since_s = now_s
        self._announcements: dict[str, int] = {}
        """Address -> remaining announcements."""
        self._heartbeat_at_s = now_s
        self._next_s: float | None = None
        self._lost: list[str] = []

    def set_eligible(self, addresses: Collection[str], now_s: float) -> None:
        """Replaces the addresses that this node may announce."""
        self._eligible = {address: self._eligible.get(address, now_s) for address in addresses}

    def receive(self, heartbeat: Heartbeat, now_s: float) -> None:
        """Processes a heartbeat. Call `step` after the last one that has arrived."""
        if heartbeat.node == self._node:
            return
        for address, generation in heartbeat.held.items():
            own = self.held.get(address)
            if own is not None and self._rank(self._node, address, own) > self._rank(
                heartbeat.node, address, generation
            ):
                # The other node releases the address when it receives this. Clients may have its hardware address.
                self._announcements[address] = ANNOUNCEMENTS
                self._heartbeat_at_s = now_s
                continue
            self._heard[address] = _Heard(heartbeat.node, generation, now_s)
            if own is not None:
                self._drop(address)
        for address in heartbeat.released:
            heard = self._heard.get(address)
            if heard is not None and heard.node == heartbeat.node:
                heard.at_s = now_s - SILENCE_S

    def step(self, now_s: float) -> Output:
        """Takes and releases addresses, and returns what the node must do now."""
        if self._next_s is not None and now_s - self._next_s > SILENCE_S:
            self._listening_since_s = now_s
            for address in [*self.held]:
                self._drop(address)
        released = [address for address in self.held if address not in self._eligible]
        for address in released:
            self._drop(address)
        taken = [address for address in self._eligible if address not in self.held and now_s >= self._due_s(address)]
        for address in taken:
            heard = self._heard.pop(address, None)
            self.held[address] = heard.generation + 1 if heard is not None else 1
            self._announcements[address] = ANNOUNCEMENTS
        output = Output(taken=taken, lost=self._lost)
        self._lost = []
        if taken or released or (self.held and now_s >= self._heartbeat_at_s):
            output.heartbeats = [*self._build_heartbeats(released)]
            output.announced = [*self._announcements]
            self._announcements = {address: left - 1 for address, left in self._announcements.items() if left > 1}
            self._heartbeat_at_s = now_s + HEARTBEAT_S
            self._heard = {a: heard for a, heard in self._heard.items() if now_s - heard.at_s < FORGOTTEN_S}
        waiting = [self._due_s(address) for address in self._eligible if address not in self.held]
        output.next_s = self._next_s = min([*waiting, *([self._heartbeat_at_s] if self.held else [])], default=None)
        return output

    def release_all(self) -> list[Heartbeat]:
        """Returns the last heartbeats of a node that stops. Others then take its addresses without waiting."""
        released = [*self.held]
        self.held, self._eligible, self._announcements = {}, {}, {}
        return [*self._build_heartbeats(released)] if released else []

    def _drop(self, address: str) -> None:
        del self.held[address]
        self._announcements.pop(address, None)
        self._lost.append(address)

    def _due_s(self, address: str) -> float:
        """Returns when this node takes the address, if no other one announces it until then."""
        heard = self._heard.get(address)
        silent_s = max(self._listening_since_s, heard.at_s if heard is not None else 0.0) + SILENCE_S
        return max(silent_s, self._eligible[address]) + _delay_s(self._node, address)

    def _build_heartbeats(self, released: list[str]) -> Iterator[Heartbeat]:
        held, size = [*self.held.items()], ADDRESSES_PER_PACKET
        for start in range(0, max(len(held), len(released)), size):
            yield Heartbeat(self._node, dict(held[start : start + size]), tuple(released[start : start + size]))

    @staticmethod
    def _rank(node: str, address: str, generation: int) -> tuple[int, float, str]:
        """Returns a value that is higher for the node that keeps the address if two nodes hold it."""
        return generation, -_delay_s(node, address), node


@cached()
def _delay_s(node: str, address: str) -> float:
    digest = hashlib.sha256(f"{address} {node}".encode()).digest()
    return DELAY_MAX_S * int.from_bytes(digest[:4]) / 2**32
