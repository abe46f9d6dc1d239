"""Volumes get real images on a small ext4 disk."""

import errno
import os
import subprocess
import time

import pytest

from k8sfromscratch.volume_store import deleted
from k8sfromscratch.volume_store.decisions.sizes import MIB, has_room_for_snapshot
from k8sfromscratch.volume_store.store import VolumeStore
from k8sfromscratch.volume_store.upkeep import UNLINKED_S, Upkeep

DISK_MIB = 1500


@pytest.fixture
def store(needs, tmp_path):
    needs("mkfs.btrfs", "mkfs.ext4", "losetup", root=True)
    disk, point = tmp_path / "disk", tmp_path / "point"
    point.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-m0", disk, f"{DISK_MIB}M"], check=True)
    subprocess.run(["mount", "-o", "loop,nobarrier", disk, point], check=True)
    (point / "volumes").mkdir()
    yield VolumeStore(point / "volumes")
    subprocess.run(["umount", "--recursive", "--lazy", point], check=True)
    disk.unlink()


@pytest.fixture
def upkeep(store):
    return Upkeep(store, lambda disk_bytes: disk_bytes * 15 // 100, makes_images=True)


def create(store, upkeep, name, claim_mib):
    (store.root / name).mkdir(0o750)
    assert upkeep.prepare(name, claim_mib * MIB) == ""
    return store.root / name


def fill(volume, upkeep):
    """Returns the MiB that fit, while the kubelet adds what it can."""
    with (volume / "filler").open("ab") as file:
        while True:
            size_bytes = os.fstat(file.fileno()).st_size
            upkeep.tidy(time.time())
            upkeep.grow()
            try:
                os.posix_fallocate(file.fileno(), size_bytes, 16 * MIB)
            except OSError as error:
                assert error.errno == errno.ENOSPC
                return size_bytes // MIB


def test_a_volume_holds_its_claim_and_no_more_until_it_grows(store, upkeep):
    volume = create(store, upkeep, "a", 256)
    assert volume.stat().st_mode & 0o777 == 0o750
    assert 256 <= fill(volume, upkeep) < 300
    upkeep.prepare("a", 400 * MIB)
    assert 400 <= fill(volume, upkeep) < 450


def test_overcommitted_volumes_leave_the_reserve_and_each_other_intact(store, upkeep):
    quiet, greedy = (create(store, upkeep, name, 8192) for name in ("quiet", "greedy"))
    (quiet / "rows").write_text("rows")
    assert fill(greedy, upkeep) > 500
    assert store.measure_free() > store.measure_disk() * 0.19
    with pytest.raises(OSError, match="No space"), (store.root.parent / "log").open("wb") as log:
        os.posix_fallocate(log.fileno(), 0, DISK_MIB * MIB)
    with (quiet / "more").open("wb") as file:  # the disk is full now, but the image has its blocks
        file.write(os.urandom(64 * MIB))
        os.fsync(file.fileno())
    assert (quiet / "rows").read_text() == "rows"


def test_a_volume_that_has_filled_the_disk_gets_room_for_a_snapshot(store, upkeep):
    volume = create(store, upkeep, "greedy", 8192)
    fill(volume, upkeep)
    with pytest.raises(OSError, match="No space"), (volume / "rest").open("wb", buffering=0) as file:
        while file.write(bytes(MIB)):
            pass
    image = store.find_image(volume)
    image.announce_snapshot("test")
    upkeep.grow()
    assert has_room_for_snapshot(*image.measure())
    image.take_snapshot("test", "greedy")


def test_a_volume_with_files_stays_a_plain_directory(store, upkeep):
    (store.root / "old").mkdir()
    (store.root / "old/rows").touch()
    upkeep.prepare("old", MIB)
    assert store.list_images() == []


def test_after_a_boot_no_pod_can_write_before_the_mount(store, upkeep):
    volume = create(store, upkeep, "a", 1)
    (volume / "rows").write_text("rows")
    store.find_image(volume).unmount()
    assert not volume.exists()
    upkeep.tidy(time.time())
    assert (volume / "rows").read_text() == "rows"


def test_a_snapshot_keeps_its_moment_and_is_dropped_after_a_day(store, upkeep):
    volume = create(store, upkeep, "a", 1)
    image = store.find_image(volume)
    (volume / "rows").write_text("before")
    image.announce_snapshot("test")
    image.take_snapshot("test", "a")
    with (volume / "rows").open("r+") as file:
        file.write("after!")
        os.fsync(file.fileno())
    assert (image.locate_snapshots("test") / "a/rows").read_text() == "before"
    upkeep.tidy(time.time() + 2 * 86400)
    assert [*image.locate_snapshots("test").iterdir()] == []


def test_an_image_whose_link_is_deleted_by_hand_counts_as_deleted(store, upkeep):
    volume = create(store, upkeep, "a", 1)
    (volume / "rows").write_text("rows")
    volume.unlink()
    upkeep.tidy(0)
    upkeep.tidy(UNLINKED_S + 1)
    (found,) = deleted.list_deleted(store)
    store.rename(found.entry, store.root / "b")
    assert (store.root / "b/rows").read_text() == "rows"


def test_a_node_that_is_short_of_space_erases_deleted_volumes(store, upkeep):
    free_bytes = store.measure_free()
    fill(create(store, upkeep, "a", 400), upkeep)
    deleted.keep(store, "a", {}, time.time())
    for _ in range(2):
        upkeep.tidy(time.time())
    assert store.list_images() == deleted.list_deleted(store) == []
    assert store.measure_free() > free_bytes - 500 * MIB


def test_a_copy_above_its_claim_has_room_for_all_files(store):
    with store.receive("new", "old", MIB, 100 * MIB, is_sized=True) as folder, (folder / "old/rows").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, 100 * MIB)
    assert (store.root / ".incoming/new/rows").stat().st_size == 100 * MIB
