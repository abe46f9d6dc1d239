"""Finds the mount points that the kubelet must create in configMap, secret, projected and downwardAPI volumes.

Containers mount these volumes read-only, so the runtime cannot create a mount point in them:

    /etc/app              a ConfigMap, which needs the mount point `conf.d`
    /etc/app/conf.d       an emptyDir
    /etc/app/conf.d/tls   a Secret; the runtime creates `tls` in the emptyDir
"""

import posixpath
from collections.abc import Iterator
from typing import NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.spec import all_containers
from k8sfromscratch.components.kubelet.decisions.volumes import FROM_OBJECTS

NAMES_MAX = 1000
"""The most names in all mount points of a pod. Each is a directory, which the kubelet checks at each refresh."""


class MountPoint(NamedTuple):
    """`path` is relative to the outer `volume`. `position` is the index of the inner mount in its container."""

    volume: str
    path: str
    position: int


def find_mount_points(pod: Object) -> Iterator[MountPoint]:
    """Yields the mount points of all containers. It omits those below a subPath, whose directory an update replaces,
    and those that begin with `..`, like the kubelet's own files. Upstream's kubelet creates no mount point in a subPath
    either, so such a container starts only if the volume's own paths contain the mount point.
    """
    volumes = pod["spec"].get("volumes") or ()
    written = {volume["name"] for volume in volumes if any(volume.get(kind) is not None for kind in FROM_OBJECTS)}
    for container in all_containers(pod):
        mounts = container.get("volumeMounts") or ()
        paths = (posixpath.normpath("/" + mount["mountPath"].lstrip("/")).rstrip("/") + "/" for mount in mounts)
        above: list[tuple[str, Object]] = []
        for position, path in sorted(enumerate(paths), key=lambda pair: pair[1]):
            while above and not path.startswith(above[-1][0]):
                above.pop()
            if above:
                outer_path, outer = above[-1]
                relative = path[len(outer_path) : -1]
                is_whole = posixpath.normpath(outer.get("subPath") or outer.get("subPathExpr") or ".") == "."
                if outer["name"] in written and is_whole and relative and not relative.startswith(".."):
                    yield MountPoint(outer["name"], relative, position)
            above.append((path, mounts[position]))


def group_mount_points(pod: Object) -> dict[str, set[str]]:
    """Returns the paths of the mount points by the name of their volume, up to NAMES_MAX."""
    found: dict[str, set[str]] = {}
    names = 0
    for point in find_mount_points(pod):
        if point.path not in (paths := found.setdefault(point.volume, set())):
            names += point.path.count("/") + 1
            if names > NAMES_MAX:
                break
            paths.add(point.path)
    return found
