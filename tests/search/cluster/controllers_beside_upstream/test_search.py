"""The search finds a planted difference, shrinks its case, and ignores a difference that upstream does not repeat."""

from collections.abc import Sequence
from dataclasses import replace

from tests.support.faults.virtual import EPOCH
from tests.support.oracle.differences import Judge
from tests.support.oracle.generated.case import Case
from tests.support.oracle.generated.search import GENERATORS, Search, generate
from tests.support.oracle.ours import run_ours
from tests.support.oracle.results import Result

FIRST, SECOND = ["add", "cm", "a", {"data": {"x": "1"}, "immutable": False}], ["add", "cm", "b"]
CASE = Case("cm", [SECOND, FIRST, ["delete", "cm", "b"]])


def run_without_data(cases: Sequence[Case], repetition: int) -> dict[str, Result]:
    """Stands in for an upstream that drops the data of ConfigMaps."""
    results = run_ours([case.to_scenario() for case in cases], EPOCH)
    for step in (step for result in results.values() for step in result.steps):
        for (obj,) in step.objects.values():
            obj.pop("data", None)
    return results


def test_a_difference_is_found_and_shrunk() -> None:
    search = Search(run_without_data, Judge([]))
    (finding,) = search.confirm(search.compare([CASE]), 1)
    assert finding.case.actions == [SECOND, FIRST]
    assert [line.partition(" ")[2] for line in finding.differences] == ['[1 add] cm/a .data.x: - | "1"']
    (smallest,) = search.shrink([finding], 2)
    assert smallest.case == replace(CASE, actions=[["add", "cm", "a", {"data": {"x": "1"}}]])


def test_a_difference_that_upstream_does_not_repeat_is_dropped() -> None:
    def run_unsteadily(cases: Sequence[Case], repetition: int) -> dict[str, Result]:
        return run_ours([case.to_scenario() for case in cases], EPOCH) if repetition else run_without_data(cases, 0)

    search = Search(run_unsteadily, Judge([]))
    suspects = search.compare([CASE])
    assert len(suspects) == 1 and search.confirm(suspects, 1) == []


def test_each_generator_creates_a_case_that_runs_to_its_end() -> None:
    cases = [generate(GENERATORS.index(generator)) for generator in dict.fromkeys(GENERATORS)]
    results = run_ours([case.to_scenario() for case in cases], EPOCH)
    for case in cases:
        steps = results[case.name].steps
        assert [step.label for step in steps] == [f"{i} {action[0]}" for i, action in enumerate(case.actions)]
        assert [step.value["rejected"] for step in steps[:2]] == [None, None], case.actions
        assert any(step.objects for step in steps), case.actions
