"""Retention of backups, and the conditions of a restore and of a move to an external etcd."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from k8sfromscratch.core.lifecycle.backups import name_backup, select_expired, sort_backups
from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.provisioning.backups.decisions.restore import Restore, Target, choose_bump, find_restore_problems
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.members.decisions.external_etcd import Content, check_store
from k8sfromscratch.provisioning.model.decisions.restored_keys import IDENTITY, list_other_keys, select_restored_keys
from tests.support.checks.error_codes import naming

NOW = datetime(2027, 1, 10, 3, tzinfo=UTC)


def name(days_ago: int, master: str = "m1", cluster: str = "shop") -> str:
    return name_backup(cluster, NOW - timedelta(days=days_ago), master)


def test_only_the_oldest_backups_of_the_same_master_and_cluster_expire() -> None:
    others = [name(9, "m10"), name(9, cluster="shop-2"), name(9, ""), "notes.txt", f".{name(8, 'm2')}.partial"]
    own = [name(days) for days in range(4)]
    assert select_expired([*own, *others, f".{name(8)}.partial"], own[0], 2) == [f".{name(8)}.partial", own[3], own[2]]
    assert sort_backups([*own, *others], "shop")[-2:] == [own[1], own[0]]


def test_the_new_backup_remains_if_the_clock_went_backwards() -> None:
    assert select_expired([name(0), name(5)], name(5), 1) == [name(0)]


def test_a_second_restore_of_the_same_backup_exceeds_the_revisions_of_the_first() -> None:
    first = 500 + choose_bump(500, NOW)
    written = first + 60 * 10_000
    assert 500 + choose_bump(500, NOW + timedelta(minutes=1)) > written
    assert choose_bump(written, NOW) == 1_000_000_000, "the clock is behind"
    assert written < 2**53


MASTER = Target("m1", True, free_bytes=2**30)
GOOD = Restore([MASTER, Target("w1", False, is_reached=False)], 2**20, "0.39.0", "0.40.0", {"a": "1"}, {"a": "1"})


def test_an_unreachable_worker_does_not_prevent_a_restore() -> None:
    assert find_restore_problems(GOOD) == []
    assert not find_restore_problems(replace(GOOD, targets=[replace(MASTER, other_keys=["a"])], may_replace_keys=True))


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"targets": [replace(MASTER, is_reached=False)]}, naming(Code.MACHINES_MISSING, "m1")),
        ({"data_bytes": 2**30}, naming(Code.DISK_LOW, "m1", "1024 MiB", "1280 MiB")),
        ({"targets": [replace(MASTER, other_keys=["sa.key"])]}, naming(Code.KEYS_DIFFER, "(sa.key)")),
        ({"serving": ["192.0.2.1"]}, naming(Code.EARLIER_MASTER_RUNS, "192.0.2.1")),
        ({"settings": {"a": "2"}}, naming(Code.IMMUTABLE_SETTING, "a is 1")),
        ({"backup_version": "0.41.0"}, naming(Code.VERSION_UNSUPPORTED, "0.41.0")),
        ({"backup_version": "0.38.0"}, naming(Code.VERSION_UNSUPPORTED, "0.38.0")),
        ({"backup_version": "0.37.0", "version": "0.37.2"}, naming(Code.VERSION_UNSUPPORTED, "with 0.37.1")),
        ({"has_external_etcd": True}, naming(Code.RESTORE_TO_EXTERNAL_ETCD)),
    ],
)
def test_a_restore_is_refused(change: dict, expected: str) -> None:
    (problem,) = find_restore_problems(replace(GOOD, **change))
    assert re.match(expected, problem)


SAVED = KeySet("c", 0, 3, files={**dict.fromkeys(IDENTITY, "old"), "encryption.secret": "e1", "spec.json": "{}"})


def test_a_restore_keeps_the_keys_of_later_nodes() -> None:
    used = replace(SAVED, revision=5, files={**SAVED.files, "kubelet-w2.key": "k"})
    restored = select_restored_keys(SAVED, [None, used, KeySet("another", 9, 9)])
    assert (restored.step, restored.revision) == (0, 6)
    assert "kubelet-w2.key" in restored.files and "spec.json" not in restored.files


def test_keys_from_before_a_rotation_are_newer_than_the_rotated_ones() -> None:
    used = replace(SAVED, step=4, files={**SAVED.files, "encryption.secret": "e2", "encryption.name": "key2"})
    assert list_other_keys(used, SAVED) == ["encryption.secret"]
    restored = select_restored_keys(SAVED, [used])
    assert restored.step == 5 and restored.files["encryption.secret"] == "e1"


OURS, COPY, EMPTY = Content(1, 50, "a"), Content(2, 50, "a"), Content(2, 0, "")


@pytest.mark.parametrize(
    ("wanted", "previous", "traits", "expected"),
    [
        (EMPTY, None, "", ""),
        (EMPTY, None, "has_run", "it is empty"),
        (EMPTY, OURS, "is_changed", "it is empty"),
        (replace(COPY, is_foreign=True), None, "", "another CA"),
        (COPY, None, "has_run", ""),
        (COPY, OURS, "is_changed has_run", ""),
        (COPY, OURS, "is_changed has_run is_serving", "still write"),
        (COPY, None, "is_changed has_run is_serving", "still write"),
        (COPY, None, "is_changed has_run", ""),
        (replace(COPY, digest="b"), OURS, "is_changed has_run", "writes would be lost"),
        (replace(OURS, digest="b"), OURS, "is_changed has_run is_serving", ""),
    ],
)
def test_external_store(wanted: Content, previous: Content | None, traits: str, expected: str) -> None:
    problem = check_store(
        wanted, previous, **{name: name in traits for name in ("is_changed", "has_run", "is_serving")}
    )
    assert expected in problem and bool(problem) == bool(expected)
