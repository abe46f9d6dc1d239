"""Measures what pods store on the node's disk: writable layers and logs of containers, and emptyDir volumes.

The result is in bytes or in inodes. The runtime knows the size of the layers. `du` measures the other directories, with one call for all pods. It follows no
links, and stays on the file system.
"""

import os
from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.core import objects
from k8sfromscratch.core.kubelet.containers.container_config import log_directory
from k8sfromscratch.core.kubelet.pressure.storage_limits import PodStorage
from k8sfromscratch.linux.command import LOW_PRIORITY, run_command
from k8sfromscratch.node_interfaces.cri.interface import Runtime

_DISK_USAGE = (*LOW_PRIORITY, "du", "-sx0")
TIMEOUT_S = 60.0


async def measure_storage(
    pods: Iterable[Object], runtime: Runtime, root: Path, log_root: Path, *, in_inodes: bool = False
) -> dict[str, PodStorage]:
    """Returns the usage of each pod by its UID. Raises RuntimeFailure or CommandError."""
    pods = list(pods)
    layers: dict[tuple[str, str], int] = {}
    for usage in await runtime.usage():
        key = usage.pod.uid, usage.name
        size = usage.filesystem_inodes_used if in_inodes else usage.filesystem_used_bytes
        layers[key] = layers.get(key, 0) + size
    logs = {
        (objects.uid(pod), c["name"]): _log_path(pod, c, log_root) for pod in pods for c in spec.all_containers(pod)
    }
    volumes = {
        (objects.uid(pod), volume["name"]): root
        / "pods"
        / objects.uid(pod)
        / "volumes/kubernetes.io~empty-dir"
        / volume["name"]
        for pod in pods
        for volume in pod["spec"].get("volumes") or ()
        if volume.get("emptyDir") is not None and not volume["emptyDir"].get("medium")
    }
    unit = "--inodes" if in_inodes else "--block-size=1"
    sizes = await _measure([*logs.values(), *volumes.values()], unit)
    return {
        objects.uid(pod): PodStorage(
            {
                name: layers.get((uid, name), 0) + sizes.get(path, 0)
                for (uid, name), path in logs.items()
                if uid == objects.uid(pod)
            },
            {name: sizes.get(path, 0) for (uid, name), path in volumes.items() if uid == objects.uid(pod)},
            {name: sizes.get(path, 0) for (uid, name), path in logs.items() if uid == objects.uid(pod)},
        )
        for pod in pods
    }


async def _measure(directories: list[Path], unit: str) -> dict[Path, int]:
    """Returns the size of each directory on the disk. Directories that do not exist are missing."""
    present = [str(directory) for directory in directories if os.path.isdir(directory)]  # accepts too long names
    if not present:
        return {}
    # A file that disappears meanwhile makes the exit code 1.
    done = await run_command(*_DISK_USAGE, unit, "--", *present, timeout_s=TIMEOUT_S, check=False)
    lines = done.stdout.decode(errors="surrogateescape").split("\0")
    pairs: list[tuple[str, str, str]] = [line.partition("\t") for line in lines if line]
    return {Path(path): int(size) for size, _, path in pairs}


def _log_path(pod: Object, container: Object, log_root: Path) -> Path:
    return Path(log_directory(pod, str(log_root))) / str(container["name"])
