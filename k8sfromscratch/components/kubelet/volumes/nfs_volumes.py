"""NFS volumes: mounts a directory of an NFS server for each pod, with the node's program `mount`.

    ROOT/pods/UID/volumes/kubernetes.io~nfs/NAME

No function here opens a mounted directory, since that would block as long as the server does not respond.
"""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux import mounts
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.command import CommandError, run_command
from k8sfromscratch.volume_store import nfs

KIND = "nfs"
MOUNT_TIMEOUT_S = 150.0
"""mount.nfs tries for two minutes if the server does not respond, and then reports the reason."""

_VOLUMES = "volumes/kubernetes.io~nfs"


class NfsVolumes:
    def __init__(self, root: Path) -> None:
        """`root` is the kubelet's directory."""
        self._pods = root / "pods"

    async def set_up(self, uid: str, name: str, source: Object, options: Sequence[str] = ()) -> Path:
        """Mounts a volume source of the kind `nfs`, and returns the path. Can be repeated. Raises ConfigError or OSError."""
        if not nfs.SERVER.fullmatch(source["server"]):
            raise ConfigError(f"volume {name!r}: the server {source['server']!r} is not a host name or an IP address")
        parent = self._pods / uid / _VOLUMES
        path = parent / name
        if path in mounts.mount_points(parent):
            return path
        path.mkdir(parents=True, exist_ok=True, mode=0o750)
        given = [*options, *(["ro"] if source.get("readOnly") else [])]
        errors = []
        commands = await asyncio.to_thread(nfs.build_mount_commands, source["server"], source["path"], path, given)
        for command in commands:
            try:
                done = await run_command(*command, timeout_s=MOUNT_TIMEOUT_S, check=False)
            except CommandError as error:
                raise ConfigError(str(error)) from error
            if not done.code:
                return path
            errors.append(done.stderr.decode(errors="replace"))
        raise ConfigError(nfs.explain_failure(commands[0], errors))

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
