"""How full persistent volumes are: `kubelet_volume_stats_…` in /metrics, and the volumes in /stats/summary.

CSI drivers measure their volumes, `du` the shared ones, and the kernel all others. A task measures once per minute, so
that a request never waits for a driver.
"""

import asyncio
import logging
import os
from collections.abc import Iterator
from datetime import datetime
from functools import partial

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.times import format_time
from k8sfromscratch.api.volume_fields import is_shared
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.volumes.csi_volumes import Usage
from k8sfromscratch.components.kubelet.volumes.persistent_volumes import PersistentVolumes, ReadyVolume
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.detached import detach
from k8sfromscratch.node_interfaces.csi.driver import DriverError

log = logging.getLogger(__name__)

PERIOD_S = 60.0
"""Upstream's interval."""
LABELS = ("namespace", "persistentvolumeclaim")


@record
class Space:
    """Bytes or inodes of a volume. A block device has only a total."""

    total: int = 0
    available: int = 0
    used: int = 0


@record
class VolumeUsage:
    uid: str
    name: str
    """The name in the pod's spec."""
    claim: tuple[str, str]
    """Namespace and name."""
    size: Space
    inodes: Space
    moment: datetime


class VolumeStats(Collector):
    def __init__(self, volumes: PersistentVolumes, env: Env) -> None:
        self._volumes, self._env = volumes, env
        self._usages: dict[tuple[str, str], VolumeUsage] = {}
        self._measuring: dict[tuple[str, str], asyncio.Task[None]] = {}

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            while True:
                ready = {(uid, name): volume for uid, name, volume in self._volumes.list_ready()}
                self._usages = {key: usage for key, usage in self._usages.items() if key in ready}
                self._measuring = {key: task for key, task in self._measuring.items() if not task.done()}
                for key, volume in ready.items():
                    if key not in self._measuring:
                        self._measuring[key] = tasks.create_task(self._measure(*key, volume))
                await asyncio.sleep(PERIOD_S)

    async def _measure(self, uid: str, name: str, volume: ReadyVolume) -> None:
        reference = spec_of(volume.persistent or {}).get("claimRef")
        if reference is None:
            return
        try:
            if volume.csi is not None:
                spaces = await self._volumes.measure_csi(volume.csi, uid)
            elif volume.persistent and is_shared(volume.persistent):
                spaces = await self._volumes.measure_shared(volume.persistent)
            else:
                spaces = await asyncio.wrap_future(detach(partial(_measure_directory, volume)))
        except (ConfigError, DriverError, OSError, ApiError, TransportError) as error:
            log.info("cannot measure volume %s of pod %s: %s", name, uid, error)
            return
        if spaces is not None:
            size, inodes = (Space(*space) for space in spaces)
            claim = reference["namespace"], reference["name"]
            self._usages[uid, name] = VolumeUsage(uid, name, claim, size, inodes, self._env.clock.now())

    def describe_pod(self, uid: str) -> list[Object]:
        """Returns the volumes of a pod as /stats/summary contains them."""
        return [
            {
                "time": format_time(usage.moment),
                "name": usage.name,
                "availableBytes": usage.size.available,
                "capacityBytes": usage.size.total,
                "usedBytes": usage.size.used,
                "inodesFree": usage.inodes.available,
                "inodes": usage.inodes.total,
                "inodesUsed": usage.inodes.used,
                "pvcRef": {"namespace": usage.claim[0], "name": usage.claim[1]},
            }
            for usage in self._usages.values()
            if usage.uid == uid
        ]

    def collect(self) -> Iterator[Metric]:
        families = (
            GaugeMetricFamily("kubelet_volume_stats_capacity_bytes", "Capacity of the volume.", labels=LABELS),
            GaugeMetricFamily("kubelet_volume_stats_available_bytes", "Free space for users.", labels=LABELS),
            GaugeMetricFamily("kubelet_volume_stats_used_bytes", "Used space.", labels=LABELS),
            GaugeMetricFamily("kubelet_volume_stats_inodes", "Maximum number of inodes.", labels=LABELS),
            GaugeMetricFamily("kubelet_volume_stats_inodes_free", "Free inodes.", labels=LABELS),
            GaugeMetricFamily("kubelet_volume_stats_inodes_used", "Used inodes.", labels=LABELS),
        )
        for usage in {usage.claim: usage for usage in self._usages.values()}.values():
            size, inodes = usage.size, usage.inodes
            values = (size.total, size.available, size.used, inodes.total, inodes.available, inodes.used)
            for family, value in zip(families, values, strict=True):
                family.add_metric(usage.claim, value)
        yield from families


def _measure_directory(volume: ReadyVolume) -> Usage | None:
    host_path = volume.path
    if volume.is_block_device:
        return None
    with Directory.at(host_path) as directory:
        found = os.fstatvfs(directory.descriptor)
    used = (found.f_blocks - found.f_bfree) * found.f_frsize
    return (
        (found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize, used),
        (found.f_files, found.f_favail, found.f_files - found.f_ffree),
    )
