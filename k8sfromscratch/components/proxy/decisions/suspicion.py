"""A failure detector: decides which nodes get a ping, and which count as silent.

All nodes form a ring in the order of the hashes of their names. Each second, a node pings those that it monitors, one
other node, and a few suspects. So its cost does not depend on the size of the cluster.

    me ─► a ─► (b, silent) ─► c ─► d ─► e ─► …      It monitors a to d: the ring, until three nodes answer.

    a ping has no answer ─► one each 0.1 s ─► 15 have none: suspect ─► one ping to each node, with the suspect as a hint

A hint proves nothing. Its receiver pings the suspect itself, and only needs fewer attempts. The detector counts pings
instead of seconds, so a pause of its own process accuses no node. A node that has never answered is never a suspect,
because a firewall may drop its pings. SWIM (Das, Gupta, Motivala, 2002) has the same roles, with random peers.
"""

import hashlib
from collections import deque
from collections.abc import Iterable, Mapping
from itertools import islice

from k8sfromscratch.core.node_failures import SUSPECTS_MAX

ROUND_S = 1.0
RETRY_S = 0.1
MONITORED = 3
MISSES = 15
"""If a link loses 20 % of the packets in each direction, 15 pings in a row fail once in four million attempts."""
HINTED_MISSES = 8
RETRIES_PER_STEP = 32
HINTS_PER_STEP = 100
SUSPECTS_PER_ROUND = 8


def _find_place(name: str) -> bytes:
    """Nodes with similar names often share a rack, and must not monitor only each other."""
    return hashlib.sha256(name.encode()).digest()


class Detector:
    """Call `step` at `next_s`, and ping the nodes that it returns. Each ping carries `witnessed` as hints."""

    def __init__(self, node: str) -> None:
        self._place = _find_place(node)
        self.addresses: Mapping[str, str] = {}
        self._ring: list[str] = []
        """The other nodes, from the next one to the previous one."""
        self._answered: set[str] = set()
        self._misses: dict[str, int] = {}
        """The pings since the last answer, for the nodes that have answered before and are no suspects."""
        self._hinted: set[str] = set()
        self._suspects: dict[str, None] = {}
        """In the order of their next pings."""
        self._waiting: deque[str] = deque()
        """The nodes that get one ping soon: new ones, or all after a new suspicion."""
        self._rounds = 0
        self._round_s = 0.0
        self.next_s = 0.0

    @property
    def suspects(self) -> frozenset[str]:
        return frozenset(self._suspects)

    @property
    def witnessed(self) -> list[str]:
        """The suspects that this node monitors."""
        return [name for name in self._list_monitored() if name in self._suspects]

    def set_peers(self, addresses: Mapping[str, str]) -> None:
        """Sets the other nodes. One with another address counts as new."""
        for name, address in self.addresses.items():
            if addresses.get(name) != address:
                self.record_answer(name)
                self._answered.discard(name)
        new = [name for name, address in addresses.items() if self.addresses.get(name) != address]
        self._waiting = deque(name for name in dict.fromkeys((*self._waiting, *new)) if name in addresses)
        self.addresses = addresses
        places = {name: _find_place(name) for name in addresses}
        self._ring = sorted(addresses, key=lambda name: (places[name] < self._place, places[name]))

    def record_answer(self, name: str) -> None:
        self._answered.add(name)
        self._misses.pop(name, None)
        self._hinted.discard(name)
        self._suspects.pop(name, None)

    def record_hints(self, names: Iterable[str], now_s: float) -> None:
        for name in names:
            if name in self._answered and name not in self._suspects:
                self._hinted.add(name)
                self._misses.setdefault(name, 0)
                self.next_s = min(self.next_s, now_s + RETRY_S)

    def step(self, now_s: float) -> list[str]:
        """Returns the nodes to ping. Record all answers that have arrived before the call."""
        self._judge()
        targets = [*islice(self._misses, RETRIES_PER_STEP)]
        targets += [self._waiting.popleft() for _ in range(min(len(self._waiting), HINTS_PER_STEP))]
        if now_s >= self._round_s:
            self._round_s = now_s + ROUND_S
            targets += self._begin_round()
        targets = [*dict.fromkeys(targets)]
        for name in targets:
            if name in self._answered and name not in self._suspects:
                self._misses[name] = self._misses.get(name, 0) + 1
        self.next_s = now_s + RETRY_S if self._misses or self._waiting else self._round_s
        return targets

    def _judge(self) -> None:
        silent = [
            name
            for name, misses in self._misses.items()
            if misses >= (HINTED_MISSES if name in self._hinted else MISSES)
        ]
        for name in silent:
            del self._misses[name]
            self._hinted.discard(name)
            self._suspects[name] = None
        if silent and not {*silent}.isdisjoint(self._list_monitored()):
            self._waiting = deque(name for name in self._ring if name not in self._suspects)

    def _begin_round(self) -> list[str]:
        """The one other node finds broken links, and repeats hints that were lost."""
        self._rounds += 1
        other = [self._ring[self._rounds % len(self._ring)]] if self._ring else []
        suspects = [*islice(self._suspects, SUSPECTS_PER_ROUND)]
        for name in suspects:
            self._suspects[name] = self._suspects.pop(name)
        return [*self._list_monitored(), *other, *suspects]

    def _list_monitored(self) -> list[str]:
        answering = 0
        for index, name in enumerate(self._ring[:SUSPECTS_MAX]):
            answering += name in self._answered and name not in self._suspects
            if answering == MONITORED:
                return self._ring[: index + 1]
        return self._ring[:SUSPECTS_MAX]
