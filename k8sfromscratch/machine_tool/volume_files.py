"""Changes the node's `volume_store`: images for copies, snapshots, restores from a repository, and deleted volumes.

All functions raise ToolError and OSError, and can be repeated.
"""

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from k8sfromscratch.components.backup.restic import Login, Restic
from k8sfromscratch.machine_tool import layout, releases
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.volume_store import deleted, moments, shared
from k8sfromscratch.volume_store.images import find_obstacle
from k8sfromscratch.volume_store.store import VolumeStore


def _open_store(name: str = "") -> VolumeStore:
    """Returns the store of this volume, by default the node's own."""
    root = shared.locate_store(layout.VOLUMES, name)
    if shared.is_shared(name):
        shared.probe(root)
    return VolumeStore(root)


def mount_shared(source: str) -> None:
    shared.mount(shared.Source.parse(source))


def _read_unit(name: str) -> str:
    unit = Path(layout.UNITS, f"{name}.service")
    return unit.read_text() if unit.exists() else ""


def _makes_images(store: VolumeStore) -> bool:
    """Only a kubelet that makes images also mounts them after a boot. Several nodes cannot mount one image."""
    if store.root.name == shared.LINK:
        return False
    if re.findall(r"--sized-volumes(?:=(\w+))?", _read_unit("kubelet"))[-1:] not in ([""], ["true"]):
        return False
    store.root.mkdir(mode=0o700, parents=True, exist_ok=True)
    return not find_obstacle(store.root)


def create_incoming(name: str, claim_bytes: int, used_bytes: int) -> None:
    """Prepares the image for an upload. A node without images gets a plain directory from the upload itself."""
    store = _open_store(name)
    if _makes_images(store):
        store.create_incoming(name, claim_bytes, used_bytes)


def fetch_copy(
    name: str, source: str, snapshot: str, login: Mapping[str, str], claim_bytes: int, used_bytes: int, within_s: float
) -> None:
    """Restores a snapshot of the volume `source` as the uploaded copy of `name`."""
    store = _open_store(name)
    program = re.search(r"--restic=(\S+)", _read_unit("kfs-backup-agent"))
    if not program:
        raise ToolError("the machine has no backup agent: turn `backups` on, and run `kfs cluster apply`")
    restic = Restic(program[1], f"{layout.PKI}/ca.crt", Path(layout.STATE, "restore-work"), Login(**login))
    with store.receive(name, source, claim_bytes, used_bytes, is_sized=_makes_images(store)) as folder:
        restic.restore(snapshot, folder, within_s)


def take_snapshots(names: Sequence[str]) -> list[str]:
    """Takes those of volumes that belong together, if all have an image. Returns the names of the snapshots."""
    store = _open_store()
    if not all(store.find_image(store.root / name) for name in names):
        return []
    images = moments.prepare_snapshots(store, names, layout.MANUAL_SNAPSHOT)
    with moments.pause_pods(names):
        moments.take_snapshots(images, layout.MANUAL_SNAPSHOT)
    return [*images]


def drop_snapshots(names: Sequence[str]) -> None:
    moments.drop_snapshots(_open_store(), names, layout.MANUAL_SNAPSHOT)


def list_plain(names: Sequence[str]) -> list[str]:
    """Returns the volumes that have no limit."""
    store = _open_store()
    return [name for name in names if (store.root / name).is_dir() and not store.find_image(store.root / name)]


def list_stranded() -> list[str]:
    """Returns the volumes that the release before the last upgrade could not mount."""
    store = _open_store()
    earlier = next(filter(Path.exists, (releases.UNDO_CODE, releases.PREVIOUS_CODE)), None)
    if earlier is None or any(earlier.glob(f"{releases.PACKAGES}/volume_store")):
        return []
    return sorted(link.name for link in store.find_links().values() if link.parent == store.root)


# Deleted volumes


def list_deleted(are_shared: bool = False) -> list[dict[str, Any]]:
    """Returns the fields of `provisioning.connections.volume_calls.Deleted`."""
    return [
        {"entry": volume.entry.name, "name": volume.name, "deleted_s": volume.deleted_s, "volume": volume.read_object()}
        for volume in deleted.list_deleted(_open_store(shared.PREFIX if are_shared else ""))
    ]


def _find_deleted(store: VolumeStore, entry: str) -> deleted.DeletedVolume | None:
    return next((volume for volume in deleted.list_deleted(store) if volume.entry.name == entry), None)


def erase_deleted(entry: str) -> None:
    store = _open_store(entry)
    if found := _find_deleted(store, entry):
        found.erase(store)


def recover_deleted(entry: str, name: str) -> None:
    """Makes a deleted volume the volume `name`, which must have no files."""
    store = _open_store(entry)
    target = store.root / name
    if (found := _find_deleted(store, entry)) is None:
        raise ToolError(f"the deleted volume {entry} has been erased")
    if os.path.lexists(target):
        raise ToolError(f"{target} exists")
    store.rename(found.entry, target)
    found.forget()
