"""The places, the expiry and the report of the volumes' copies."""

import pytest

from k8sfromscratch.core.lifecycle.backups import DAY_S, select_kept
from k8sfromscratch.core.lifecycle.volume_copies import (
    COPY_ERROR,
    LAST_COPY,
    RESTORE_FROM,
    SKIP_BACKUP,
    Copy,
    derive_password,
    read_copy,
    select_holder,
    select_needed,
)
from k8sfromscratch.provisioning.check.decisions.volume_copies import describe_copies, judge_copies, judge_size
from k8sfromscratch.provisioning.model.decisions.local_volumes import DIRECTORY, LocalVolume
from k8sfromscratch.provisioning.model.settings import ClusterSettings

GIB = 2**30


@pytest.mark.parametrize(
    ("value", "on_own_machines", "in_a_lab"),
    [
        (None, True, False),
        (True, True, True),
        (False, False, False),
        ("false", False, False),
        ({"keep": 3}, True, True),
    ],
)
def test_only_labs_have_no_backups_by_default(value, on_own_machines, in_a_lab):
    settings = ClusterSettings.model_validate({"backups": value})
    assert [bool(settings.select_backups(is_lab=is_lab)) for is_lab in (False, True)] == [on_own_machines, in_a_lab]


def test_hourly_backups_leave_a_day_of_hours_and_a_week_of_days():
    kept_s = set()
    for time_s in range(0, 30 * DAY_S + 1, 3600):
        kept_s = select_kept({*kept_s, time_s}, 24, 7)
    assert kept_s == {*range(29 * DAY_S + 3600, 30 * DAY_S + 1, 3600), *(day * DAY_S - 3600 for day in range(24, 31))}


def test_a_backup_keeps_the_last_copy_before_it():
    assert select_needed([10, 20, 30, 40], [5, 25, 29, 40]) == {20, 40}


@pytest.mark.parametrize(
    ("earlier", "rooms", "holder"),
    [
        ("", {"own": 9 * GIB, "a": GIB, "b": 2 * GIB}, "b"),
        ("a", {"own": 9 * GIB, "a": GIB, "b": 2 * GIB}, "a"),
        ("own", {"own": 9 * GIB, "a": GIB}, "a"),
        ("a", {"a": 0, "b": GIB}, "b"),
        ("a", {"own": GIB}, "own"),
        ("a", {}, None),
    ],
)
def test_a_copy_goes_to_another_machine_if_one_has_room(earlier, rooms, holder):
    assert select_holder("own", earlier, rooms) == holder


def test_each_volume_has_its_own_password_which_never_changes():
    assert derive_password("secret\n", "a") != derive_password("secret", "b")
    assert derive_password("secret\n", "a") == "f7556594862850e0ecec463b58920f5e933b92daa871db3f6dbf5615f82395e3"


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"repository": 1}', Copy("f/a", "s", "now", "", 1).format()])
def test_an_invalid_annotation_is_no_copy(text):
    assert read_copy({"metadata": {"annotations": {LAST_COPY: text}}}) is None


def build_objects(annotations, claim_annotations=None):
    volume = {
        "metadata": {"name": "v", "annotations": {"k8sfromscratch.io/node": "own", **annotations}},
        "spec": {"local": {"path": f"{DIRECTORY}/v"}, "claimRef": {"namespace": "shop", "name": "db"}},
        "status": {"phase": "Bound"},
    }
    metadata = {"namespace": "shop", "name": "db", "annotations": claim_annotations or {}}
    return {
        "persistentvolumes": [volume],
        "persistentvolumeclaims": [{"metadata": metadata, "spec": {"volumeName": "v"}}],
    }


def copy_on(holder):
    return {LAST_COPY: Copy("f/v", "s", 1000, holder, 1).format()}


@pytest.mark.parametrize(
    ("annotations", "words", "is_warning"),
    [
        ({}, "has no copy yet", True),
        (copy_on("own"), "on its own machine", True),
        (copy_on("gone"), "which has left", True),
        (copy_on("other") | {COPY_ERROR: "full"}, "(full), and its latest copy is 10 min old", False),
        ({RESTORE_FROM: "{}"}, "unfinished", False),
    ],
)
def test_check_names_each_claim_without_a_safe_copy(annotations, words, is_warning):
    (finding,) = judge_copies(build_objects(annotations), ["own", "other"], "master", 1600)
    assert "shop/db" in finding.cause
    assert words in finding.cause
    assert finding.is_warning == is_warning


def test_check_reports_the_age_and_the_place_of_safe_copies():
    for holder, place in (("other", "on other"), ("", "in the bucket")):
        objects = build_objects(copy_on(holder))
        assert [*judge_copies(objects, ["own", "other"], "master", 1600)] == []
        assert describe_copies(objects, 1600) == f"shop/db: 10 min old, {place}"


def test_check_names_other_storage_unless_its_claim_is_skipped():
    for annotations, count in (({}, 1), ({SKIP_BACKUP: "true"}, 0)):
        objects = build_objects({}, annotations) | {"persistentvolumes": []}
        assert len([*judge_copies(objects, ["own"], "master", 0)]) == count


def test_check_names_a_plain_directory_above_its_claim():
    volume = LocalVolume("v", "own", "shop/db", GIB)
    assert [*judge_size(volume, GIB)] == []
    assert "2048 MiB of its 1024 MiB" in next(judge_size(volume, 2 * GIB)).cause
