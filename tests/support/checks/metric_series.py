"""Checks that a component serves the series that published alerts and dashboards use.

`tests/support/checks/mixin_series.yaml` lists them.
"""

from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import yaml
from prometheus_client.parser import text_string_to_metric_families

FILE = Path(__file__).with_name("mixin_series.yaml")
Problems = dict[str, str]
"""Series -> what is wrong with it."""


@cache
def load_series() -> Any:
    return yaml.safe_load(FILE.read_text())


def check_series(job: str, text: str) -> Problems:
    """Returns the problems of a component's answer at /metrics. `job` is a key of `components` in the file.

    Series that the file marks as missing must be missing, so that nobody forgets to remove the mark.
    """
    listed = load_series()
    served = _read_labels(text)
    missing = listed["missing"].get(job, ())
    problems = _find_problems(listed["components"][job], served, set(listed["can_be_empty"].get(job, ())))
    marked = {name: "exists: remove it from `missing`" for name in missing if name not in problems}
    return {**{name: why for name, why in problems.items() if name not in missing}, **marked}


def _find_problems(
    wanted: Mapping[str, Sequence[str]], served: Mapping[str, set[str] | None], can_be_empty: set[str]
) -> Problems:
    problems = {}
    for name, labels in wanted.items():
        found = served.get(name)
        if found is None:
            if name not in can_be_empty:
                problems[name] = "has no samples" if name in served else "does not exist"
        elif lacking := set(labels) - found:
            problems[name] = f"lacks the labels {', '.join(sorted(lacking))}"
    return problems


def _read_labels(text: str) -> dict[str, set[str] | None]:
    """Returns the labels of each series, or None for a series without samples. Histograms have one entry."""
    found: dict[str, set[str] | None] = {}
    for family in text_string_to_metric_families(text):
        name = f"{family.name}_total" if family.type == "counter" else family.name
        labels = [set(sample.labels) - {"le"} for sample in family.samples if not sample.name.endswith("_created")]
        found[name] = set.intersection(*labels) if labels else None
    return found
