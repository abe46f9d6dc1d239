"""The revocations that a restore adds to those of the backup."""

import json
from datetime import UTC, datetime

import pytest

from k8sfromscratch.core.lifecycle.keys import REVOCATIONS
from k8sfromscratch.provisioning.model.decisions.revocations import (
    merge_revocations,
    read_revocations,
    select_restored_revocations,
)

EARLY, LATE, NOW = (f"2027-01-0{day}T00:00:00Z" for day in (1, 2, 3))


def test_a_later_revocation_ends_an_exception() -> None:
    admitted = {"w": f"{EARLY} 9f86"}
    assert merge_revocations({"w": EARLY}, admitted) == admitted
    assert merge_revocations({"w": LATE}, admitted) == merge_revocations(admitted, {"w": LATE}) == {"w": LATE}


def test_each_trace_of_a_removed_node_keeps_it_out() -> None:
    copies = [
        {REVOCATIONS: json.dumps({"reused": EARLY}), "retired/removed-0a/kubelet-server-reused.key": ""},
        {"retired/removed-1b/kubelet-server-retired.key": "", "retired/3/kubelet-server-rotated.key": ""},
    ]
    now = datetime(2027, 1, 3, tzinfo=UTC)
    found = select_restored_revocations(copies, {"live": LATE}, ["saved", "stays"], ["stays", "reused"], now)
    assert found == {"reused": EARLY, "retired": NOW, "live": LATE, "saved": NOW}


@pytest.mark.parametrize("text", ["{", "[]"])
def test_a_damaged_record_is_reported(text: str) -> None:
    with pytest.raises(ValueError, match="is damaged"):
        read_revocations({REVOCATIONS: text})
