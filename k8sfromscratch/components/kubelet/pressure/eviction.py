"""Eviction manager: checks the node's resources every 10 s, and evicts pods if one is scarce.

    machine, disks ─► decisions.signals ─► conditions ─► NodeReporter (taints), Admission (new pods)
                                         ─► thresholds that are met
                                              │ disk: delete dead containers and unused images, then measure again
                                              ▼
    usage of pods ──► decisions.eviction ─► the one pod to evict, then wait until it has ended

Pods that exceed their own storage limits are evicted in any case (`decisions.storage_limits`).
"""

import asyncio
import logging
import os
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.client import EventRecorder
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.decisions.eviction import PodUsage, build_eviction, rank_pods
from k8sfromscratch.components.kubelet.decisions.signals import Observation, Pressure, list_unresolved
from k8sfromscratch.components.kubelet.decisions.thresholds import PODS_MEMORY, SIGNALS, Threshold
from k8sfromscratch.components.kubelet.decisions.volumes import PAGE_BYTES
from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.components.kubelet.node.registration import NodeReporter
from k8sfromscratch.components.kubelet.pods.node_workers import Pods
from k8sfromscratch.components.kubelet.pods.pod_usage import MeasuredPod, read_pods
from k8sfromscratch.components.kubelet.pressure.decisions.storage_limits import (
    STORAGE,
    PodStorage,
    find_excess,
    has_storage_limits,
)
from k8sfromscratch.components.kubelet.pressure.image_collector import ImageCollector
from k8sfromscratch.components.kubelet.pressure.pod_storage import measure_storage
from k8sfromscratch.components.kubelet.pressure.spare_space import adjust_spare_space
from k8sfromscratch.components.kubelet.volumes.volume_files import LARGE_POD_BYTES
from k8sfromscratch.core.containers.cgroup_tree import ROOT, locate_slice
from k8sfromscratch.core.containers.runtime_state import Ending
from k8sfromscratch.linux.cgroup_usage import GroupReader
from k8sfromscratch.linux.cgroups import read_memory_limit
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.node_interfaces.cri.interface import Runtime, RuntimeFailure

log = logging.getLogger(__name__)

CHECK_S = 10.0
"""Upstream's interval."""
LIMITS_CHECK_S = 60.0
"""How often the storage limits of pods are checked. Measuring many files takes long."""
END_TIMEOUT_S = 30.0
END_CHECK_S = 0.5


@record
class EvictionSettings:
    """`soft_grace_s` limits the grace period of pods after a soft threshold was met; 0 for no limit."""

    thresholds: tuple[Threshold, ...] = ()
    transition_s: float = 300.0
    soft_grace_s: float = 0.0
    check_s: float = CHECK_S
    limits_check_s: float = LIMITS_CHECK_S


