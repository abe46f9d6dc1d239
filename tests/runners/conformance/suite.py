"""Reads what `e2e.test` reports: its flags, the names of its specs, and the result of a spec.

The reports are JUnit files, which all releases of the suite write. A file lists all specs of the program. Those that
did not run are marked as skipped.
"""

import json
import re
from collections.abc import Container, Iterable, Sequence
from dataclasses import asdict, dataclass

from tests.runners.conformance.junit import Case

CONFORMANCE = "[Conformance]"
_ALONE = ("[Serial]", "[Disruptive]")
_REASON_LENGTH_MAX = 600

TOKEN_SECRETS_FLAG = "e2e-verify-service-account"
"""Only releases before 1.24 have this flag. They expect a Secret with a token for each ServiceAccount."""

_OPTIONAL_FLAGS = {
    TOKEN_SECRETS_FLAG: "false",
    "disable-log-dump": "true",
    "dump-logs-on-failure": "false",
}
"""Flags that only some releases know, with their values."""


@dataclass(frozen=True)
class Result:
    """The result of one run of a spec."""

    name: str
    outcome: str
    """`passed`, `failed`, `skipped` (by the spec itself), `timed out`, or `broken` if the program wrote no report."""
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


def plain_name(case: Case) -> str:
    """Returns the name of a spec from its test case. Newer releases add the type of the test: `[It] `."""
    return case.name.partition(".")[2].removeprefix("[It] ")


def select_specs(cases: Iterable[Case], more: Container[str] = ()) -> list[str]:
    """Returns the names of the conformance specs in the report of a dry run, and those of `more` that it contains."""
    return sorted({name for name in map(plain_name, cases) if CONFORMANCE in name or name in more})


def is_serial(name: str) -> bool:
    """Returns whether a spec disturbs others, and must run alone."""
    return any(tag in name for tag in _ALONE)


def focus(name: str) -> str:
    """Returns a regular expression in Go's syntax that selects only this spec."""
    return re.sub(r"([\\.+*?()|\[\]{}^$])", r"\\\1", name) + "$"


def optional_flags(usage: str) -> list[str]:
    """Returns the optional flags that a program knows. `usage` is the output of `e2e.test --help`."""
    known = set(re.findall(r"^ +--?([\w.-]+)", usage, re.M))
    return [f"--{flag}={value}" for flag, value in _OPTIONAL_FLAGS.items() if flag in known]


def judge(name: str, cases: Sequence[Case], is_late: bool) -> tuple[str, str]:
    """Returns the outcome and the reason of a run. `cases` is empty if the program wrote no report."""
    if is_late:
        return "timed out", ""
    case = next((case for case in cases if plain_name(case) == name), None)
    # A spec that the program did not select is marked as skipped, too, but has taken no time.
    if case is None or (case.outcome == "skipped" and not case.seconds):
        return "broken", ""
    return case.outcome, " ".join(case.text.split())[:_REASON_LENGTH_MAX]


def still_missing(names: Iterable[str], results: Iterable[Result]) -> list[str]:
    """Returns the specs that have not passed, and have not skipped themselves."""
    done = {result.name for result in results if result.outcome in ("passed", "skipped")}
    return [name for name in names if name not in done]
