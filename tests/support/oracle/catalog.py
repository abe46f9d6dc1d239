"""Finds the scenarios of `tests/support/oracle/scenarios` and their recorded results. Each module there is a theme."""

import importlib
import re
from collections import defaultdict
from datetime import datetime
from pathlib import Path

from tests.support.oracle.differences import Judge
from tests.support.oracle.ours import run_ours
from tests.support.oracle.results import read_results
from tests.support.oracle.trial import Scenario

FOLDER = Path(__file__).parent
THEMES = sorted(path.stem for path in (FOLDER / "scenarios").glob("*.py"))


def locate_recording(theme: str) -> Path:
    return FOLDER / "recorded" / f"{theme}.jsonl"


def list_scenarios(theme: str, pattern: str = "") -> list[Scenario]:
    """Returns the scenarios among a module's variables, and those in its list `SCENARIOS`."""
    variables = vars(importlib.import_module(f"tests.support.oracle.scenarios.{theme}"))
    values = (*variables.values(), *variables.get("SCENARIOS", ()))
    return [each for each in values if isinstance(each, Scenario) and re.search(pattern, each.name)]


def replay(theme: str, judge: Judge, pattern: str = "", seed: int = 0) -> dict[str, list[str]]:
    """Runs scenarios with our components, and returns the unexplained differences of each.

    Schedules depend on the date, so the virtual clock begins at the time of the recording. The scenarios that were
    recorded in the same hour share a control plane.
    """
    recorded, differences = read_results(locate_recording(theme)), {}
    by_hour: defaultdict[datetime, list[Scenario]] = defaultdict(list)
    for scenario in list_scenarios(theme, pattern):
        if scenario.name in recorded:
            by_hour[recorded[scenario.name].started_at.replace(minute=0, second=0)].append(scenario)
        else:
            differences[scenario.name] = [f"run: python -m tests.runners.oracle record '^{scenario.name}$'"]
    for scenarios in by_hour.values():
        start = min(recorded[each.name].started_at for each in scenarios)
        for name, result in run_ours(scenarios, start, seed).items():
            differences[name] = judge.compare(name, recorded[name], result)
    return differences
