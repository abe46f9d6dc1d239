"""Collects the results of a release's test runs, and writes docs/test_results.md.

    python -m tests.runners.results .nightly/results.json .soak/results.json

`results.csv` has one row for each run of a group, in the order of the runs. The first row names the release candidate.
It is that of `.ci/run`, and is written by hand, like the causes of failures.
"""

import csv
import sys
from collections.abc import Sequence
from dataclasses import astuple, dataclass, fields
from pathlib import Path

from pydantic import TypeAdapter

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import nightly, soak
from tests.runners.long_run import Progress

FILE, PAGE = Path(__file__).with_suffix(".csv"), ROOT / "docs" / "test_results.md"
_HEAD = """\
# Test results

These are the results of the release candidate, commit {candidate}, on Debian 12 with two cores and without KVM.
A group that failed ran again after the fix. Several groups shared the machine, so each is faster alone.
[Make a release](contributing/release.md) describes how this page is generated.
"""


@dataclass(frozen=True)
class Run:
    group: str
    started: str
    commit: str
    result: str
    minutes: int
    tests: str
    """pytest's counts, such as `40 passed, 2 skipped`. Empty for other programs."""
    cause: str = ""


def add_runs(runs: Sequence[Run], progress: Progress) -> list[Run]:
    """Appends the groups of `progress`, except those that were added before."""
    found, started = list(runs), f"{progress.started:%Y-%m-%d %H:%M}"
    for key, steps in progress.finished.items():
        if any((run.group, run.started) == (key, started) for run in runs):
            continue
        result = next((step.outcome for step in steps if step.outcome != "passed"), "passed")
        counts = {word: sum(step.count(word) for step in steps) for word in ("passed", "failed", "skipped")}
        tests = ", ".join(f"{count:,} {word}" for word, count in counts.items() if count)
        found.append(Run(key, started, progress.version, result, round(sum(s.seconds for s in steps) / 60), tests))
    return found


def render_page(runs: Sequence[Run]) -> str:
    """Lists every group, also those without a result. Counts and minutes are those of a group's last run."""
    commands = {
        ".ci/run": {"ci": "`make check`, `make test` and `make e2e`"},
        "make nightly": {group.key: group.name for group in nightly.plan("qemu")},
        "make soak": {group.key: group.name for group in soak.plan()},
    }
    candidate = runs[0].commit
    lines = [_HEAD.format(candidate=candidate)]
    for command, groups in commands.items():
        lines += [f"## {command}\n", "| group | what | candidate | repeated | tests | minutes |", "|---" * 6 + "|"]
        for key, name in groups.items():
            own = [run for run in runs if run.group == key]
            first = ", ".join(run.result for run in own if run.commit == candidate) or "not run"
            later = ", ".join(f"{run.result} at {run.commit}" for run in own if run.commit != candidate)
            last = f"{own[-1].tests} | {own[-1].minutes}" if own else " | "
            lines.append(f"| `{key}` | {name} | {first} | {later} | {last} |")
        lines.append("")
    if failed := [run for run in runs if run.result != "passed"]:
        lines += ["## Causes of the failures\n", *(f"- `{run.group}`: {run.cause or 'Unknown.'}" for run in failed), ""]
    return "\n".join(lines)


def read_runs() -> list[Run]:
    with FILE.open(newline="") as file:
        return TypeAdapter(list[Run]).validate_python(list(csv.DictReader(file)))


def main(files: Sequence[str]) -> None:
    runs = read_runs()
    for name in files:
        runs = add_runs(runs, Progress.model_validate_json(Path(name).read_bytes()))
    with FILE.open("w", newline="") as file:
        csv.writer(file, lineterminator="\n").writerows([[field.name for field in fields(Run)], *map(astuple, runs)])
    PAGE.write_text(render_page(runs))


if __name__ == "__main__":
    main(sys.argv[1:])
