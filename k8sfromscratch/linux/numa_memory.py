"""Reads the memory of each NUMA node of the machine, and their distances, from /sys."""

from pathlib import Path

from k8sfromscratch.core.containers.huge_pages import name_resource
from k8sfromscratch.core.node_resources.memory_policy import MEMORY
from k8sfromscratch.linux.huge_pages import read_huge_pages

NODES = Path("/sys/devices/system/node")


def read_numa_memory(directory: Path = NODES) -> dict[int, dict[str, int]]:
    """Returns the bytes by node and type: `memory`, which includes huge pages, and `hugepages-2Mi`. Raises OSError."""
    found = {}
    for path in sorted(directory.glob("node[0-9]*")):
        fields = dict(line.split()[2:4] for line in (path / "meminfo").read_text().splitlines())
        huge_pages = {name_resource(size): total for size, total in read_huge_pages(path / "hugepages").items()}
        found[int(path.name.removeprefix("node"))] = {MEMORY: int(fields["MemTotal:"]) * 1024, **huge_pages}
    return found


def read_numa_distances(directory: Path = NODES) -> dict[int, dict[int, int]]:
    """Returns the kernel's distance from each node to each node. Raises OSError."""
    nodes = sorted((int(path.name.removeprefix("node")), path) for path in directory.glob("node[0-9]*"))
    numbers = [number for number, _ in nodes]
    return {
        number: dict(zip(numbers, map(int, (path / "distance").read_text().split()), strict=True))
        for number, path in nodes
    }
