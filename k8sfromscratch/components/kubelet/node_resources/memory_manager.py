"""Memory in selected NUMA nodes for containers (`--memory-manager-policy=Static`), with a file for the next kubelet.

`core.node_resources.memory_policy` decides.
"""

from collections.abc import Set
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node_resources.decisions.memory_checkpoint import (
    STATIC,
    decode_memory_state,
    encode_memory_state,
)
from k8sfromscratch.components.kubelet.node_resources.state_file import StateFile
from k8sfromscratch.core.node_resources.errors import AllocationFailed
from k8sfromscratch.core.node_resources.hints import Hint
from k8sfromscratch.core.node_resources.memory_policy import StaticMemoryPolicy, read_memory_requests

MEMORY_STATE = "memory_manager_state"


class MemoryManager:
    """The static policy with its state file. `directory` is /var/lib/kubelet. Raises StartError if the file is invalid."""

    def __init__(self, policy: StaticMemoryPolicy, directory: Path, measurements: Measurements) -> None:
        self.policy, self._metrics = policy, measurements.resources
        self._file = StateFile(directory / MEMORY_STATE, "memory")
        policy.blocks = self._file.read(lambda content: decode_memory_state(content, STATIC, policy.machine)) or {}
        self._save()

    def allocate(self, pod: Object, container: Object, hint: Hint) -> None:
        """Gives memory to a container of a Guaranteed pod that has none. Raises AllocationFailed."""
        if not read_memory_requests(pod, container):
            return
        self._metrics.memory_requests.inc()
        try:
            is_changed = self.policy.allocate(pod, container, hint)
        except AllocationFailed:
            self._metrics.memory_errors.inc()
            raise
        if is_changed:
            self._save()

    def release(self, pod_uids: Set[str]) -> None:
        """Makes the memory of these pods available to others."""
        if self.policy.release(pod_uids):
            self._save()

    def list_pods(self) -> set[str]:
        """Returns the UIDs of the pods with assigned memory."""
        return {uid for uid, _ in self.policy.blocks}

    def _save(self) -> None:
        self._file.write(encode_memory_state(self.policy.machine, self.policy.blocks))
