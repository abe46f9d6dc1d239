"""A deleted volume stays for seven days, or until its node needs the space."""

import pytest

from k8sfromscratch.volume_store import deleted
from k8sfromscratch.volume_store.deleted import KEPT_S
from k8sfromscratch.volume_store.store import VolumeStore


@pytest.fixture
def store(tmp_path):
    found = VolumeStore(tmp_path)
    for time_s, name in enumerate(("first", "second"), 100):
        (tmp_path / name).mkdir()
        (tmp_path / name / "rows").write_text(name)
        deleted.keep(found, name, {"metadata": {"name": name}}, time_s)
    return found


def list_names(store):
    return [volume.name for volume in deleted.list_deleted(store)]


def test_the_files_and_the_object_stay(store):
    first, _ = deleted.list_deleted(store)
    assert (first.entry / "rows").read_text() == "first"
    assert first.read_object() == {"metadata": {"name": "first"}}
    assert not (store.root / "first").exists()


def test_a_record_of_format_1_opens(store):
    (store.root / ".deleted/first.100.json").write_text('{"format": 1, "volume": {"spec": {}}}')
    assert deleted.list_deleted(store)[0].read_object() == {"spec": {}}


def test_an_empty_or_missing_volume_leaves_nothing(store):
    (store.root / "empty").mkdir()
    for name in ("empty", "missing"):
        deleted.keep(store, name, {}, 200)
    assert list_names(store) == ["first", "second"]
    assert not (store.root / "empty").exists()


@pytest.mark.parametrize(
    ("now_s", "is_short", "left"),
    [(100 + KEPT_S, False, ["first", "second"]), (101 + KEPT_S, False, ["second"]), (200, True, ["second"])],
)
def test_the_oldest_goes_after_its_time_or_for_space(store, now_s, is_short, left):
    deleted.erase_expired(store, now_s, is_short=is_short)
    assert list_names(store) == left
    assert len([*(store.root / ".deleted").iterdir()]) == 2 * len(left)


def test_a_link_of_the_user_loses_only_the_link(store, tmp_path_factory):
    disk = tmp_path_factory.mktemp("disk")
    (disk / "rows").touch()
    (store.root / "linked").symlink_to(disk)
    store.erase(store.root / "linked")
    assert (disk / "rows").exists()
