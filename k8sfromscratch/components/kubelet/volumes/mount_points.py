"""Prepares the mount points of `decisions.nested_mounts` for the start of a container.

`atomic_writer` has created them. Whether a subPath or a hostPath is a file or a directory is known only now.
"""

from collections.abc import Callable, Sequence
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.decisions.nested_mounts import NAMES_MAX, find_mount_points, group_mount_points
from k8sfromscratch.components.kubelet.decisions.volumes import volume_type
from k8sfromscratch.components.kubelet.volumes.atomic_writer import fit_mount_point
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.containers.runtime_config import Mount
from k8sfromscratch.linux.beneath import Directory


def fit_mount_points(
    pod: Object, container: Object, mounts: Sequence[Mount], open_volume: Callable[[Object], Directory]
) -> None:
    """Gives each mount point the type of its source. `mounts` follows `volumeMounts`. Raises ConfigError, OSError."""
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    own = list(find_mount_points({"spec": {"volumes": list(volumes.values()), "containers": [container]}}))
    created = group_mount_points(pod) if own else {}
    for point in own:
        if point.path not in created.get(point.volume, ()):
            raise ConfigError(
                f"volume {point.volume!r}: the mounts below the pod's read-only volumes need more than {NAMES_MAX}"
                " directories: mount them elsewhere"
            )
        inner = container["volumeMounts"][point.position]
        is_unknown = (
            inner.get("subPath") or inner.get("subPathExpr") or volume_type(volumes[inner["name"]]) == "hostPath"
        )
        is_file = is_unknown and _is_file(Path(mounts[point.position].host_path))
        with open_volume(volumes[point.volume]) as volume:
            fit_mount_point(volume, point.path, is_directory=not is_file)


def _is_file(host_path: Path) -> bool:
    """Returns true also for sockets and devices. The runtime creates a missing path as a directory."""
    try:
        Directory.at(host_path).close()
    except (FileNotFoundError, NotADirectoryError) as error:
        return isinstance(error, NotADirectoryError)
    return False
