"""Moves running containers to other processors when the shared ones change.

A new container gets its processors when the runtime creates it. If a pod then gets exclusive processors, all containers
that use the shared ones must leave them.
"""

import asyncio
import logging

from k8sfromscratch.components.kubelet.node_resources.cpu_manager import CpuManager
from k8sfromscratch.core.containers.runtime_config import Resources
from k8sfromscratch.core.containers.runtime_state import ContainerState
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list
from k8sfromscratch.node_interfaces.cri.interface import Runtime, RuntimeFailure

log = logging.getLogger(__name__)


class CpusetUpdates:
    """Compares the processors of all running containers after each change, and at least every `period_s`."""

    def __init__(self, cpus: CpuManager, runtime: Runtime, period_s: float) -> None:
        self._cpus, self._runtime, self._period_s = cpus, runtime, period_s
        self._applied: dict[str, str] = {}
        """The processors of each running container, as far as this kubelet has set them."""

    async def run(self) -> None:
        while True:
            self._cpus.changed.clear()
            try:
                await self._update()
            except RuntimeFailure as error:
                log.warning("cannot list the containers to update their processors: %s", error)
            try:
                async with asyncio.timeout(self._period_s):
                    await self._cpus.changed.wait()
            except TimeoutError:
                continue

    async def _update(self) -> None:
        listed = await self._runtime.list_containers()
        running = [(pod, container) for pod, container in listed if container.state is ContainerState.RUNNING]
        self._applied = {c.id: self._applied[c.id] for _, c in running if c.id in self._applied}
        for pod, container in running:
            wanted = format_cpu_list(self._cpus.policy.find_cpus((pod.uid, container.name)))
            if not wanted or self._applied.get(container.id) == wanted:
                continue
            try:
                await self._runtime.update_resources(container.id, Resources(cpu_period_us=0, cpuset_cpus=wanted))
                self._applied[container.id] = wanted
            except RuntimeFailure as error:  # the container may have ended; otherwise the next pass tries again
                log.warning("container %s of pod %s/%s: %s", container.name, pod.namespace, pod.name, error)
