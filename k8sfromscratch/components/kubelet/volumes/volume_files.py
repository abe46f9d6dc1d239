"""Provides the files of configMap, secret, downwardAPI and projected volumes, and limits their size.

The kubelet writes these files, so no limit of the pod applies to them. A small pod could name one large key thousands
of times, and fill the node's memory. The limits apply only to growth, so that a running pod keeps getting its tokens.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from k8sfromscratch.api.objects import Object
from k8sfromscratch.component_base.long_work import run_sized
from k8sfromscratch.components.kubelet.sources.objects import Sources, measure_object
from k8sfromscratch.core.kubelet.containers.environment import ConfigError
from k8sfromscratch.core.kubelet.volumes import (
    POD_BYTES_MAX,
    File,
    VolumeSources,
    build_volume_files,
    certificate_sources,
    measure_file,
    token_requests,
    trust_references,
    volume_references,
    volume_type,
)

ON_TMPFS = ("secret", "projected")
NAMESPACE_MEMORY_BYTES_MAX = 256 * 1024**2
"""For the volumes ON_TMPFS of all pods of one namespace on this node. Each pod of a full node can have two Secrets of
the largest size.
"""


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

    async def build(
        self,
        pod: Object,
        volume: Object,
        node_allocatable: Mapping[str, str],
        host_ips: tuple[str, ...],
        age_max_s: float,
    ) -> tuple[dict[str, File], int]:
        """Returns the files and their size in bytes, which counts for the limits until `forget_pod`.

        Raises ConfigError, ApiError or TransportError.
        """
        sources = self._sources
        tokens = {request: (await sources.token(pod, request)).value for request in token_requests(volume)}
        bundles = await sources.trust_bundles(trust_references(volume), age_max_s)
        credentials = {
            position: await sources.certificates.get(pod, volume["name"], position, source)
            for position, source in certificate_sources(volume)
        }
        # The objects can be large, so they are not held while a signer works.
        config_maps, secrets = await sources.fetch(pod["metadata"]["namespace"], volume_references(volume), age_max_s)
        found = VolumeSources(
            config_maps, secrets, tokens, bundles, credentials, host_ips=host_ips, node_allocatable=node_allocatable
        )
        input_bytes = len(str(volume)) + sum(map(measure_object, (*config_maps.values(), *secrets.values())))
        files = await run_sized(input_bytes, build_volume_files, pod, volume, found)
        size_bytes = sum(measure_file(path, len(file.content)) for path, file in files.items())
        self._check(pod, volume, size_bytes)
        self.count(pod, volume, size_bytes)
        return files, size_bytes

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

    def _check(self, pod: Object, volume: Object, size_bytes: int) -> None:
        namespace, own = pod["metadata"]["namespace"], self._find_usage(pod)
        more_bytes = size_bytes - own.volumes.get(volume["name"], 0)
        if more_bytes <= 0:
            return
        if own.total_bytes + more_bytes > POD_BYTES_MAX:
            raise ConfigError(
                f"the pod's volumes from ConfigMaps, Secrets and fields need more than {POD_BYTES_MAX >> 20} MiB"
            )
        if volume_type(volume) in ON_TMPFS:
            used_bytes = sum(usage.memory_bytes for usage in self._pods.values() if usage.namespace == namespace)
            if used_bytes + more_bytes > NAMESPACE_MEMORY_BYTES_MAX:
                raise ConfigError(
                    f'the secret and projected volumes of the namespace "{namespace}" need more than'
                    f" {NAMESPACE_MEMORY_BYTES_MAX >> 20} MiB of this node's memory"
                )

    def forget_pod(self, uid: str) -> None:
        self._pods.pop(uid, None)
