"""Metrics about exclusive processors and their NUMA nodes, with upstream's names and labels."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.components.kubelet.decisions.cpu_options import CpuOptions
from k8sfromscratch.components.kubelet.devices.manager import DeviceManager
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node_resources.cpu_manager import CpuManager
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import StaticCpuPolicy
from k8sfromscratch.components.kubelet.node_resources.managers import Alignment, NodeResources
from k8sfromscratch.core.node_resources.cpu_topology import Cpu, CpuTopology
from k8sfromscratch.core.node_resources.errors import AllocationFailed
from tests.support.fakes.pod_machine import make_pod

MACHINE = CpuTopology({cpu: Cpu(cpu // 2 * 2, cpu // 8, cpu // 8, cpu // 4 * 4) for cpu in range(16)})
"""Two NUMA nodes with four cores. A core has two threads, and two cores share a cache."""


def named(uid: str, *cpus: str) -> Any:
    """Returns a Guaranteed pod with a container for each amount."""
    amounts = [{"cpu": cpu, "memory": "1Gi"} for cpu in cpus]
    pod = make_pod(*({"name": f"c{i}", "resources": {"requests": a, "limits": a}} for i, a in enumerate(amounts)))
    return {**pod, "metadata": {**pod["metadata"], "uid": uid}}


@pytest.mark.parametrize("scope", ["container", "pod"])
def test_aligned_allocations_are_counted(tmp_path: Path, scope: str) -> None:
    registry = CollectorRegistry()
    measurements = Measurements(registry)

    def read(name: str, **labels: str) -> float | None:
        return registry.get_sample_value(f"kubelet_{name}", labels)

    def read_aligned(boundary: str, scope: str = "container") -> tuple[float | None, float | None]:
        """Returns the numbers of successes and failures."""
        kinds = ("count", "failure_count")
        successes, failures = (
            read(f"container_aligned_compute_resources_{kind}", scope=scope, boundary=boundary) for kind in kinds
        )
        return successes, failures

    async def main() -> None:
        policy = StaticCpuPolicy(MACHINE, frozenset({0, 1}), CpuOptions(full_cores_only=True))
        cpus = CpuManager(policy, tmp_path, measurements)
        alignment = Alignment("single-numa-node", scope == "pod", MACHINE.numa_nodes)
        devices = DeviceManager(tmp_path, "", measurements)
        resources = NodeResources(devices, measurements, cpus, alignment=alignment)
        assert [read_aligned("numa_node", each) for each in ("container", "pod")] == [(0, 0), (0, 0)]
        assert [read_aligned(boundary) for boundary in ("physical_cpu", "uncore_cache")] == [(0, 0), (0, 0)]
        await resources.allocate(named("a", "4", "2"), None)
        for too_many in ("10", "3"):
            with pytest.raises(AllocationFailed):
                await resources.allocate(named("b", too_many), None)

    asyncio.run(main())
    assert read_aligned("numa_node", scope) == (2 if scope == "container" else 1, 1)
    assert read_aligned("physical_cpu") == (2, 1), "a core cannot be divided"
    assert read_aligned("uncore_cache") == (1, 0), "the first container needs two caches"
    by_node = [read("cpu_manager_allocation_per_numa", numa_node=node) for node in ("0", "1")]
    assert sorted(by_node) == [0, 6]
    assert read("topology_manager_admission_duration_ms_count") == 3
    assert read("topology_manager_admission_duration_ms_bucket", le="819.2") is not None
    assert read("topology_manager_admission_errors_total") == 2
