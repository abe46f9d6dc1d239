"""The page about conformance names existing tests, and counts the results of each spec."""

import ast
from collections import Counter
from pathlib import Path

import pytest
import yaml

from tests.runners.conformance.page import BEHAVIORS, page
from tests.runners.conformance.suite import Result

ROOT = Path(__file__).resolve().parents[4]


def test_each_behavior_is_listed_once_with_an_existing_test() -> None:
    behaviors = yaml.safe_load(BEHAVIORS.read_text())
    names = [name for group in behaviors["added"].values() for name in group]
    assert [name for name, count in Counter(names).items() if count > 1] == []
    for test in behaviors["added"]:
        file, _, function = test.partition("::")
        statements = ast.parse((ROOT / file).read_text()).body
        assert function in {getattr(statement, "name", "") for statement in statements}, test


SPECS = ["[sig-a] Pods should run [Conformance]", "[sig-a] Pods should *not* stop", "[sig-a] Bytes [Conformance]"]
LISTS = {"not_passed": {"other bytes": ["Bytes"]}, "removed": {"Old": "replaced"}, "added": {"tests/a.py::b": ["New"]}}


def build_results(*outcomes: str) -> list[Result]:
    """Each text contains the outcomes of one spec."""
    return [
        Result(spec, each, 1.0, "a.log") for spec, text in zip(SPECS, outcomes, strict=True) for each in text.split()
    ]


def test_the_page_counts_the_results_of_a_version() -> None:
    text = page("0.37.1", SPECS, build_results("failed passed", "passed", "failed failed"), LISTS)
    assert "results of version 0.37.1" in text
    assert "| conformance | 2 | 1 | 1 | 1 | 0 |\n| further | 1 | 1 | 0 | 0 | 0 |" in text
    assert "| Pods should run | 1 of 2 |" in text
    assert r"| Pods should \*not\* stop | 1 of 1 |" in text
    assert "| Bytes | failed | other bytes |" in text
    assert "| New | `a.py::b` |" in text


@pytest.mark.parametrize(
    ("first", "message"), [("", "1 specs have not run"), ("passed failed", "for: Pods should run")]
)
def test_each_spec_needs_a_result_and_each_failure_a_reason(first: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        page("0.37.1", SPECS, build_results(first, "passed", "failed"), LISTS)
