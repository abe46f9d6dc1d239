"""Node IPAM: assigns each node a pod CIDR from the cluster's range.

One plan covers all nodes without a range, since their ranges must not overlap. Each node gets the lowest free range, so
ranges of removed nodes are used again.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network

from k8sfromscratch.api.nodes import pod_cidrs
from k8sfromscratch.api.objects import Object, is_deleting
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Emit, Patch, Plan, Step

Network = IPv4Network | IPv6Network


@record
class Pool:
    """A cluster CIDR, and the prefix length of the ranges for nodes."""

    cidr: Network
    node_mask_size: int

    def __post_init__(self) -> None:
        longest = self.cidr.max_prefixlen
        if not self.cidr.prefixlen <= self.node_mask_size <= longest:
            raise ValueError(
                f"node mask size {self.node_mask_size} must be between {self.cidr.prefixlen} ({self.cidr}) and"
                f" {longest}"
            )

    def build_range(self, number: int) -> Network:
        """Returns one of the ranges for nodes. The first has the number 0."""
        first = self.cidr.network_address + (number << self._host_bits)
        return ip_network((first, self.node_mask_size))

    def find_numbers(self, network: Network) -> range:
        """Returns the numbers of the ranges that overlap with a network."""
        if network.version != self.cidr.version or not network.overlaps(self.cidr):
            return range(0)
        start = int(self.cidr[0])
        first, last = max(int(network[0]), start), min(int(network[-1]), int(self.cidr[-1]))
        return range((first - start) >> self._host_bits, ((last - start) >> self._host_bits) + 1)

    @property
    def _host_bits(self) -> int:
        return self.cidr.max_prefixlen - self.node_mask_size


class FreeRanges:
    """The ranges of a pool that no node has. Finding the lowest one does not depend on the number of nodes.

        number    0  1  2  3  4  5
        in use    x  .  x  x  .  x      _released = {1}, _next = 4

    Invariant: each free number below `_next` is in `_released`.
    """

    def __init__(self, pool: Pool, reserved: Iterable[Network] = ()) -> None:
        """`reserved` ranges, such as the Services', must not overlap with those of nodes."""
        self._pool, self._end = pool, pool.find_numbers(pool.cidr).stop
        self._singles = Counter[int]()
        self._spans = Counter(pool.find_numbers(network) for network in reserved)
        """Reserved networks, and those of nodes that cover several ranges."""
        self._released: set[int] = set()
        self._next = 0

    def replace(self, old: Object | None, new: Object | None) -> None:
        """Records the ranges of a new, changed or deleted node."""
        before, after = pod_cidrs(old or {}), pod_cidrs(new or {})
        for cidrs, difference in ((after, 1), (before, -1)) if before != after else ():
            for cidr in cidrs:
                self._count(self._pool.find_numbers(ip_network(cidr, strict=False)), difference)

    def __iter__(self) -> Iterator[Network]:
        """Yields the free ranges in ascending order."""
        self._released = {number for number in self._released if self._skip_used(number) == number}
        yield from map(self._pool.build_range, sorted(self._released))
        number = self._next = self._skip_used(self._next)
        while number < self._end:
            yield self._pool.build_range(number)
            number = self._skip_used(number + 1)

    def _count(self, numbers: range, difference: int) -> None:
        if numbers.stop - numbers.start == 1:
            self._singles[numbers.start] += difference
            if not self._singles[numbers.start]:
                del self._singles[numbers.start]
                self._released |= {numbers.start} if numbers.start < self._next else set()
        elif numbers:
            self._spans += Counter({numbers: difference})
            self._released, self._next = set(), 0

    def _skip_used(self, number: int) -> int:
        """Returns the first free number from this one on."""
        while True:
            if number in self._singles:
                number += 1
            elif span := next((span for span in self._spans if number in span), None):
                number = span.stop
            else:
                return number


def is_waiting(node: Object) -> bool:
    return not pod_cidrs(node) and not is_deleting(node)


def plan(nodes: Iterable[Object], pools: Sequence[FreeRanges]) -> Plan:
    """Returns the patches that assign pod CIDRs to those of the nodes that wait for one."""
    waiting = objects.sort_by_age(filter(is_waiting, nodes))
    free_ranges = [iter(pool) for pool in pools]
    steps: list[Step] = []
    for node in waiting:
        cidrs = [next(ranges, None) for ranges in free_ranges]
        if None in cidrs:
            steps.append(
                Emit(node, "Normal", "CIDRNotAvailable", f"Node {objects.name(node)} status is now: CIDRNotAvailable")
            )
            continue
        texts = [str(cidr) for cidr in cidrs]
        patch = {"metadata": {"uid": objects.uid(node)}, "spec": {"podCIDR": texts[0], "podCIDRs": texts}}
        steps.append(Patch(NODES, None, objects.name(node), patch, ignore=frozenset({"NotFound"})))
    return Plan(tuple(steps))