class Evictions:
    """The eviction manager of one node. `node` is the object for events."""

    def __init__(
        self,
        settings: EvictionSettings,
        pods: Pods,
        images: ImageCollector | None,
        reporter: NodeReporter,
        runtime: Runtime,
        events: EventRecorder,
        env: Env,
        node: Object,
        root: Path,
        log_root: Path,
    ) -> None:
        self._settings, self._pods, self._images, self._reporter = settings, pods, images, reporter
        self._runtime, self._events, self._env, self._node = runtime, events, env, node
        self._root, self._log_root = root, log_root
        self._pressure = Pressure(settings.thresholds, settings.transition_s)
        self._limits_checked_s = env.clock.monotonic()
        self.counts: dict[str, int] = {}
        """Number of evicted pods by signal."""

    async def run(self) -> None:
        while True:
            evicted: list[str] = []
            try:
                evicted = await self._check()
            except (RuntimeFailure, CommandError, OSError) as error:
                log.warning("cannot check the node's resources: %s", error)
            if evicted:
                await self._wait_for_end(evicted)
            else:
                await asyncio.sleep(self._settings.check_s)

    def observe(self) -> list[Threshold]:
        """Updates the node's conditions. Returns the thresholds for which pods must be evicted."""
        due = self._pressure.observe(self._measure_node(), self._env.clock.now())
        self._reporter.set_pressure(self._pressure.conditions)
        return due

    async def _check(self) -> list[str]:
        """Returns the UIDs of the evicted pods."""
        adjust_spare_space(self._root, has_ending_pods=self._pods.has_ending_pods())
        due = self.observe()
        if evicted := await self._enforce_limits():
            return evicted
        if not due:
            return []
        resource = SIGNALS[due[0].signal].resource
        self._events.event(self._node, "Warning", "EvictionThresholdMet", f"Attempting to reclaim {resource}")
        if SIGNALS[due[0].signal].condition == "DiskPressure":
            await self._clean_disk()
            due = list_unresolved(due, self._measure_node())
            if not due:
                log.info("the node has enough %s again, without an eviction", resource)
                return []
        threshold, found = due[0], self._measure_node()
        resource = SIGNALS[threshold.signal].resource
        for usage in rank_pods(await self._measure_pods(resource), resource):
            ending = build_eviction(usage, threshold, found, self._settings.soft_grace_s)
            return [self._evict(usage.pod, ending, threshold.signal)]
        log.warning("the node is low on %s, but has no pod that can be evicted", resource)
        return []

    def _evict(self, pod: Object, ending: Ending, signal: str) -> str:
        log.info("pod %s is evicted: %s", key_of(pod), ending.message)
        uid = str(pod["metadata"]["uid"])
        self._events.event(pod, "Warning", ending.reason, ending.message)
        self.counts[signal] = self.counts.get(signal, 0) + 1
        self._pods.end(uid, ending)
        return uid

    async def _wait_for_end(self, uids: list[str]) -> None:
        """Waits until the pods have released their resources, so that the next check does not evict more."""
        try:
            async with asyncio.timeout(END_TIMEOUT_S):
                while any(self._pods.uses_resources(uid) for uid in uids):
                    await asyncio.sleep(END_CHECK_S)
        except TimeoutError:
            log.warning("evicted pods have not ended after %d s", END_TIMEOUT_S)

    # Storage

    async def _enforce_limits(self) -> list[str]:
        """Evicts all pods that exceed their limits of ephemeral storage."""
        if self._env.clock.monotonic() < self._limits_checked_s + self._settings.limits_check_s:
            return []
        self._limits_checked_s = self._env.clock.monotonic()
        limited = {uid: pod for uid, pod in self._pods.active().items() if has_storage_limits(pod)}
        storages = await self._measure_storage(limited, STORAGE) if limited else {}
        endings = {uid: find_excess(pod, storages[uid]) for uid, pod in limited.items()}
        return [
            self._evict(limited[uid], ending, "ephemeralpodfs.limit")
            for uid, ending in endings.items()
            if ending is not None
        ]

    async def _clean_disk(self) -> None:
        try:
            await self._pods.remove_dead_containers()
            if self._images is not None:
                await self._images.delete_unused()
        except RuntimeFailure as error:
            log.warning("the disk was not cleaned: %s", error)

    async def _measure_storage(self, pods: Mapping[str, Object], resource: str) -> dict[str, PodStorage]:
        in_inodes = resource != STORAGE
        return await measure_storage(pods.values(), self._runtime, self._root, self._log_root, in_inodes=in_inodes)

    # Usage

    def _measure_node(self) -> dict[str, Observation]:
        """Returns the available amount and the capacity by signal."""
        found = machine.read_capacity(self._root)
        images = os.statvfs((None if self._images is None else self._images.directory) or self._root)
        return {
            "memory.available": Observation(found.memory_available_bytes, found.memory_bytes),
            PODS_MEMORY: _measure_pods_memory(),
            "nodefs.available": Observation(found.filesystem_available_bytes, found.filesystem_bytes),
            "nodefs.inodesFree": Observation(found.filesystem_inodes_free, found.filesystem_inodes),
            "imagefs.available": Observation(images.f_bavail * images.f_frsize, images.f_blocks * images.f_frsize),
            "imagefs.inodesFree": Observation(images.f_ffree, images.f_files),
            "pid.available": Observation(found.pids_max - found.pids, found.pids_max),
        }

    async def _measure_pods(self, resource: str) -> list[PodUsage]:
        measured = await asyncio.to_thread(read_pods, self._pods.runtimes(), self._env.clock)
        active = self._pods.active()
        running = [each for each in measured if each.pod["metadata"]["uid"] in active]
        if resource == "memory":
            return [_memory_usage(each) for each in running]
        if resource == "pids":
            reader = GroupReader()
            counts = [reader.count_processes(each.group) for each in running]
            return [PodUsage(each.pod, {resource: count}) for each, count in zip(running, counts, strict=True)]
        storages = await self._measure_storage(active, resource)
        # The volumes of a pod can be large before its first container runs.
        uids = {each.pod["metadata"]["uid"] for each in running}
        uids |= {uid for uid, storage in storages.items() if _has_large_volumes(storage, resource)}
        return [_storage_usage(pod, storages[uid], resource) for uid, pod in active.items() if uid in uids]


def _measure_pods_memory() -> Observation:
    """Measures the group of all pods. After a change of the cgroup driver, two exist, and the fuller one counts."""
    found = [
        Observation(max(limit_bytes - usage.working_set_bytes, 0), limit_bytes)
        for group in (ROOT, locate_slice(ROOT))
        if (limit_bytes := read_memory_limit(group)) and (usage := GroupReader().read(group))
    ]
    return min(found, key=lambda each: each.available, default=Observation(0, 0))


def _has_large_volumes(storage: PodStorage, resource: str) -> bool:
    return sum(storage.volumes.values()) * (1 if resource == STORAGE else PAGE_BYTES) > LARGE_POD_BYTES


def _memory_usage(measured: MeasuredPod) -> PodUsage:
    containers = {each.container.name: {"memory": each.usage.working_set_bytes} for each in measured.containers}
    return PodUsage(measured.pod, {"memory": measured.usage.working_set_bytes}, containers)


def _storage_usage(pod: Object, storage: PodStorage, resource: str) -> PodUsage:
    return PodUsage(pod, {resource: storage.total}, {name: {resource: n} for name, n in storage.containers.items()})
