"""Reads the JUnit report of upstream's suite."""

import xml.etree.ElementTree as ElementTree
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Case:
    name: str
    outcome: str
    """`passed`, `failed` or `skipped`."""
    seconds: float
    text: str = ""


def read_junit(file: Path) -> tuple[Case, ...]:
    """Returns the results of the specs, or nothing if the suite was ended before it had written them."""
    try:
        tree = ElementTree.parse(file)
    except (FileNotFoundError, ElementTree.ParseError):
        return ()
    cases = []
    for element in tree.iter("testcase"):
        bad = [child for child in element if child.tag in ("failure", "error")]
        skipped = element.find("skipped")
        outcome = "failed" if bad else "skipped" if skipped is not None else "passed"
        said = bad[0].text if bad else skipped.get("message") if skipped is not None else ""
        cases.append(
            Case(
                element.get("name", ""),
                outcome,
                float(element.get("time") or 0),
                said or "",
            )
        )
    return tuple(cases)
