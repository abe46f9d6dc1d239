"""The volumes of the class shared on this node. A pod gets a link to the directory in the shared storage.

    ROOT/pods/UID/volumes/kubernetes.io~shared/NAME       a volume that several nodes may use
    ROOT/pods/UID/volumes/kubernetes.io~attached/NAME     one that only this node may use (`attachments`)

A runtime creates a missing directory for a mount, but fails at a link that leads nowhere. So no container writes into a
bare mount point. The links also record which volumes the node uses, for the next kubelet.
"""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from k8sfromscratch.api import volume_fields
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.components.kubelet.volumes.attachments import Attachments
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiVolume
from k8sfromscratch.components.kubelet.volumes.csi_volumes import Usage
from k8sfromscratch.components.kubelet.volumes.expansion import NodeExpansion, Resize
from k8sfromscratch.components.kubelet.volumes.group_ownership import set_group
from k8sfromscratch.components.kubelet.volumes.shared_storage import SharedStorage
from k8sfromscratch.core.volumes.shared import is_exclusive
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.command import LOW_PRIORITY, CommandError, run_command
from k8sfromscratch.linux.detached import detach
from k8sfromscratch.linux.durable_files import sync_file_system
from k8sfromscratch.volume_store import shared

FLUSH_S = 60.0
MEASURE_S = 1800.0
MEASURING_PART = 0.05
"""A measurement reads all directories of a volume. It may keep the server busy for this part of the time."""
_SHARED, _ATTACHED = "volumes/kubernetes.io~shared", "volumes/kubernetes.io~attached"


class SharedVolumes:
    def __init__(self, root: Path, storage: SharedStorage, attachments: Attachments, expansion: NodeExpansion) -> None:
        """`root` is the kubelet's directory."""
        self._pods, self._storage, self._attachments, self._expansion = root / "pods", storage, attachments, expansion
        self._measured: dict[str, tuple[float, int, int]] = {}
        """Name of a volume -> the time until which its bytes and inodes count as current."""
        self._measuring = asyncio.Lock()
        attachments.list_shared = lambda: [_describe(link.name) for link in self._list_links("*", _ATTACHED)]

    def has(self, persistent: Object) -> bool:
        path = str(self._storage.root / key_of(persistent))
        return volume_fields.is_shared(persistent) and persistent["spec"]["local"]["path"] == path

    def _list_links(self, uid: str, kind: str) -> list[Path]:
        """It follows none of them."""
        links: list[Path] = []
        for folder in self._pods.glob(f"{uid}/{kind}"):
            with suppress(FileNotFoundError):
                links += folder.iterdir()
        return links

    async def set_up(self, pod: Object, persistent: Object) -> Path:
        """Can be repeated. Raises OSError, MountFailure, ApiError and TransportError."""
        name = key_of(persistent)
        link: Path = self._pods / pod["metadata"]["uid"] / (_ATTACHED if is_exclusive(persistent) else _SHARED) / name
        await self._storage.require()
        if not is_exclusive(persistent):
            await self._link(pod, persistent, link)
            return link
        with self._attachments.wanted(_describe(name)):
            await self._attachments.wait_listed(_describe(name))
            await self._link(pod, persistent, link)
        return link

    async def _link(self, pod: Object, persistent: Object, link: Path) -> None:
        is_new = not link.is_symlink()
        await self._use(link.name, partial(_prepare, pod, persistent) if is_new else lambda volume: None)
        if not is_new:
            return
        link.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        link.symlink_to(self._storage.root / link.name)

    async def _use(self, name: str, work: Callable[[Directory], None]) -> None:
        def run() -> None:
            with Directory.at(self._storage.root) as store, store.open_directory(name) as volume:
                work(volume)

        try:
            await asyncio.wrap_future(detach(run))
        except FileNotFoundError as error:
            raise OSError("the shared storage lacks its directory: `kfs cluster check` shows the remedy") from error
        except PermissionError as error:
            raise OSError(f"{error}. If the NFS export has root_squash, replace it with no_root_squash") from error

    async def check(self, persistent: Object) -> None:
        """Raises OSError if a container would fail or hang at its start."""
        await self._storage.require()
        await self._use(key_of(persistent), lambda volume: None)

    async def expand(self, pod: Object, persistent: Object) -> None:
        async def resize(size_bytes: int) -> None:
            await self._storage.require()
            await self._use(key_of(persistent), partial(shared.limit, size_bytes=size_bytes))

        async def find_resize() -> Resize:
            return resize

        await self._expansion.expand(pod, persistent, find_resize)

    async def tear_down(self, uid: str) -> None:
        """Releases the volumes of a pod whose containers have ended. Raises OSError.

        The server must first have all data. Otherwise this node would write them while the next one uses the volume.
        """
        attached = self._list_links(uid, _ATTACHED)
        if attached:
            await self._flush()
        for link in (*attached, *self._list_links(uid, _SHARED)):
            link.unlink()
            self._measured.pop(link.name, None)
        if attached:
            self._attachments.update()

    async def _flush(self) -> None:
        try:
            await self._storage.require()
            await asyncio.wait_for(asyncio.wrap_future(detach(partial(sync_file_system, self._storage.root))), FLUSH_S)
        except TimeoutError as error:
            raise TimeoutError(str(error) or "the shared storage has not stored the last writes yet") from None
        except OSError:
            return  # without a working mount, no write can follow

    async def measure(self, persistent: Object) -> Usage:
        """Returns the volume's own usage, with the size of its claim as the total. Raises OSError."""
        name, clock = key_of(persistent), asyncio.get_running_loop().time
        found = await self._storage.require()
        async with self._measuring:
            if self._measured.get(name, (0.0,))[0] <= (began_s := clock()):
                counts = await self._count(name, "--block-size=1"), await self._count(name, "--inodes")
                self._measured[name] = began_s + (clock() - began_s) / MEASURING_PART, *counts
            _, used_bytes, inodes = self._measured[name]
        size_bytes = int(volume_fields.capacity_of(persistent))
        free_bytes = min(max(size_bytes - used_bytes, 0), found.f_bavail * found.f_frsize)
        free_inodes = found.f_favail if found.f_favail < 2**62 else 0  # CephFS has no limit, and reports -1
        return (size_bytes, free_bytes, used_bytes), (inodes + free_inodes, free_inodes, inodes)

    async def _count(self, name: str, unit: str) -> int:
        """`du` fails if a pod deletes a file meanwhile, but still prints the sum."""
        words = (*LOW_PRIORITY, "du", "--summarize", unit, f"{self._storage.root / name}/")
        try:
            done = await run_command(*words, timeout_s=MEASURE_S, check=False)
        except CommandError as error:
            raise OSError(str(error)) from error
        if not done.stdout:
            raise OSError(os.fsdecode(done.stderr))
        return int(done.stdout.split()[0])


def _describe(name: str) -> CsiVolume:
    return CsiVolume(volume_fields.SHARED_PROVISIONER, name, name, is_attached=True)


def _prepare(pod: Object, persistent: Object, volume: Directory) -> None:
    """The group of a volume for several nodes changes only once, because other pods use its files meanwhile."""
    shared.limit(volume, int(volume_fields.capacity_of(persistent)))
    security = pod["spec"].get("securityContext") or {}
    if security.get("fsGroup") is not None:
        only_on_mismatch = security.get("fsGroupChangePolicy") == "OnRootMismatch" or not is_exclusive(persistent)
        set_group(volume, int(security["fsGroup"]), only_on_mismatch=only_on_mismatch)
