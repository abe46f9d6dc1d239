"""Measures what pods store on the node's disk: writable layers and logs of containers, and their own volumes.

The result is in bytes or in inodes. The runtime knows the size of the layers. `du` measures the other directories, with
one call for all pods. It follows no links, and skips the mount points in them. Its option `-x` cannot do this: on an
overlay, files can have another device number than their directory, and `-x` then skips all files.
"""

import asyncio
import os
import re
from collections.abc import Iterable
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.components.kubelet.decisions.volume_plugins import find_plugin
from k8sfromscratch.components.kubelet.pressure.decisions.storage_limits import PodStorage
from k8sfromscratch.core import objects
from k8sfromscratch.core.containers.container_config import log_directory
from k8sfromscratch.linux.command import LOW_PRIORITY, run_command
from k8sfromscratch.linux.kernel_tables import read_mounts
from k8sfromscratch.node_interfaces.cri.interface import Runtime

_DISK_USAGE = (*LOW_PRIORITY, "du", "-s0")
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
        objects.uid(pod): {c["name"]: _log_path(pod, c, log_root) for c in spec.all_containers(pod)} for pod in pods
    }
    volumes = {objects.uid(pod): _find_disk_volumes(pod, root) for pod in pods}
    unit = "--inodes" if in_inodes else "--block-size=1"
    sizes = await _measure([path for paths in (*logs.values(), *volumes.values()) for path in paths.values()], unit)
    return {
        uid: PodStorage(
            {name: layers.get((uid, name), 0) + sizes.get(path, 0) for name, path in logs[uid].items()},
            {name: sizes.get(path, 0) for name, path in volumes[uid].items()},
            {name: sizes.get(path, 0) for name, path in logs[uid].items()},
        )
        for uid in logs
    }


def _find_disk_volumes(pod: Object, root: Path) -> dict[str, Path]:
    """Returns the directories of the emptyDir, configMap and downwardAPI volumes that are not in memory."""
    directory = root / "pods" / objects.uid(pod) / "volumes"
    return {
        volume["name"]: directory / find_plugin(volume).replace("/", "~") / volume["name"]
        for volume in pod["spec"].get("volumes") or ()
        for kind in ("emptyDir", "configMap", "downwardAPI")
        if volume.get(kind) is not None and not volume[kind].get("medium")
    }


async def _measure(directories: list[Path], unit: str) -> dict[Path, int]:
    """Returns the size of each directory on the disk. Directories that do not exist are missing."""
    present = [str(directory) for directory in directories if os.path.isdir(directory)]  # accepts too long names
    if not present:
        return {}
    # A file that disappears meanwhile makes the exit code 1.
    names = os.fsencode("\0".join(present))  # one pod can have more volumes than fit into the arguments
    options = [unit, "--files0-from=-", *await asyncio.to_thread(_exclude_mounts, present)]
    done = await run_command(*_DISK_USAGE, *options, stdin=names, timeout_s=TIMEOUT_S, check=False)
    lines = done.stdout.decode(errors="surrogateescape").split("\0")
    pairs: list[tuple[str, str, str]] = [line.partition("\t") for line in lines if line]
    return {Path(path): int(size) for size, _, path in pairs}


def _exclude_mounts(directories: list[str]) -> list[str]:
    """Returns the options with which `du` skips what privileged containers have mounted below the directories."""
    by_real_path = {Path(os.path.realpath(directory)): directory for directory in directories}
    return [
        "--exclude=" + re.sub(r"[\\*?\[]", r"\\\g<0>", f"{by_real_path[parent]}/{point.relative_to(parent)}")
        for point in {Path(mount.point) for mount in read_mounts()}
        for parent in point.parents
        if parent in by_real_path
    ]


def _log_path(pod: Object, container: Object, log_root: Path) -> Path:
    return Path(log_directory(pod, str(log_root))) / str(container["name"])
