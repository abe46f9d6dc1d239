"""Provides the files of configMap, secret, downwardAPI and projected volumes, and limits their size.

The kubelet writes these files, so no cgroup of the pod applies to them. A small pod could name one large key thousands
of times.

    on the disk    configMap, downwardAPI    The pod's ephemeral storage. A large pod waits while the disk is too full.
    in memory      secret, projected         A pod waits while its namespace has NAMESPACE_MEMORY_BYTES_MAX. This
                                             applies only to growth, so that a running pod keeps getting its tokens.
"""

import asyncio
import math
import os
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field, replace
from typing import NamedTuple
from weakref import WeakValueDictionary

from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.long_work import Pace, run_sized
from k8sfromscratch.components.kubelet.decisions.volumes import (
    File,
    VolumeBuilder,
    VolumeSources,
    certificate_sources,
    list_sources,
    source_references,
    token_requests,
    trust_references,
    volume_type,
)
from k8sfromscratch.components.kubelet.sources.objects import BULK_OBJECTS, Sources, measure_object
from k8sfromscratch.core.containers.environment import ConfigError

ON_TMPFS = ("secret", "projected")
NAMESPACE_MEMORY_BYTES_MAX = 256 * 1024**2
"""For the volumes ON_TMPFS of all pods of one namespace on this node. Each pod of a full node can have two Secrets of
the largest size.
"""
LARGE_POD_BYTES = 64 * 1024**2
"""A pod with more on the disk must leave FREE_SHARE_MIN. The eviction manager is too slow for a volume of gigabytes."""
FREE_SHARE_MIN = 0.2
"""Of the bytes and the inodes. By default, the kubelet evicts pods below 15 %."""


class BuiltVolume(NamedTuple):
    """`is_large` is true for a volume on the disk whose pod has more than LARGE_POD_BYTES there."""

    files: dict[str, File]
    size_bytes: int
    inodes: int
    is_large: bool

    def check_room(self, descriptor: int) -> None:
        """Raises ConfigError if the file system of the descriptor is too full for the files."""
        if not self.is_large:
            return
        disk = os.fstatvfs(descriptor)
        has_bytes = disk.f_bavail - self.size_bytes / disk.f_frsize >= FREE_SHARE_MIN * disk.f_blocks
        has_inodes = not disk.f_files or disk.f_favail - self.inodes >= FREE_SHARE_MIN * disk.f_files
        if not has_bytes or not has_inodes:
            raise ConfigError(
                f"waiting for room: {self.size_bytes >> 20} MiB in {len(self.files)} files would leave less than"
                f" {FREE_SHARE_MIN:.0%} of the node's disk free"
            )


@dataclass(slots=True)
class _Usage:
    """The sizes of one pod's volumes by their names, their sum, and the sum of those ON_TMPFS."""

    namespace: str
    volumes: dict[str, int] = field(default_factory=dict)
    total_bytes: int = 0
    memory_bytes: int = 0


class VolumeFiles:
    def __init__(self, sources: Sources) -> None:
        self._sources = sources
        self._pods: dict[str, _Usage] = {}
        """By the pod's UID."""
        self._bulk: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        """A namespace holds the files of only one volume with many sources in memory at a time."""

    @asynccontextmanager
    async def build(
        self,
        pod: Object,
        volume: Object,
        node_allocatable: Mapping[str, str],
        host_ips: tuple[str, ...],
        age_max_s: float,
    ) -> AsyncIterator[BuiltVolume]:
        """Yields the files, which the caller writes. Their size counts for the limits until `forget_pod`.

        Raises ConfigError, ApiError or TransportError.
        """
        sources = self._sources
        tokens = {request: (await sources.token(pod, request)).value for request in token_requests(volume)}
        bundles = await sources.trust_bundles(trust_references(volume), age_max_s)
        credentials = {
            position: await sources.certificates.get(pod, volume["name"], position, source)
            for position, source in certificate_sources(volume)
        }
        found = VolumeSources({}, {}, tokens, bundles, credentials, (), host_ips, node_allocatable)
        parts, namespace = list(list_sources(volume)), pod["metadata"]["namespace"]
        # The objects can be large, so they are not held while a signer works.
        async with self._bulk.setdefault(namespace, asyncio.Lock()) if len(parts) > BULK_OBJECTS else nullcontext():
            own, is_in_memory, pace = self._find_usage(pod), volume_type(volume) in ON_TMPFS, Pace()
            bytes_max = max(NAMESPACE_MEMORY_BYTES_MAX, own.volumes.get(volume["name"], 0))
            builder = VolumeBuilder(pod, volume, bytes_max if is_in_memory else math.inf)
            for position, (kind, source) in enumerate(parts):
                config_maps, secrets = await sources.fetch(namespace, source_references(kind, source), age_max_s)
                input_bytes = len(str(source)) + sum(map(measure_object, (*config_maps.values(), *secrets.values())))
                objects = replace(found, config_maps=config_maps, secrets=secrets)
                await run_sized(input_bytes, builder.add, position, kind, source, objects)
                if pace.is_due():
                    await pace.pause()
            if is_in_memory:
                self._check_memory(pod, volume, builder.size_bytes)
            self.count(pod, volume, builder.size_bytes)
            is_large = not is_in_memory and own.total_bytes - own.memory_bytes > LARGE_POD_BYTES
            yield BuiltVolume(builder.files, builder.size_bytes, builder.inodes, is_large)

    def is_counted(self, pod: Object, volume: Object) -> bool:
        return volume["name"] in self._find_usage(pod).volumes

    def count(self, pod: Object, volume: Object, size_bytes: int) -> None:
        """Records the size of a volume, also if it exceeds a limit."""
        own = self._find_usage(pod)
        more_bytes = size_bytes - own.volumes.get(volume["name"], 0)
        own.memory_bytes += more_bytes if volume_type(volume) in ON_TMPFS else 0
        own.total_bytes += more_bytes
        own.volumes[volume["name"]] = size_bytes

    def _find_usage(self, pod: Object) -> _Usage:
        return self._pods.setdefault(pod["metadata"]["uid"], _Usage(pod["metadata"]["namespace"]))

    def _check_memory(self, pod: Object, volume: Object, size_bytes: int) -> None:
        namespace = pod["metadata"]["namespace"]
        more_bytes = size_bytes - self._find_usage(pod).volumes.get(volume["name"], 0)
        if more_bytes <= 0:
            return
        used_bytes = sum(usage.memory_bytes for usage in self._pods.values() if usage.namespace == namespace)
        if used_bytes + more_bytes > NAMESPACE_MEMORY_BYTES_MAX:
            raise ConfigError(
                f'the secret and projected volumes of the namespace "{namespace}" need more than'
                f" {NAMESPACE_MEMORY_BYTES_MAX >> 20} MiB of this node's memory"
            )

    def forget_pod(self, uid: str) -> None:
        self._pods.pop(uid, None)
