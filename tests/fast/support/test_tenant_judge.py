"""The runner of the hostile tenant reports slow components, and ignores a single jump of a linear cost."""

from collections.abc import Callable
from typing import cast

import pytest

from tests.runners import hostile_tenant
from tests.support.tenant.cases import Answer
from tests.support.tenant.combinations import generate_combinations
from tests.support.tenant.processes import Cluster, Work

SIZE_BYTES = 65536


def build_steps(processor_s: float, *, turn_s: float = 0, status: int = 201) -> hostile_tenant.Steps:
    return {"create": (Answer(status, b""), {"apiserver": Work(processor_s, turn_s, "", "", 0)})}


@pytest.mark.parametrize(
    ("cost_s", "is_reported"),
    [(lambda size: size**2, True), (lambda size: size if size < 1 else 2 * size, False)],
    ids=["quadratic", "one jump"],
)
def test_a_larger_size_confirms_only_a_cost_that_keeps_growing(
    cost_s: Callable[[float], float], is_reported: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hostile_tenant, "play", lambda cluster, case, size: build_steps(cost_s(size / SIZE_BYTES)))
    steps, case = build_steps(cost_s(1)), next(generate_combinations())
    faults = hostile_tenant.judge(build_steps(cost_s(0.25)), steps, 1)
    assert faults
    assert bool(hostile_tenant.confirm(cast(Cluster, None), case, SIZE_BYTES, steps, faults)) == is_reported


def test_a_long_turn_counts_although_the_larger_object_was_rejected() -> None:
    faults = hostile_tenant.judge(build_steps(2, turn_s=1.5), build_steps(0.1, status=413), 1)
    assert faults["create", "apiserver"].startswith("one turn takes 1.500 s")
