"""The recovery of interrupted moves."""

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.model.decisions.local_volumes import (
    InterruptedMove,
    LocalVolume,
    MoveFiles,
    check_loss,
    plan_recovery,
)

A = LocalVolume("a", "leaving", "default/a")


def build_move(bound_to: str | None) -> InterruptedMove:
    return InterruptedMove({}, A, "target", bound_to)


@pytest.mark.parametrize(
    ("bound_to", "places", "needs_update", "has_files", "has_loss"),
    [
        ("target", {"on_source", "on_target"}, False, True, False),
        ("target", {"on_source", "uploaded"}, True, True, False),
        ("leaving", {"on_source", "on_target", "uploaded"}, True, True, False),
        (None, {"on_source"}, True, True, False),
        (None, {"uploaded"}, False, True, False),
        ("target", {"uploaded"}, False, True, False),
        ("leaving", {"uploaded"}, False, True, True),
        ("leaving", {"on_target"}, False, False, True),
        ("target", set(), False, False, True),
    ],
)
def test_an_interrupted_move_continues_with_the_newest_files(
    bound_to: str | None, places: set[str], needs_update: bool, has_files: bool, has_loss: bool
) -> None:
    files = MoveFiles(*(place in places for place in MoveFiles._fields))
    recovery = plan_recovery(build_move(bound_to), files)
    assert (recovery.needs_update, recovery.has_files, bool(recovery.loss)) == (needs_update, has_files, has_loss)


@pytest.mark.parametrize(
    ("listed", "may_discard", "codes"),
    [([], True, []), ([], False, [Code.VOLUME_AT_RISK]), (["leaving"], True, [Code.VOLUME_AT_RISK])],
)
def test_a_loss_needs_consent_and_a_source_that_has_left(listed: list[str], may_discard: bool, codes: list) -> None:
    problem = check_loss(build_move("leaving"), "a loss", listed, may_discard=may_discard)
    assert find_codes(problem or "") == codes
