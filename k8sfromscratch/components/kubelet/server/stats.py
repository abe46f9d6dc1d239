"""Resource usage of the node, its pods and containers at /stats/summary, for monitoring agents.

Cgroups provide processor time and memory, the runtime the size of the containers' file systems, and /proc the values of
the node. Rates (nano cores) are computed from two measurements, so the previous one is stored. Measuring the directories of
pods takes long, so the result is used for a minute. `summary` builds the objects.
"""

import asyncio
import logging
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.images.image_service import ImageService
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.machine import Capacity
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pods.pod_usage import MeasuredPod, read_pods
from k8sfromscratch.components.kubelet.pressure.decisions.storage_limits import PodStorage
from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from k8sfromscratch.components.kubelet.server.cadvisor_metrics import read_rows, render_cadvisor_metrics
from k8sfromscratch.components.kubelet.server.resource_metrics import render_resource_metrics
from k8sfromscratch.components.kubelet.server.summary import Measurement, SummaryBuilder, build_file_system
from k8sfromscratch.components.kubelet.volumes.volume_stats import VolumeStats
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.node_interfaces.cri.interface import Runtime

log = logging.getLogger(__name__)

STORAGE_AGE_S = 60.0
"""Upstream measures the directories of pods in the same interval."""


@record
class _Storage:
    """What each pod has on the disk, by its UID."""

    measured_s: float
    sizes: Mapping[str, PodStorage]
    inodes: Mapping[str, PodStorage]


class Stats:
    """Builds the responses and stores the previous measurements."""

    def __init__(
        self,
        pods: Pods,
        runtime: Runtime,
        env: Env,
        node_name: str,
        root: Path,
        log_root: Path,
        volumes: VolumeStats,
        image_service: ImageService | None,
    ) -> None:
        self._pods, self._runtime, self._env, self._node_name, self._root = pods, runtime, env, node_name, root
        self._log_root, self._volumes, self._image_service = log_root, volumes, image_service
        self._identity = machine.read_identity()
        self._measurements: dict[str, Measurement] = {}
        self._storage: _Storage | None = None

    async def resource_metrics(self) -> str:
        """Returns the text of `/metrics/resource`."""
        pods, capacity = await self._read_pods(), machine.read_capacity(self._root)
        used_bytes = capacity.memory_bytes - capacity.memory_available_bytes
        swap_bytes = capacity.swap_bytes - capacity.swap_free_bytes
        now = self._env.clock.now()
        return render_resource_metrics(pods, machine.read_cpu_total_ns(), used_bytes, swap_bytes, now)

    async def cadvisor_metrics(self) -> str:
        """Returns the text of `/metrics/cadvisor`."""
        pods, now = await self._read_pods(with_disks=True), self._env.clock.now()
        rows = await asyncio.to_thread(read_rows, pods, now)
        return render_cadvisor_metrics(pods, rows, machine.read_capacity(self._root), self._identity, self._root)

    async def summary(self, *, only_cpu_and_memory: bool = False) -> Object:
        """Returns the summary. Raises RuntimeFailure.

        With `only_cpu_and_memory`, it contains only these values. Clients that ask often use this.
        """
        now, capacity = self._env.clock.now(), machine.read_capacity(self._root)
        pods = await self._read_pods()
        before, self._measurements = self._measurements, {}
        builder = SummaryBuilder(before, self._measurements, capacity)
        node = {"nodeName": self._node_name, **builder.build_node(now)}
        described = [builder.build_pod(pod) for pod in pods]
        if only_cpu_and_memory:
            return {"node": node, "pods": described}
        layers = {usage.container_id: usage for usage in await self._runtime.usage()}
        storage = await self._measure_storage([pod.pod for pod in pods])
        node |= builder.build_node_details(now) | {"runtime": await self._describe_runtime(capacity, format_time(now))}
        for pod, of_pod in zip(pods, described, strict=True):
            uid, nothing = pod.pod["metadata"]["uid"], PodStorage()
            sizes, inodes = storage.sizes.get(uid, nothing), storage.inodes.get(uid, nothing)
            builder.add_pod_details(of_pod, pod, layers, sizes, inodes)
            of_pod["volume"] += self._volumes.describe_pod(uid)
        return {"node": node, "pods": described}

    async def _read_pods(self, *, with_disks: bool = False) -> list[MeasuredPod]:
        # The kernel may update its counters when they are read, which takes long for many groups.
        return await asyncio.to_thread(read_pods, self._pods.runtimes(), self._env.clock, with_disks=with_disks)

    async def _measure_storage(self, pods: list[Object]) -> _Storage:
        now_s = self._env.clock.monotonic()
        known = self._storage
        is_new = known is None or any(pod["metadata"]["uid"] not in known.sizes for pod in pods)
        if known is None or is_new or now_s > known.measured_s + STORAGE_AGE_S:
            try:
                sizes = await measure_storage(pods, self._runtime, self._root, self._log_root)
                inodes = await measure_storage(pods, self._runtime, self._root, self._log_root, in_inodes=True)
            except CommandError as error:
                log.warning("cannot measure the directories of pods: %s", error)
                return known or _Storage(now_s, {}, {})
            known = self._storage = _Storage(now_s, sizes, inodes)
        return known

    async def _describe_runtime(self, capacity: Capacity, moment: str) -> Object:
        """Returns the usage of images and containers, or nothing if the runtime does not return it."""
        disk = None if self._image_service is None else await self._image_service.image_disk()
        if disk is None:
            return {}
        used = build_file_system(capacity, moment, disk.used_bytes, disk.inodes_used)
        return {"imageFs": used, "containerFs": used}
