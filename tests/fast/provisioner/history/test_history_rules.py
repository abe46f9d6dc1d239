"""The stored history, the rule for outdated files, and the comparison of plans."""

from dataclasses import replace

import pytest

from k8sfromscratch.core.lifecycle.keys import HISTORY
from k8sfromscratch.provisioning.history.decisions import entries, review
from k8sfromscratch.provisioning.history.decisions.entries import Entry, Origin, Standing, explain_outdated
from k8sfromscratch.provisioning.plan import Change, Plan

STORED = (
    '{"format": 1, "deployments": [{"number": 7, "time": "2027-03-01T12:00:00Z", "user": "alice", "command": "apply",'
    ' "origin": {"inputs": "i", "commit": "c", "uncommitted": ["u"]}, "is_partial": false, "result": "succeeded",'
    ' "changes": [["cluster", "delete", "Namespace/shop"]], "omitted": 2}]}'
)
ENTRY = Entry(7, "2027-03-01T12:00:00Z", "alice", "apply", Origin("i", "c", ("u",)))
CLEAN, DIRTY, WITHOUT_GIT = Origin("i", "c"), Origin("i", "c", ("u",)), Origin("i")


def test_the_first_format_opens() -> None:
    changes = (("cluster", "delete", "Namespace/shop"),)
    assert entries.read_entries({HISTORY: STORED}) == [replace(ENTRY, result="succeeded", changes=changes, omitted=2)]
    assert entries.read_entries({}) == []


@pytest.mark.parametrize("text", ["", "[]", '{"format": 2, "deployments": []}', '{"format": 1, "deployments": [{}]}'])
def test_a_damaged_or_newer_history_does_not_count_as_empty(text: str) -> None:
    with pytest.raises(ValueError, match=HISTORY):
        entries.read_entries({HISTORY: text})


def test_many_deployments_of_watch_do_not_displace_the_deployed_commit() -> None:
    later = [replace(ENTRY, number=number, origin=Origin()) for number in range(8, 300)]
    kept = entries.read_entries({HISTORY: entries.format_entries([ENTRY, *later])})
    assert kept == [ENTRY, *later[-entries.ENTRIES_MAX :]]


def test_an_entry_and_a_summary_name_all_deletions() -> None:
    steps = [("cluster", action, f"ConfigMap/{number}") for action in ("create", "delete") for number in range(80)]
    closed = entries.close_entry(ENTRY, "succeeded", steps, "cluster")
    assert {*steps[80:]} < {*closed.changes} and closed.omitted == 80 - entries.CHANGES_MAX
    (line,) = Plan(tuple(Change(*step) for step in steps)).summarize()
    assert "create (80)" in line and line.count("delete ConfigMap/") == 80


@pytest.mark.parametrize(
    ("deployed", "own", "reason"),
    [
        (CLEAN, Standing(Origin("x", "d"), is_based=False, has_commit=True), None),
        (CLEAN, Standing(Origin("i", "b"), is_based=True), "does not contain the commit c of deployment 7 by alice"),
        (DIRTY, Standing(Origin("x", "c"), is_based=False, has_commit=True), "Ask alice to commit"),
        (DIRTY, Standing(Origin("x", "c"), is_based=True, has_commit=True), None),
        (DIRTY, Standing(Origin("i", "d"), is_based=False, has_commit=True), None),
        (DIRTY, Standing(Origin("x", "e"), is_based=False, has_commit=True, versions=frozenset("uv")), None),
        (CLEAN, Standing(Origin("x"), is_based=True), "Git does not know it"),
        (CLEAN, Standing(Origin("x"), is_based=True, may_lack_git=True), None),
        (CLEAN, Standing(Origin("i"), is_based=False), None),
        (WITHOUT_GIT, Standing(Origin("x"), is_based=True), None),
        (WITHOUT_GIT, Standing(Origin("i", "c"), is_based=False), None),
        (WITHOUT_GIT, Standing(Origin("x"), is_based=False), "has not based its file on deployment 7"),
        (WITHOUT_GIT, Standing(Origin("x", "c"), is_based=False), "has not based its file on deployment 7"),
    ],
)
def test_only_files_that_could_undo_a_deployment_are_refused(
    deployed: Origin, own: Standing, reason: str | None
) -> None:
    found = explain_outdated(replace(ENTRY, origin=deployed), own)
    assert found is None if reason is None else reason in found


def test_items_are_compared_by_their_digests() -> None:
    deployed = {"setting swap": "1", "Secret/a": "1", "Secret/b": "1", "Secret/c": "1"}
    found = review.compare_items(deployed, {"Secret/a": "1", "Secret/b": "2", "user bob": "1"})
    assert [" ".join(change) for change in found] == [
        "update Secret/b",
        "delete Secret/c",
        "update setting swap",
        "create user bob",
    ]


def test_a_complete_plan_must_be_the_same_again() -> None:
    line = ("cluster", "update", "Secret/a", "data.x")
    assert review.list_differences([line], [line]) == []
    assert review.list_differences([line], [(*line[:3], "data.y")]) == [
        "not reviewed: cluster: update Secret/a (data.y)",
        "no longer needed: cluster: update Secret/a (data.x)",
    ]


@pytest.mark.parametrize(
    ("reviewed", "present", "is_allowed"),
    [
        ("create Secret/a", "update Secret/a", True),
        ("delete Secret/a", "forget Secret/a", True),
        ("update Secret/a", "replace Secret/a", False),
        ("update Secret/a", "delete Secret/a", False),
        ("update setting swap", "delete the earlier Secret/a (to create it again)", False),
        ("update setting swap", "update Secret/b", False),
        ("update setting swap", "create user eve", False),
        ("update setting swap", "restart kubelet.service", True),
        ("update setting manifests", "restart kubelet.service", False),
        ("update Secret/a", "restart kubelet.service", False),
    ],
)
def test_a_plan_without_the_keys_allows_only_its_changes_and_their_effects(
    reviewed: str, present: str, is_allowed: bool
) -> None:
    first, second = (("cluster", *text.split(" ", 1), "") for text in (reviewed, present))
    assert (review.list_unreviewed([first], ["Secret/a", "Secret/b"], [second]) == []) == is_allowed
