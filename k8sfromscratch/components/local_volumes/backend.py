"""Storage behind a provisioner: directories on this machine, or simulated ones.

`Backend` is the interface for other kinds of storage, for example a CSI driver's controller service. `provisioner`
handles the API objects and the retries.
"""

import asyncio
import errno
import os
from collections.abc import Collection
from pathlib import Path
from typing import Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.core.volumes.provisioning import SIMULATED_FOLDER
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.volume_store import deleted
from k8sfromscratch.volume_store.store import VolumeStore


class Backend(Protocol):
    """Creates and deletes the storage of volumes. All methods can be repeated, and raise OSError."""

    @property
    def nodes(self) -> Collection[str]:
        """The nodes whose storage this backend manages."""

    async def create(self, name: str) -> Object:
        """Creates storage, or finds that of an earlier attempt. Returns the volume source."""

    async def delete(self, name: str, volume: Object, now_s: float) -> None:
        """Takes the storage out of use. Its data may stay for a while, with the object `volume`."""

    async def discard(self, name: str) -> None:
        """Deletes the storage only if it contains no data."""

    def exists(self, name: str) -> bool: ...

    def names(self) -> Collection[str]:
        """Returns the names of all storage, also of volumes that no longer exist."""


class Directories:
    """Directories in one directory of this machine. Every user may write to them, as most containers expect."""

    def __init__(self, root: Path, node: str) -> None:
        self.nodes: Collection[str] = (node,)
        self._root = root

    def _open(self) -> Directory:
        return Directory.at(self._root, make_mode=0o700)

    async def create(self, name: str) -> Object:
        with self._open() as root:
            os.fchmod(root.descriptor, 0o700)  # users of the node must not reach the volumes
            if root.link_target(name) is None:  # otherwise the kubelet has given it an image
                root.make_directory(name, 0o777).close()
            os.fsync(root.descriptor)  # the volume object must not outlive the directory after a power loss
        return {"local": {"path": str(self._root / name)}}

    async def delete(self, name: str, volume: Object, now_s: float) -> None:
        await asyncio.to_thread(deleted.keep, VolumeStore(self._root), name, volume, now_s)

    async def discard(self, name: str) -> None:
        with self._open() as root:
            try:
                os.rmdir(name, dir_fd=root.descriptor)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENOTEMPTY, errno.ENOTDIR):
                    raise

    def exists(self, name: str) -> bool:
        with self._open() as root:
            return root.status(name) is not None

    def names(self) -> Collection[str]:
        with self._open() as root:
            return [name for name in root.entries() if not name.startswith(".")]


class SimulatedDirectories:
    """Storage of simulated nodes: only names."""

    def __init__(self, nodes: Collection[str]) -> None:
        self.nodes = nodes
        self._names: set[str] = set()

    async def create(self, name: str) -> Object:
        self._names.add(name)
        return {"local": {"path": f"{SIMULATED_FOLDER}{name}"}}

    async def delete(self, name: str, volume: Object, now_s: float) -> None:
        self._names.discard(name)

    async def discard(self, name: str) -> None:
        self._names.discard(name)

    def exists(self, name: str) -> bool:
        return name in self._names

    def names(self) -> Collection[str]:
        return frozenset(self._names)
