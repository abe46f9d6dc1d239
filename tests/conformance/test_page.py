"""The page about conformance names existing tests, and counts the results of each spec."""

import ast
from collections import Counter
from pathlib import Path

import yaml

from tests.runners.conformance.page import BEHAVIORS, page
from tests.runners.conformance.suite import Result

ROOT = Path(__file__).resolve().parents[2]


def test_each_behavior_is_listed_once_with_an_existing_test() -> None:
    behaviors = yaml.safe_load(BEHAVIORS.read_text())
    names = [name for group in behaviors["added"].values() for name in group]
    assert [name for name, count in Counter(names).items() if count > 1] == []
    for test in behaviors["added"]:
        file, _, function = test.partition("::")
        statements = ast.parse((ROOT / file).read_text()).body
        assert function in {getattr(statement, "name", "") for statement in statements}, test


def test_the_page_counts_results() -> None:
    specs = [
        "[sig-a] Pods should run [Conformance]",
        "[sig-a] Pods should *not* stop",
        "[sig-a] Old [Conformance]",
        "[sig-a] Bytes",
    ]
    results = [Result(specs[0], outcome, 1.0, "a.log") for outcome in ("failed", "passed")]
    results.append(Result(specs[3], "failed", 1.0, "b.log"))
    lists = {"outdated": {"Bytes": "other bytes"}, "removed": {"Old": "replaced"}, "added": {"tests/a.py::b": ["New"]}}
    text = page(specs, results, lists)
    assert "| Pods should run | 1 of 2 | passed |" in text
    assert r"| Pods should \*not\* stop | 0 of 0 | not run |" in text
    assert "3 of the 4 specs still apply" in text
    assert (
        "**1 have passed**, 0 of them at least\ntwice. 0 have only failed, 1 cannot pass (see below), and 1 have not run yet."
        in text
    )
    assert "| New | `a.py::b` |" in text
