"""Exclusive processors of containers (`--cpu-manager-policy=static`), with a file for the next kubelet.

`decisions.cpu_policy` decides. `cpuset_updates` moves running containers after each change.
"""

import asyncio
from collections.abc import Set
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_checkpoint import (
    STATIC,
    decode_cpu_state,
    encode_cpu_state,
)
from k8sfromscratch.components.kubelet.node_resources.decisions.cpu_policy import StaticCpuPolicy, count_exclusive_cpus
from k8sfromscratch.components.kubelet.node_resources.state_file import StateFile
from k8sfromscratch.core.node_resources.errors import AllocationFailed
from k8sfromscratch.core.node_resources.hints import Hint

CPU_STATE = "cpu_manager_state"
CORE, CACHE = "physical_cpu", "uncore_cache"
"""Boundaries in the metrics: the processors of a container are complete cores, or share one last-level cache."""


class CpuManager:
    """The static policy with its state file. `directory` is /var/lib/kubelet. Raises StartError if the file is invalid."""

    def __init__(self, policy: StaticCpuPolicy, directory: Path, measurements: Measurements) -> None:
        self.policy, self._metrics = policy, measurements.resources
        self._file = StateFile(directory / CPU_STATE, "CPU")
        self.changed = asyncio.Event()
        """Set after each change of the shared processors."""
        self._file.read(lambda content: policy.restore(*decode_cpu_state(content, STATIC)))
        for boundary in (CORE, CACHE):
            self._metrics.expect_alignment("container", boundary)
        self._note_change()

    def allocate(self, pod: Object, container: Object, hint: Hint) -> None:
        """Gives a container exclusive processors if it requests them and has none. Raises AllocationFailed."""
        if not count_exclusive_cpus(pod, container):
            return
        self._metrics.cpu_requests.inc()
        has_whole_cores = self.policy.options.full_cores_only
        try:
            is_changed = self.policy.allocate(pod, container, hint.nodes)
        except AllocationFailed:
            self._metrics.cpu_errors.inc()
            if has_whole_cores:
                self._metrics.count_alignment("container", CORE, has_failed=True)
            raise
        if has_whole_cores:
            self._metrics.count_alignment("container", CORE)
        if is_changed:
            cpus = self.policy.exclusive[pod["metadata"]["uid"], container["name"]]
            if len({self.policy.topology.cpus[cpu].cache for cpu in cpus}) == 1:
                self._metrics.count_alignment("container", CACHE)
            self._note_change()

    def release(self, pod_uids: Set[str]) -> None:
        """Makes the processors of these pods available to others."""
        if self.policy.release(pod_uids):
            self._note_change()

    def list_pods(self) -> set[str]:
        """Returns the UIDs of the pods with exclusive processors."""
        return {uid for uid, _ in self.policy.exclusive}

    def _note_change(self) -> None:
        exclusive, topology = frozenset().union(*self.policy.exclusive.values()), self.policy.topology
        self._metrics.exclusive_cpus.set(len(exclusive))
        for node in topology.numa_nodes:
            count = len(exclusive & topology.find_members("numa_node", {node}))
            self._metrics.exclusive_cpus_by_node.labels(node).set(count)
        self._metrics.shared_cpus_m.set(len(self.policy.free) * 1000)
        self._file.write(encode_cpu_state(self.policy.shared, self.policy.exclusive))
        self.changed.set()
