"""Node IPAM: assigns each node a pod CIDR from the cluster's range.

One plan covers all nodes, since their ranges must not overlap. Each node gets the lowest free range, so ranges of
removed nodes are used again.
"""

from collections.abc import Iterator, Sequence
from ipaddress import IPv4Network, IPv6Network, ip_network

from k8sfromscratch.api.objects import Object, is_deleting, spec_of
from k8sfromscratch.api.records import record
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.plan import Emit, Patch, Plan, Step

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

    def ranges(self) -> Iterator[Network]:
        yield from self.cidr.subnets(new_prefix=self.node_mask_size)


def plan(nodes: Sequence[Object], pools: Sequence[Pool], reserved: Sequence[Network] = ()) -> Plan:
    """Returns the patches that assign pod CIDRs.

    `reserved` ranges, such as the Services', must not overlap with them.
    """
    used = [ip_network(cidr, strict=False) for node in nodes for cidr in _assigned_cidrs(node)]
    waiting = objects.sort_by_age(node for node in nodes if not _assigned_cidrs(node) and not is_deleting(node))
    if not waiting:
        return Plan()
    free_ranges = [_free_ranges(pool, used, reserved) for pool in pools]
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


def _assigned_cidrs(node: Object) -> list[str]:
    spec = spec_of(node)
    return spec.get("podCIDRs") or ([spec["podCIDR"]] if spec.get("podCIDR") else [])


def _free_ranges(pool: Pool, used: Sequence[Network], reserved: Sequence[Network]) -> Iterator[Network]:
    """Yields the free ranges.

    Compares ranges of the pool's own size by a set lookup, and only the others one by one.
    """
    same_size = {network for network in used if network.prefixlen == pool.node_mask_size}
    others = [
        network for network in [*used, *reserved] if network.version == pool.cidr.version and network not in same_size
    ]
    for candidate in pool.ranges():
        if candidate not in same_size and not any(candidate.overlaps(other) for other in others):
            yield candidate
