"""Our controllers and our scheduler produce the results that were recorded from upstream's.

`python -m tests.runners.oracle replay NAME` runs single scenarios.
"""

from collections.abc import Callable
from functools import cache

import pytest

from tests.support.oracle.catalog import THEMES, list_scenarios, locate_recording, replay
from tests.support.oracle.differences import Judge
from tests.support.oracle.results import read_results

Replay = Callable[[str], dict[str, list[str]]]


@pytest.fixture(scope="module")
def judge() -> Judge:
    return Judge.load()


@pytest.fixture(scope="module")
def replay_once(judge: Judge) -> Replay:
    return cache(lambda theme: replay(theme, judge))


@pytest.mark.parametrize(("theme", "name"), [(theme, each.name) for theme in THEMES for each in list_scenarios(theme)])
def test_a_scenario_has_the_recorded_result(replay_once: Replay, theme: str, name: str) -> None:
    differences = replay_once(theme)[name]
    assert not differences, "upstream's value | ours\n" + "\n".join(differences)


def test_every_deviation_explains_a_difference(replay_once: Replay, judge: Judge) -> None:
    for theme in THEMES:
        replay_once(theme)
    assert judge.list_unused() == [], "remove these expressions from deviations.yaml"


@pytest.mark.parametrize("theme", THEMES)
def test_every_recording_is_complete_and_has_a_scenario(theme: str) -> None:
    recorded = read_results(locate_recording(theme))
    assert sorted(recorded) == sorted(each.name for each in list_scenarios(theme))
    assert [name for name in recorded if any(step.label == "stopped by" for step in recorded[name].steps)] == []
