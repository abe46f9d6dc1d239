"""Moves the object of a local volume to another node, and hashes a volume's files. `volumes.sh` copies the files.

The API does not let the node of a PersistentVolume change, so `rebind` deletes the object and creates it again. A ConfigMap
keeps the new object from before the deletion until its files are in place, so that a later run can complete the move.
All functions raise ToolError and OSError, and can be repeated.
"""

import errno
import hashlib
import json
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from k8sfromscratch.machine_tool import layout
from k8sfromscratch.machine_tool.api import ANSWER_S, Api, Object, connect
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.volume_store.shared import locate_store

VOLUMES = "/api/v1/persistentvolumes"
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
JOURNAL = "moving-volumes"
PLACEMENT_PLURALS = ("nodes", "namespaces", "persistentvolumes", "pods")
BLOCK_BYTES = 2**20
POLL_S = 0.2


def list_objects() -> dict[str, list[Object]]:
    """Returns the `nodes`, the `persistentvolumes` with their `persistentvolumeclaims`, the `pods` that have claims, and
    the new objects of `moving` volumes.
    """
    api = connect()
    found = {
        plural: api.list_items(f"/api/v1/{plural}")
        for plural in ("nodes", "persistentvolumes", "persistentvolumeclaims", "pods")
    }
    return found | {"pods": list(filter(has_claims, found["pods"])), "moving": list(read_moves(api).values())}


def list_placement_objects() -> dict[str, list[Object]]:
    """Returns what the scheduler's filters read: the `nodes`, `namespaces`, `persistentvolumes` and all `pods`."""
    api = connect()
    return {plural: api.list_items(f"/api/v1/{plural}") for plural in PLACEMENT_PLURALS}


def has_claims(pod: Object) -> bool:
    return any(volume.keys() & {"persistentVolumeClaim", "ephemeral"} for volume in pod["spec"].get("volumes", ()))


def read_moves(api: Api) -> dict[str, Object]:
    """Returns the new object of each volume whose move has not ended."""
    journal = api.request("GET", f"{CONFIG_MAPS}/{JOURNAL}") or {}
    return {name: json.loads(text) for name, text in journal.get("data", {}).items()}


def begin_moves(volumes: list[Object]) -> None:
    """Records the new objects with one write, because the volumes of a pod must not end on different nodes."""
    api = connect()
    entries = {"data": {volume["metadata"]["name"]: json.dumps(volume) for volume in volumes}}
    if api.request("PATCH", f"{CONFIG_MAPS}/{JOURNAL}", entries) is None:
        api.request("POST", CONFIG_MAPS, {"metadata": {"name": JOURNAL}} | entries)


def rebind(volume: Object, node: str) -> None:
    """Replaces the PersistentVolume by `volume`, which belongs to `node`. Its claim stays, and is bound again."""
    api = connect()
    name = volume["metadata"]["name"]
    path = f"{VOLUMES}/{name}"
    if claim := volume["spec"].get("claimRef"):
        claim_path = "/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}".format(**claim)
        if (bound := api.request("GET", claim_path)) and bound["spec"].get("volumeName") == name:
            api.request(
                "PATCH", claim_path, {"metadata": {"annotations": {"volume.kubernetes.io/selected-node": node}}}
            )
    for attempt in repeat(ANSWER_S, POLL_S):
        live = api.request("GET", path)
        if not live or live["metadata"]["uid"] != volume["metadata"]["uid"]:
            break
        if attempt.is_last:
            raise ToolError(f"the PersistentVolume {name} cannot be replaced, because a controller keeps it")
        # With the policy Delete, the provisioner would delete the files together with the object.
        api.request("PATCH", path, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
        api.request("DELETE", path)
        api.request("PATCH", path, {"metadata": {"finalizers": None}})
    if live is None:
        kept = volume["metadata"].keys() & {"name", "labels", "annotations", "finalizers", "ownerReferences"}
        api.request(
            "POST", VOLUMES, {"metadata": {key: volume["metadata"][key] for key in kept}, "spec": volume["spec"]}
        )


def end_move(name: str) -> None:
    api = connect()
    path = f"{CONFIG_MAPS}/{JOURNAL}"
    journal = api.request("PATCH", path, {"data": {name: None}}) or {}
    if not journal.get("data"):
        api.request("DELETE", path)


def close(name: str, is_closed: bool) -> None:
    """Keeps the kubelets from starting pods with the volume, or allows that again."""
    annotations = {"k8sfromscratch.io/closed": "true" if is_closed else None}
    connect().request("PATCH", f"{VOLUMES}/{name}", {"metadata": {"annotations": annotations}})


def locate(path: str) -> Path:
    """`path` is relative to the store of the volume, and ends with its name."""
    return locate_store(layout.VOLUMES, Path(path).name) / path


def digest(path: str) -> str:
    """Returns a hash of names, owners, modes, times, links, attributes and contents. tar copies no sockets."""
    root = locate(path).resolve()
    total = hashlib.sha256()
    first_names: dict[tuple[int, int], str] = {}
    waiting = [root]
    while waiting:
        file = waiting.pop()
        found = file.lstat()
        name = str(file.relative_to(root))
        if stat.S_ISSOCK(found.st_mode):
            continue
        first = first_names.setdefault((found.st_dev, found.st_ino), name) if found.st_nlink > 1 else name
        target = os.readlink(file) if stat.S_ISLNK(found.st_mode) else found.st_rdev
        owners = found.st_mode, found.st_uid, found.st_gid, found.st_mtime_ns // 10**9
        total.update(ascii((name, first, target, owners, read_attributes(file))).encode())
        if stat.S_ISDIR(found.st_mode):
            waiting += sorted(file.iterdir())
        elif stat.S_ISREG(found.st_mode):
            for block in _read_blocks(file, found.st_size):
                total.update(block)
    return total.hexdigest()


def read_attributes(file: Path) -> list[tuple[str, bytes]]:
    """Leaves out those that the machine sets itself."""
    names = sorted(os.listxattr(file, follow_symlinks=False))
    copied = (
        name for name in names if name.startswith(("user.", "trusted.", "system.posix_acl", "security.capability"))
    )
    return [(name, os.getxattr(file, name, follow_symlinks=False)) for name in copied]


def _read_blocks(file: Path, size_bytes: int) -> Iterator[bytes]:
    """Yields the size, and each block that has data with its offset."""
    yield b"%d:" % size_bytes
    with file.open("rb", buffering=0) as stream:
        for offset, block in read_data(stream.fileno(), size_bytes, BLOCK_BYTES):
            yield b"%d+%d:" % (offset, len(block))
            yield block


def read_data(file: int, size_bytes: int, block_bytes: int) -> Iterator[tuple[int, bytes]]:
    """Yields the offset and the data of each block without its last zeros. File systems differ in the places of holes."""
    offset = 0
    while offset < size_bytes:
        try:
            offset = os.lseek(file, offset, os.SEEK_DATA) // block_bytes * block_bytes
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            return
        if block := os.pread(file, block_bytes, offset).rstrip(b"\0"):
            yield offset, block
        offset += block_bytes
