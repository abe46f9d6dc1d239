"""Keeps deleted volumes for seven days, or until the node needs their space. All functions raise OSError.

.deleted/NAME.TIME         the volume, with the time of its deletion in seconds since 1970
.deleted/NAME.TIME.json    `format`, and its PersistentVolume as `volume`
"""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.volume_store.store import VolumeStore

FOLDER = ".deleted"
FORMAT = 1
KEPT_S = 7 * 24 * 3600


@dataclass(frozen=True)
class DeletedVolume:
    entry: Path
    name: str
    deleted_s: int

    @property
    def _record(self) -> Path:
        return self.entry.with_name(f"{self.entry.name}.json")

    def read_object(self) -> dict[str, Any]:
        """Returns its PersistentVolume, which is empty if the volume's link was deleted by hand."""
        return dict(json.loads(self._record.read_text())["volume"]) if self._record.exists() else {}

    def write_object(self, volume: dict[str, Any]) -> None:
        self._record.parent.mkdir(mode=0o700, exist_ok=True)
        replace_file(self._record, json.dumps({"format": FORMAT, "volume": volume}).encode())

    def erase(self, store: VolumeStore) -> None:
        """The record goes first, so that nobody recovers a part of the files."""
        self.forget()
        store.erase(self.entry)

    def forget(self) -> None:
        self._record.unlink(missing_ok=True)


def describe(store: VolumeStore, name: str, deleted_s: float) -> DeletedVolume:
    return DeletedVolume(store.root / FOLDER / f"{name}.{int(deleted_s)}", name, int(deleted_s))


def keep(store: VolumeStore, name: str, volume: dict[str, Any], now_s: float) -> None:
    """Moves a volume among the deleted ones, if it exists. An empty directory is erased."""
    entry = store.root / name
    if entry.is_symlink() or (entry.exists() and any(entry.iterdir())):  # `glob` would hide errors
        deleted = describe(store, name, now_s)
        deleted.write_object(volume)
        store.move(entry, deleted.entry)
    else:
        store.erase(entry)


def list_deleted(store: VolumeStore) -> list[DeletedVolume]:
    """Returns the oldest first."""
    matches = (re.fullmatch(r"(\w.*)\.(\d+)", entry.name) for entry in (store.root / FOLDER).glob("*"))
    found = [describe(store, match[1], int(match[2])) for match in matches if match]
    return sorted(found, key=lambda deleted: (deleted.deleted_s, deleted.name))


def erase_expired(store: VolumeStore, now_s: float, *, is_short: bool) -> list[DeletedVolume]:
    """Returns the erased volumes. If the node is short of space, the oldest one goes before its time."""
    found = list_deleted(store)
    expired = [deleted for deleted in found if deleted.deleted_s + KEPT_S < now_s] or (found[:1] if is_short else [])
    for deleted in expired:
        deleted.erase(store)
    return expired
