"""NFS volumes: mounts a directory of an NFS server for each pod, with the node's program `mount`.

    ROOT/pods/UID/volumes/kubernetes.io~nfs/NAME

`mount` and `mount.nfs` (Debian's package nfs-common) negotiate the version of the protocol, and load the kernel's module.
No function here opens a mounted directory, since that would block as long as the server does not respond.
"""

import asyncio
import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.command import CommandError, run_command

KIND = "nfs"
MOUNT_TIMEOUT_S = 150.0
"""mount.nfs tries for two minutes if the server does not respond, and then reports the reason."""

_VOLUMES = "volumes/kubernetes.io~nfs"
_PROGRAM_DIRECTORIES = "/usr/sbin:/sbin:/usr/bin:/bin"
_SERVER = re.compile(r"[\w:][\w.:%-]*", re.ASCII)
"""The API accepts any text, and `mount` would read one that begins with a dash as an option."""
_FILE_SYSTEMS = Path("/proc/filesystems")


class NfsVolumes:
    def __init__(self, root: Path) -> None:
        """`root` is the kubelet's directory."""
        self._pods = root / "pods"

    async def set_up(self, uid: str, name: str, source: Object, options: Sequence[str] = ()) -> Path:
        """Mounts a volume source of the kind `nfs`, and returns the path. Can be repeated. Raises ConfigError."""
        if not _SERVER.fullmatch(source["server"]):
            raise ConfigError(f"volume {name!r}: the server {source['server']!r} is not a host name or an IP address")
        parent = self._pods / uid / _VOLUMES
        path = parent / name
        if path in mounts.mount_points(parent):
            return path
        path.mkdir(parents=True, exist_ok=True, mode=0o750)
        server = f"[{source['server']}]" if ":" in source["server"] else source["server"]
        given = [*options, *(["ro"] if source.get("readOnly") else [])]
        words = ["-t", KIND, *(["-o", ",".join(given)] if given else []), f"{server}:{source['path']}", str(path)]
        try:
            await run_command("mount", *words, timeout_s=MOUNT_TIMEOUT_S)
        except CommandError as error:
            raise ConfigError(f"{explain_missing_client()}{error}") from error
        return path

    async def tear_down(self, uid: str) -> None:
        """Unmounts all NFS volumes of a pod. Raises OSError."""
        parent = self._pods / uid / _VOLUMES
        if parent.exists():
            await asyncio.to_thread(_unmount_entries, parent)


def _unmount_entries(parent: Path) -> None:
    with Directory.at(parent) as directory:
        for path in mounts.mount_points(parent):
            if path.parent == parent:
                mounts.unmount_entry(directory, path.name)


def explain_missing_client() -> str:
    """Returns why this node cannot mount NFS volumes, as the beginning of a message. Returns an empty string if it can."""
    if not {"nfs", "nfs4"} & set(_FILE_SYSTEMS.read_text().split()):
        return "the kernel of this node has no NFS client: "
    if shutil.which("mount.nfs", path=_PROGRAM_DIRECTORIES) is None:
        return "this node lacks the program mount.nfs (package nfs-common): "
    return ""
