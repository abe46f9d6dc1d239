"""Mounts the part of a volume that a container's `subPath` refers to.

The runtime mounts by path. A container could replace a part of this path by a link before the mount, and get any
directory of the node. So the kubelet opens the subPath, mounts the open file at a path that no container can change,
and sends this path to the runtime:

    ROOT/pods/UID/volumes/kubernetes.io~empty-dir/data/a/b      containers can replace `a` and `b`
    ROOT/pods/UID/volume-subpaths/CONTAINER/POSITION            the new mount; POSITION is the index of the volume mount

A subPath may contain links within the volume. For example, each key of a ConfigMap volume is such a link.
"""

import errno
import os
import stat

from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory

SUB_PATHS = "volume-subpaths"
_PROBLEMS = {
    errno.EXDEV: "leads out of the volume",
    errno.EROFS: "does not exist, and the volume is read-only",
}


@record
class SubPath:
    """The subPath of one volume mount. `position` is its index in the container's list."""

    volume: str
    path: str
    container: str
    position: int
    propagation: str = "None"


def mount_sub_path(pod: Directory, volume: Directory, sub_path: SubPath) -> str:
    """Mounts a subPath and returns its path relative to the pod's directory.

    Creates a directory if the subPath is missing.

    Raises ConfigError if the subPath is outside of the volume, and OSError if it cannot be opened or mounted.
    """
    mode = stat.S_IMODE(os.fstat(volume.descriptor).st_mode) & 0o3777
    try:
        with volume.resolve_or_make(sub_path.path, mode) as source:
            return _mount(pod, source, sub_path)
    except OSError as error:
        problem = _PROBLEMS.get(error.errno or 0)
        if problem is None:
            raise
        raise ConfigError(f"volume {sub_path.volume!r}: subPath {sub_path.path!r} {problem}") from error


def _mount(pod: Directory, source: int, sub_path: SubPath) -> str:
    name = str(sub_path.position)
    with pod.make_directory(f"{SUB_PATHS}/{sub_path.container}", 0o750) as parent:
        if stat.S_ISDIR(os.fstat(source).st_mode):
            parent.make_directory(name, 0o750).close()
        else:
            parent.create_file(name, 0o640).close()
        with parent.locate(name) as target:
            mounts.bind(source, target)
        with parent.locate(name) as mounted:
            mounts.set_propagation(mounted, sub_path.propagation)
    return f"{SUB_PATHS}/{sub_path.container}/{name}"


def clear_sub_paths(pod: Directory, container: str) -> None:
    """Unmounts the subPaths of the container's previous attempt. If that attempt still runs, it keeps its mounts."""
    path = f"{SUB_PATHS}/{container}"
    if pod.status(path) is not None:
        with pod.open_directory(path) as directory:
            mounts.unmount_below(directory)
        pod.delete(path)
