"""Shows the volumes of a pod at one moment, as after a power failure. All functions raise OSError.

    images:             write back ─► pause the pods ─► snapshots ─► continue ─► the caller reads the snapshots
    plain directories:                pause the pods ─► the caller reads the directories ─► continue

A pause freezes the pod's cgroup. A timer of systemd ends it, so a pod also continues if this process is killed.
"""

import errno
import shlex
import time
import uuid
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from k8sfromscratch.volume_store.decisions.sizes import has_room_for_snapshot
from k8sfromscratch.volume_store.images import Image
from k8sfromscratch.volume_store.programs import run_program
from k8sfromscratch.volume_store.store import VolumeStore
from k8sfromscratch.volume_store.users import find_freezers

PAUSE_S = 15
"""With the default settings, a liveness probe fails for at least 20 s before the kubelet restarts the container."""
ROOM_S = 12
"""A full image waits this long for the kubelet, which adds space for the snapshot."""
POLL_S = 0.005
_WORDS = {"freezer.state": ("FROZEN", "THAWED"), "cgroup.freeze": ("1", "0")}


class PauseTooLong(OSError):
    """The pods have continued before the copy was complete."""


@contextmanager
def pause_pods(names: Collection[str], limit_s: float = PAUSE_S) -> Iterator[None]:
    """No pod writes to these volumes during the block. Otherwise, its end raises OSError."""
    freezers = find_freezers(names)
    with _thawing(freezers, limit_s):
        for freezer in freezers:
            with suppress(FileNotFoundError):  # the pod has ended
                freezer.write_text(_WORDS[freezer.name][0])
        deadline_s = time.monotonic() + limit_s
        while not all(map(_is_frozen, freezers)) and time.monotonic() < deadline_s:
            time.sleep(POLL_S)
        yield
        if time.monotonic() >= deadline_s or not all(map(_is_frozen, freezers)):
            raise PauseTooLong(f"its pods would have to pause for more than {limit_s:g} s")
    if not find_freezers(names) <= freezers:
        raise OSError(errno.EAGAIN, "a pod has started during the copy")


@contextmanager
def _thawing(freezers: Collection[Path], limit_s: float) -> Iterator[None]:
    if not freezers:
        yield
        return
    unit = f"kfs-thaw-{uuid.uuid4().hex}"
    script = "; ".join(f"echo {_WORDS[freezer.name][1]} >{shlex.quote(str(freezer))}" for freezer in freezers)
    timer = (f"--on-active={limit_s:g}", "--timer-property=AccuracySec=100ms")
    run_program("systemd-run", "--quiet", "--collect", f"--unit={unit}", *timer, "sh", "-c", script)
    try:
        yield
    finally:
        for freezer in freezers:
            with suppress(FileNotFoundError):
                freezer.write_text(_WORDS[freezer.name][1])
        with suppress(OSError):  # it has elapsed
            run_program("systemctl", "stop", f"{unit}.timer")


def _is_frozen(freezer: Path) -> bool:
    state = freezer if freezer.name == "freezer.state" else freezer.with_name("cgroup.events")
    try:
        return not {"FROZEN", "frozen 1"}.isdisjoint(state.read_text().splitlines())
    except FileNotFoundError:
        return True


def prepare_snapshots(store: VolumeStore, names: Collection[str], purpose: str) -> dict[str, Image]:
    """Returns the images of those volumes that have one. It does the slow part of their snapshots before the pause."""
    images = {name: image for name in names if (image := store.find_image(store.root / name))}
    for image in images.values():
        image.announce_snapshot(purpose)
    deadline_s = time.monotonic() + ROOM_S
    while not all(has_room_for_snapshot(*each.measure()) for each in images.values()) and time.monotonic() < deadline_s:
        time.sleep(100 * POLL_S)
    for image in images.values():
        image.sync()
    return images


def take_snapshots(images: Mapping[str, Image], purpose: str) -> None:
    """Call it within `pause_pods`."""
    for name, image in images.items():
        image.take_snapshot(purpose, name)


def drop_snapshots(store: VolumeStore, names: Collection[str], purpose: str) -> None:
    for name in names:
        if image := store.find_image(store.root / name):
            image.drop_snapshot(purpose)
