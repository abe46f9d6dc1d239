"""Processors that /sys describes."""

from pathlib import Path

from k8sfromscratch.core.node_resources.cpu_topology import Cpu
from k8sfromscratch.linux.cpu_topology import read_cpu_topology, read_usable_cpus
from k8sfromscratch.linux.numa_memory import read_numa_distances, read_numa_memory


def test_a_machine_with_two_sockets(tmp_path: Path) -> None:
    (tmp_path / "node/node0").mkdir(parents=True)
    (tmp_path / "node/node1").mkdir()
    (tmp_path / "node/node0/cpulist").write_text("0,2\n")
    (tmp_path / "node/node1/cpulist").write_text("1,3\n")
    (tmp_path / "cpu").mkdir()
    for cpu in range(4):
        topology = tmp_path / f"cpu/cpu{cpu}/topology"
        topology.mkdir(parents=True)
        (topology / "thread_siblings_list").write_text(f"{cpu % 2},{cpu % 2 + 2}\n")
        (topology / "physical_package_id").write_text(f"{cpu % 2}\n")
        for index, shared in ((2, cpu), (3, f"{cpu % 2},{cpu % 2 + 2}")):
            cache = tmp_path / f"cpu/cpu{cpu}/cache/index{index}"
            cache.mkdir(parents=True)
            (cache / "level").write_text(f"{index}\n")
            (cache / "shared_cpu_list").write_text(f"{shared}\n")
    found = read_cpu_topology(tmp_path, frozenset({0, 1, 2}))
    assert found.cpus == {0: Cpu(0, 0, 0, 0), 1: Cpu(1, 1, 1, 1), 2: Cpu(0, 0, 0, 0)}


def test_memory_and_distances_of_numa_nodes(tmp_path: Path) -> None:
    for node in (0, 2):
        pages = tmp_path / f"node{node}/hugepages/hugepages-2048kB"
        pages.mkdir(parents=True)
        (pages / "nr_hugepages").write_text(f"{node}\n")
        (tmp_path / f"node{node}/meminfo").write_text(f"Node {node} MemTotal:  4 kB\nNode {node} MemFree:  1 kB\n")
        (tmp_path / f"node{node}/distance").write_text("10 21\n" if node == 0 else "21 10\n")
    assert read_numa_memory(tmp_path)[2] == {"memory": 4096, "hugepages-2Mi": 4 << 20}
    assert read_numa_distances(tmp_path) == {0: {0: 10, 2: 21}, 2: {0: 21, 2: 10}}


def test_this_machine() -> None:
    found = read_cpu_topology()
    assert found.all == read_usable_cpus()
    assert found.cpus_per_core >= 1
