"""The paths of CSI volumes on the node, and the files that record them. Both are upstream's.

    ROOT/pods/UID/volumes/kubernetes.io~csi/NAME/mount         the volume of one pod
    ROOT/pods/UID/volumes/kubernetes.io~csi/NAME/vol_data.json
    ROOT/plugins/kubernetes.io/csi/DRIVER/HASH/globalmount     staged once for all pods
    ROOT/plugins/kubernetes.io/csi/DRIVER/HASH/vol_data.json

and for block devices

    ROOT/pods/UID/volumeDevices/kubernetes.io~csi/NAME         link to the device of one pod
    ROOT/plugins/kubernetes.io/csi/volumeDevices/publish/NAME/UID
    ROOT/plugins/kubernetes.io/csi/volumeDevices/staging/NAME
    ROOT/plugins/kubernetes.io/csi/volumeDevices/NAME/data/vol_data.json

A record is written before the driver is called, and deleted after the driver has released the volume. A restarted
kubelet therefore knows all volumes that it must release. Containers can write only below `mount`.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from k8sfromscratch.core.volumes import csi
from k8sfromscratch.linux.durable_files import replace_file

_RECORD = "vol_data.json"
_PLUGIN = csi.PLUGIN.replace("/", "~")
_DEVICES = "volumeDevices"


@dataclass(frozen=True, slots=True)
class CsiVolume:
    """A volume that is on this node. `name` is that of the persistent volume, or of the volume in the pod's spec."""

    driver: str
    handle: str
    name: str
    is_block: bool = False
    is_ephemeral: bool = False
    is_attached: bool = False
    """The controller must attach the volume to the node, and can detach it when the node no longer uses it."""

    @property
    def unique_name(self) -> str:
        return csi.unique_name(self.driver, self.handle)


class CsiLayout:
    def __init__(self, root: Path, node_name: str) -> None:
        """`root` is the kubelet's directory."""
        self._pods, self._plugins, self._node_name = root / "pods", root / "plugins" / csi.PLUGIN, node_name

    def create_directories(self) -> None:
        """Creates the directories that the pods of drivers mount. Their manifests require that these exist."""
        for directory in (self._pods, self._plugins.parents[1]):
            directory.mkdir(parents=True, exist_ok=True, mode=0o750)

    # Paths for the driver

    def staging_path(self, volume: CsiVolume) -> Path:
        if volume.is_block:
            return self._plugins / _DEVICES / "staging" / volume.name
        return self._staged(volume) / "globalmount"

    def make_staging_path(self, volume: CsiVolume) -> Path:
        path = self.staging_path(volume)
        path.mkdir(parents=True, exist_ok=True, mode=0o750)
        return path

    def target_path(self, volume: CsiVolume, uid: str) -> Path:
        if volume.is_block:
            return self._published(volume) / uid
        return self._used(volume, uid) / "mount"

    def _published(self, volume: CsiVolume) -> Path:
        return self._plugins / _DEVICES / "publish" / volume.name

    def _staged(self, volume: CsiVolume) -> Path:
        """Returns the directory with the record of a staged volume."""
        if volume.is_block:
            return self._plugins / _DEVICES / volume.name / "data"
        return self._plugins / volume.driver / sha256(volume.handle.encode()).hexdigest()

    def _used(self, volume: CsiVolume, uid: str) -> Path:
        return self._pods / uid / (_DEVICES if volume.is_block else "volumes") / _PLUGIN / volume.name

    # Records of pods

    def record_use(self, volume: CsiVolume, uid: str) -> bool:
        """Records that a pod uses the volume. Returns whether this is new."""
        path, target = self._used(volume, uid), self.target_path(volume, uid)
        target.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        if not volume.is_block:
            is_new = not (path / _RECORD).exists()
            self._write(path / _RECORD, volume)
            return is_new
        self.record_staging(volume)
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        is_new = not path.is_symlink()
        if is_new:
            path.symlink_to(target)
        return is_new

    def forget_use(self, volume: CsiVolume, uid: str) -> None:
        """Deletes the record and the empty target path. Raises OSError if the target still contains data."""
        path, target = self._used(volume, uid), self.target_path(volume, uid)
        if volume.is_block:
            target.unlink(missing_ok=True)
            path.unlink(missing_ok=True)
            return
        _remove_directories(target)
        (path / _RECORD).unlink(missing_ok=True)
        _remove_directories(path)

    def uses_of(self, uid: str) -> list[CsiVolume]:
        """Returns the volumes that a pod uses."""
        files = (self._pods / uid / "volumes" / _PLUGIN).glob(f"*/{_RECORD}")
        found = [_read(path, is_block=False) for path in files]
        for link in (self._pods / uid / _DEVICES / _PLUGIN).glob("*"):
            found.append(_read(self._plugins / _DEVICES / link.name / "data" / _RECORD, is_block=True))
        return [volume for volume in found if volume is not None]

    def all_uses(self) -> Iterator[CsiVolume]:
        for directory in self._pods.glob("*"):
            yield from self.uses_of(directory.name)

    def is_used(self, volume: CsiVolume) -> bool:
        return any(used.unique_name == volume.unique_name for used in self.all_uses())

    # Records of staged volumes

    def record_staging(self, volume: CsiVolume) -> None:
        directory = self._staged(volume)
        directory.mkdir(parents=True, exist_ok=True, mode=0o750)
        self._write(directory / _RECORD, volume)

    def is_staged(self, volume: CsiVolume) -> bool:
        return self.staging_path(volume).exists()

    def forget_staging(self, volume: CsiVolume) -> None:
        """Deletes the record and the empty staging path. Raises OSError if the staging path still contains data."""
        directory = self._staged(volume)
        _remove_directories(self.staging_path(volume))
        if volume.is_block:  # all pods of the volume have their targets in it
            _remove_directories(self._published(volume))
        (directory / _RECORD).unlink(missing_ok=True)
        _remove_directories(directory, *([directory.parent] if volume.is_block else []))

    def staged(self) -> list[CsiVolume]:
        """Returns the staged volumes, and all block devices."""
        records = [_read(path, is_block=True) for path in (self._plugins / _DEVICES).glob(f"*/data/{_RECORD}")]
        records += [_read(path, is_block=False) for path in self._plugins.glob(f"*/*/{_RECORD}")]
        return [volume for volume in records if volume is not None]

    def _write(self, path: Path, volume: CsiVolume) -> None:
        """Replaces the record in one step, so that a crash cannot leave a part of it."""
        record = {
            "driverName": volume.driver,
            "volumeHandle": volume.handle,
            "specVolID": volume.name,
            "nodeName": self._node_name,
            "volumeLifecycleMode": csi.EPHEMERAL if volume.is_ephemeral else csi.PERSISTENT,
        }
        if volume.is_attached:
            record["attachmentID"] = csi.attachment_name(volume.driver, volume.handle, self._node_name)
        replace_file(path, json.dumps(record).encode())


def _read(path: Path, *, is_block: bool) -> CsiVolume | None:
    """Returns None if another task has just deleted the record."""
    try:
        record = json.loads(path.read_text())
    except FileNotFoundError:
        return None
    return CsiVolume(
        record["driverName"],
        record["volumeHandle"],
        record.get("specVolID", ""),
        is_block,
        record.get("volumeLifecycleMode") == csi.EPHEMERAL,
        "attachmentID" in record,
    )


def _remove_directories(*paths: Path) -> None:
    """Removes empty directories. Never deletes data: rmdir raises OSError at a mount point or if a file exists."""
    for path in paths:
        with suppress(FileNotFoundError):
            path.rmdir()
