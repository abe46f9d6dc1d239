"""The kubelet's static memory policy: containers of Guaranteed pods get memory of as few NUMA nodes as possible.

A NUMA node is either used by containers that need only this node, or by containers that need the same group of nodes.
Otherwise, the memory of a node could be used up by containers whose group has memory left elsewhere.

    machine with two nodes of 8 GiB
    a container with 6 GiB       node 0
    a container with 10 GiB      rejected: it needs both nodes, but node 0 belongs to the first container
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, replace

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of, compute_qos_class
from k8sfromscratch.api.quantity import format_quantity, parse_bytes
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.huge_pages import PREFIX
from k8sfromscratch.core.node_resources.errors import AllocationFailed
from k8sfromscratch.core.node_resources.hints import Hint, Hints, Nodes, list_sets, sum_requests

MEMORY = "memory"
Owner = tuple[str, str]
"""The UID of a pod, and the name of one of its containers."""


@record
class MemorySize:
    """Memory of one type in one NUMA node, in bytes. Containers can use `allocatable`."""

    total: int
    system_reserved: int
    allocatable: int


Machine = Mapping[int, Mapping[str, MemorySize]]
"""Memory by NUMA node and type: `memory` and `hugepages-2Mi`."""


@record
class Block:
    """Memory of one type that a container can use in these NUMA nodes together."""

    nodes: tuple[int, ...]
    type: str
    size: int


@dataclass(slots=True)
class NodeUse:
    """The use of a NUMA node: the number of its blocks, the group that it belongs to, and the used bytes by type."""

    blocks: int
    group: Nodes
    used: dict[str, int]


def count_use(machine: Machine, blocks: Sequence[Block]) -> dict[int, NodeUse]:
    """Returns the use of each NUMA node. A block uses its first nodes completely before the next ones.

    Raises KeyError for blocks in nodes, or of types, that the machine does not have.
    """
    use = {node: NodeUse(0, frozenset({node}), dict.fromkeys(types, 0)) for node, types in machine.items()}
    for block in blocks:
        left = block.size
        for node in block.nodes:
            state = use[node]
            state.blocks, state.group = state.blocks + 1, frozenset(block.nodes)
            taken = min(left, machine[node][block.type].allocatable - state.used[block.type])
            state.used[block.type] += taken
            left -= taken
    return use


class StaticMemoryPolicy:
    """The memory of the machine, and the blocks of each container."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.blocks: Mapping[Owner, tuple[Block, ...]] = {}

    def list_hints(self, pod: Object, containers: Sequence[Object]) -> Hints:
        """Returns the hints for the memory that these containers need at the same time."""
        requests = sum_requests(pod, containers, lambda container: read_memory_requests(pod, container))
        options = self._list_options(requests, self._find_reusable(pod, containers[0]))
        return dict.fromkeys(requests, options)

    def _list_options(self, requests: Mapping[str, int], reusable: Sequence[Block]) -> list[Hint]:
        use = count_use(self.machine, [block for blocks in self.blocks.values() for block in blocks])
        smallest, found = len(self.machine), []
        for nodes in list_sets(self.machine):
            sizes = {type: [self.machine[node].get(type, MemorySize(0, 0, 0)) for node in nodes] for type in requests}
            if any(sum(each.allocatable for each in sizes[type]) < size for type, size in requests.items()):
                continue
            smallest = min(smallest, len(nodes))
            free = {
                type: sum(each.allocatable for each in sizes[type])
                - sum(use[node].used.get(type, 0) for node in nodes)
                + sum(block.size for block in reusable if (block.type, frozenset(block.nodes)) == (type, nodes))
                for type in requests
            }
            is_allowed = all(not use[node].blocks or use[node].group == nodes for node in nodes)
            if is_allowed and all(free[type] >= size for type, size in requests.items()):
                found.append(nodes)
        return [Hint(nodes, len(nodes) == smallest) for nodes in found]

    def allocate(self, pod: Object, container: Object, hint: Hint = Hint()) -> bool:
        """Allocates memory to a container of a Guaranteed pod that has none. Returns whether it got some.

        The NUMA nodes of the hint are always included. Raises AllocationFailed.
        """
        owner, requests = (pod["metadata"]["uid"], container["name"]), read_memory_requests(pod, container)
        if not requests or owner in self.blocks:
            return False
        options = self._list_options(requests, self._find_reusable(pod, container))
        if not options:
            raise AllocationFailed(
                "[memorymanager] failed to get the default NUMA affinity, no NUMA nodes with enough memory is available"
            )
        matching = [option for option in options if (hint.nodes or frozenset()) <= (option.nodes or frozenset())]
        if not matching:
            raise AllocationFailed("[memorymanager] failed to find NUMA nodes to extend the current topology hint")
        best = min(matching, key=lambda o: (not o.is_preferred, len(o.nodes or ()), sorted(o.nodes or ())))
        if hint.is_preferred and not best.is_preferred:
            raise AllocationFailed("[memorymanager] failed to find the extended preferred hint")
        new = tuple(Block(tuple(sorted(best.nodes or ())), type, size) for type, size in sorted(requests.items()))
        self.blocks = {**self._without_reused(pod, container, new), owner: new}
        return True

    def _find_reusable(self, pod: Object, container: Object) -> list[Block]:
        """Returns the memory of the pod's init containers that end before this container starts."""
        return [block for owner in _list_earlier(pod, container) for block in self.blocks.get(owner, ())]

    def _without_reused(self, pod: Object, container: Object, new: Sequence[Block]) -> dict[Owner, tuple[Block, ...]]:
        """Returns the blocks without the memory that a new container takes over from ended init containers."""
        found, left = dict(self.blocks), {(block.type, block.nodes): block.size for block in new}
        for owner in _list_earlier(pod, container):
            kept = []
            for block in found.get(owner, ()):
                taken = min(block.size, left.get((block.type, block.nodes), 0))
                left[block.type, block.nodes] = left.get((block.type, block.nodes), 0) - taken
                kept.append(replace(block, size=block.size - taken))
            if kept:
                found[owner] = tuple(kept)
        return found

    def find_nodes(self, owner: Owner) -> Nodes:
        """Returns the NUMA nodes whose memory a container can use. The result is empty if it can use all."""
        return frozenset(node for block in self.blocks.get(owner, ()) for node in block.nodes)

    def release(self, pod_uids: Set[str]) -> bool:
        """Makes the memory of these pods available to others. Returns whether they had any."""
        kept = {owner: blocks for owner, blocks in self.blocks.items() if owner[0] not in pod_uids}
        is_changed = len(kept) < len(self.blocks)
        self.blocks = kept
        return is_changed


