"""Storage pools of libvirt. Volumes are read and written through its streams, which also work with a remote host."""

import logging
import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from os.path import exists, normpath
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from uuid import NAMESPACE_URL, UUID, uuid5
from xml.etree import ElementTree

from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.libvirt.host import NAMESPACE, Handle, Host, describe_foreign, render

log = logging.getLogger(__name__)

SENT_AT_ONCE_BYTES = 1 << 18
DERIVED_VERSION = 5
"""The version of the UUIDs of `derive_uuid`. libvirt generates random ones, with the version 4."""


def derive_uuid(owner: str) -> UUID:
    """Returns the UUID of the pool of the lab with this identifier."""
    return uuid5(NAMESPACE_URL, f"{NAMESPACE}/{owner}")


@dataclass(frozen=True)
class Pool:
    """A storage pool, which need not exist. Methods raise CommandFailed with libvirt's error message."""

    host: Host
    name: str
    uuid: UUID | None = None
    """A pool of this name with another UUID counts as absent. With None, only one of `derive_uuid` does."""

    def check(self, path: str) -> None:
        """Raises ProvisioningError if the pool has another owner, or exists in another directory."""
        pool = self._find()
        if pool is None and self._find_by_name():
            raise ProvisioningError(describe_foreign(self.host.uri, "storage pool", self.name))
        existing = ElementTree.fromstring(pool.XMLDesc(0)).findtext("target/path", "") if pool else path
        if normpath(existing) != normpath(path):
            raise ProvisioningError(
                f"libvirt has a storage pool {self.name!r} in {existing}, not in {path}: destroy the lab if it is ours,"
                " otherwise remove it or set another `name`"
            )

    def ensure(self, path: str) -> Handle:
        if self._find() is None:
            self.check(path)
            self.host.connection.storagePoolDefineXML(render("pool", pool=self.name, uuid=self.uuid, path=path), 0)
        self.start()
        return self._get()

    def start(self) -> None:
        """Starts the pool if it exists. Stopped pools cannot be read or changed, and all are stopped after a restart of
        the host.
        """
        if (pool := self._find()) and not pool.isActive():
            pool.build(0)
            pool.create(0)

    def remove_if_empty(self) -> None:
        """Removes the pool with its directory."""
        if volumes := self.list_volumes():
            log.warning("The storage pool %s remains, because it has other volumes: %s", self.name, ", ".join(volumes))
        elif pool := self._find():
            if pool.isActive():
                pool.destroy()
                pool.delete(0)
            pool.undefine()

    def read_free_bytes(self) -> int:
        """Returns the current free space. Other programs write to the same file system."""
        pool = self._get()
        pool.refresh(0)
        return int(pool.info()[3])

    def read_room_bytes(self, path: str) -> int | None:
        """Returns the space that the pool's volumes have and can still get. Only pools show that of a remote host."""
        if (own := self._find()) and own.isActive():
            return self.read_free_bytes() + sum(int(self._get_volume(name).info()[2]) for name in own.listVolumes())
        if urlsplit(self.host.uri).hostname is None:
            return read_local_free_bytes(Path(path))
        for pool in filter(None, (Pool(self.host, name)._find() for name in self.host.connection.listStoragePools())):
            if ElementTree.fromstring(pool.XMLDesc(0)).findtext("target/path") == str(Path(path).parent):
                return int(pool.info()[3])
        return None

    def refresh(self) -> None:
        """Lets libvirt find new files, and detect their formats."""
        self._get().refresh(0)

    def list_volumes(self) -> list[str]:
        pool = self._find()
        if pool is None or not pool.isActive():
            return []
        pool.refresh(0)
        return list(pool.listVolumes())

    def find_path(self, name: str) -> str | None:
        """Returns the path of a volume on the host, if it exists."""
        volume = self._find_volume(name)
        return None if volume is None else str(volume.path())

    def get_path(self, name: str) -> str:
        return str(self._get_volume(name).path())

    def read_backing(self, name: str) -> str:
        """Returns the path of the file over which a volume is a layer."""
        return ElementTree.fromstring(self._get_volume(name).XMLDesc(0)).findtext("backingStore/path", "")

    def grow_volume(self, name: str, capacity_bytes: int) -> None:
        """Does nothing if the volume is already as large. Its domain must be off."""
        if (volume := self._get_volume(name)).info()[1] < capacity_bytes:
            volume.resize(capacity_bytes, 0)

    def upload(self, name: str, file: Path) -> None:
        """Uploads a file, unless its volume is complete. A second, empty volume marks an unfinished upload.

        libvirt cannot rename volumes, and a copy is not safe: libvirt detects the format some time after an upload, and
        converts the content if this happens just before the copy.
        """
        mark = f"{name}.incomplete"
        if self.find_path(mark) is None:
            if self.find_path(name) is not None:
                return
            self.create_volume(mark, 1)
        self.write_volume(name, file.stat().st_size, read_in_chunks(file))
        self.refresh()
        self.remove_volume(mark)

    def download(self, name: str, file: Path) -> None:
        volume = self._get_volume(name)
        volume.call(_download, self.host.connection.native, volume.native, file)

    def create_volume(self, name: str, capacity_bytes: int, disk_format: str = "raw", backing: str = "") -> Handle:
        """Creates a volume, which must not exist. With `backing`, it is a layer over this file."""
        xml = render("volume", volume=name, format=disk_format, capacity_bytes=capacity_bytes, backing=backing)
        return self._get().get(f"volume {name}", "createXML", xml, 0)

    def write_volume(self, name: str, size_bytes: int, content: Iterable[bytes]) -> None:
        """Creates or replaces a raw volume."""
        self.remove_volume(name)
        volume = self.create_volume(name, size_bytes)
        volume.call(_upload, self.host.connection.native, volume.native, content)

    def remove_volume(self, name: str) -> None:
        if volume := self._find_volume(name):
            volume.delete(0)

    def _get(self) -> Handle:
        pool = self.host.connection.get(f"storage pool {self.name}", "storagePoolLookupByName", self.name)
        if not self._is_own(pool):
            raise ProvisioningError(describe_foreign(self.host.uri, "storage pool", self.name))
        return pool

    def _get_volume(self, name: str) -> Handle:
        return self._get().get(f"volume {name}", "storageVolLookupByName", name)

    def _find(self) -> Handle | None:
        pool = self._find_by_name()
        return pool if pool and self._is_own(pool) else None

    def _is_own(self, pool: Handle) -> bool:
        found = UUID(pool.UUIDString())
        return found == self.uuid if self.uuid else found.version != DERIVED_VERSION

    def _find_by_name(self) -> Handle | None:
        return self.host.connection.find("storage pool", "storagePoolLookupByName", self.name)

    def _find_volume(self, name: str) -> Handle | None:
        pool = self._find()
        return pool and pool.find("volume", "storageVolLookupByName", name)


def _upload(connection: Any, volume: Any, content: Iterable[bytes]) -> None:
    stream = connection.newStream(0)
    volume.upload(stream, 0, 0, 0)
    try:
        for chunk in content:
            rest = memoryview(chunk)
            while rest:
                rest = rest[stream.send(bytes(rest)) :]
        stream.finish()
    except BaseException:
        stream.abort()
        raise


def _download(connection: Any, volume: Any, file: Path) -> None:
    with file.open("wb") as output:
        stream = connection.newStream(0)
        volume.download(stream, 0, 0, 0)
        stream.recvAll(lambda _stream, chunk, _context: output.write(chunk), None)
        stream.finish()


def read_local_free_bytes(directory: Path) -> int:
    """Returns the free space for a directory of this host, which need not exist."""
    return shutil.disk_usage(next(filter(exists, (directory, *directory.parents)))).free


def read_in_chunks(file: Path) -> Iterable[bytes]:
    with file.open("rb") as stream:
        while chunk := stream.read(SENT_AT_ONCE_BYTES):
            yield chunk
