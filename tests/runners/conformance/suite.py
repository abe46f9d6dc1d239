"""Selects the specs of `e2e.test`, and reads their results.

The reports are JUnit files. A file lists all specs of the program. Those that did not run are marked as skipped.
"""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass

from tests.runners.conformance.junit import Case

CONFORMANCE = "[Conformance]"
AUTOSCALING = "[sig-autoscaling]"
DONE = ("passed", "skipped")
_SPEC = "[It] "
_ALONE = ("[Serial]", "[Disruptive]")
_REASON_LENGTH_MAX = 600
_VERSIONS = re.compile(r" \[\w+: \[[^\]]*\]\]$")
"""A report adds the releases that a spec needs to its name: `[kubelet: [>=1.33]]`."""

Reasons = Mapping[str, Sequence[str]]
"""Regular expressions for names of specs, by a reason that applies to these specs."""


@dataclass(frozen=True)
class Result:
    """The result of one run of a spec."""

    name: str
    outcome: str
    """`passed`, `failed`, `skipped` (by the spec itself), or `broken` if its process ended before the spec did."""
    seconds: float
    log: str
    """Name of the log file in the folder `logs`."""
    reason: str = ""
    """Begin of the message of a failed or skipped spec."""

    def line(self) -> str:
        return json.dumps(asdict(self)) + "\n"


def read_results(lines: Iterable[str]) -> list[Result]:
    """Reads a file of `Result.line`s, oldest first."""
    return [Result(**json.loads(line)) for line in lines]


def index_specs(cases: Iterable[Case]) -> dict[str, Case]:
    """Returns the cases that are specs, by their names. The others prepare or end the suite."""
    return {case.name.removeprefix(_SPEC): case for case in cases if case.name.startswith(_SPEC)}


def find_reason(name: str, reasons: Reasons) -> str:
    """Returns the first reason that applies to a spec, or ""."""
    return next((why for why, patterns in reasons.items() if any(re.search(each, name) for each in patterns)), "")


def select_specs(names: Iterable[str], left_out: Reasons) -> list[str]:
    """No reason leaves out a conformance spec."""
    return [name for name in names if CONFORMANCE in name or not find_reason(name, left_out)]


def is_serial(name: str) -> bool:
    """Returns whether a spec disturbs others, and must run alone."""
    return any(tag in name for tag in _ALONE)


def needs_processors(name: str) -> bool:
    """Returns whether a spec causes load for several minutes, and fails if it gets less than it wants."""
    return AUTOSCALING in name and not is_serial(name)


def focus(name: str) -> str:
    """Returns a regular expression in Go's syntax that selects only this spec."""
    return re.sub(r"([\\.+*?()|\[\]{}^$])", r"\\\1", _VERSIONS.sub("", name)) + "$"


def judge(name: str, case: Case | None, log: str) -> Result:
    """`case` is None if the program wrote no report."""
    # A spec that the program did not begin is marked as skipped, too, but has taken no time.
    if case is None or (case.outcome == "skipped" and not case.seconds):
        return Result(name, "broken", 0, log)
    return Result(name, case.outcome, round(case.seconds, 1), log, " ".join(case.text.split())[:_REASON_LENGTH_MAX])


def still_missing(names: Iterable[str], results: Iterable[Result]) -> list[str]:
    """Returns the specs that have not passed, and have not skipped themselves."""
    done = {result.name for result in results if result.outcome in DONE}
    return [name for name in names if name not in done]