def _list_earlier(pod: Object, container: Object) -> list[Owner]:
    """Returns the init containers of the pod that end before this container starts."""
    names = [c["name"] for c in spec.init_containers(pod)]
    count = names.index(container["name"]) if container["name"] in names else len(names)
    earlier = spec.init_containers(pod)[:count]
    return [(pod["metadata"]["uid"], c["name"]) for c in earlier if spec.is_run_once(pod, c)]


def read_memory_requests(pod: Object, container: Object) -> dict[str, int]:
    """Returns the bytes that a container must have in its NUMA nodes, by type. Empty if its pod is not Guaranteed."""
    requests = amounts_of(container, "requests")
    if pod["spec"].get("resources") or compute_qos_class(pod) != "Guaranteed":
        return {}
    amounts = {name: parse_bytes(str(text)) for name, text in requests.items() if name == MEMORY or PREFIX in name}
    return {name: size for name, size in amounts.items() if size}


# Settings


def parse_reserved_memory(texts: Sequence[str]) -> dict[int, dict[str, int]]:
    """Parses `--reserved-memory`: `0:memory=1Gi,hugepages-2Mi=64Mi` reserves memory of NUMA node 0. Raises ValueError."""
    found: dict[int, dict[str, int]] = {}
    types: dict[str, int] = {}
    for part in ",".join(texts).replace(";", ",").split(",") if texts else ():
        node, colon, amount = part.rpartition(":")
        if colon and node.strip().isdecimal():
            types = found.setdefault(int(node), {})
        name, equals, size = amount.strip().partition("=")
        if not equals or not found or (colon and not node.strip().isdecimal()):
            raise ValueError(f"{part!r}: expected NODE:memory=SIZE,…")
        if name != MEMORY and not name.startswith(PREFIX):
            raise ValueError(f"memory type {name!r}: expected memory or hugepages-SIZE")
        if name in types:
            raise ValueError(f"the reservation of {name} in a NUMA node is given twice")
        types[name] = parse_bytes(size)
    return found


def build_machine(
    sizes: Mapping[int, Mapping[str, int]], reserved: Mapping[int, Mapping[str, int]], kept_bytes: int
) -> Machine:
    """Returns the memory that containers can use in each NUMA node.

    `sizes` contains the bytes by node and type, `reserved` those of `--reserved-memory`. Together, they must reserve what
    the node's allocatable memory excludes (`kept_bytes`). Raises ValueError.
    """
    for node in reserved.keys() - sizes.keys():
        raise ValueError(
            f"the reserved memory configuration references a NUMA node {node} that does not exist on this machine"
        )
    for type in {MEMORY, *(type for types in reserved.values() for type in types)}:
        total, wanted = sum(types.get(type, 0) for types in reserved.values()), kept_bytes if type == MEMORY else 0
        if total != wanted:
            raise ValueError(
                f'the total amount "{format_quantity(total, "BinarySI")}" of type "{type}" is not equal to the value'
                f' "{format_quantity(wanted, "BinarySI")}" determined by Node Allocatable feature'
            )
    if not kept_bytes:
        raise ValueError("you should specify the system reserved memory")
    machine = {}
    for node, types in sizes.items():
        huge_bytes = sum(size for type, size in types.items() if type != MEMORY)
        kept = {type: reserved.get(node, {}).get(type, 0) for type in types}
        machine[node] = {
            type: MemorySize(size, kept[type], max(size - kept[type] - (huge_bytes if type == MEMORY else 0), 0))
            for type, size in types.items()
        }
    return machine
