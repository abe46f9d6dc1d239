"""Generates docs/conformance.md from the results of runs and from tests/conformance/behaviors.yaml:

python -m tests.runners.conformance.page .conformance
"""

import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.conformance.suite import Result, read_results

BEHAVIORS = ROOT / "tests" / "conformance" / "behaviors.yaml"
PAGE = ROOT / "docs" / "conformance.md"

_HEAD = """# Conformance

This page lists the specs of Kubernetes' conformance suite, and their results with this project. It is generated.

The suite is the program `e2e.test`. The newest release whose complete source Debian packages is 1.20.2, with {total}
specs. `make conformance` also accepts the program of another release:

<!-- not run: takes hours, and needs a program that takes 15 minutes to build -->
```sh
sudo make lab
make conformance E2E_TEST=../kubernetes/_output/bin/e2e.test
.venv/bin/python -m tests.runners.conformance.page .conformance
```

Each spec runs in its own process, with a time limit. Failures run once more, alone. If the lab's machines reach no
registry, copy the images of the specs to them with `kfs image load`.

## Results

{applicable} of the {total} specs still apply to Kubernetes 1.37. Of these, **{passed} have passed**, {often} of them at least
twice. {failed} have only failed, {outdated} cannot pass (see below), and {missing} have not run yet.

| spec | passed | last result |
|---|---|---|
"""
_OUTDATED = """
## Specs that cannot pass

Kubernetes 1.37 has the behavior that these specs check, but the program of 1.20 fails with each server of this release.

| spec | reason |
|---|---|
"""
_REMOVED = """
## Specs that no longer apply

The list of Kubernetes 1.37 does not contain these specs of 1.20.

| spec | reason |
|---|---|
"""
_ADDED = """
## Specs that are newer than 1.20

Only the list of Kubernetes 1.37 contains these specs. A test of this repository checks each behavior or its main part.

| spec | test |
|---|---|
"""


def short_name(spec: str) -> str:
    """Returns the name of a spec without its tags, escaped for a table: `Pods should run`."""
    return _escape(" ".join(re.sub(r"\[[^\]]*\]", " ", spec).split()))


def page(specs: Sequence[str], results: Sequence[Result], behaviors: Mapping[str, Any]) -> str:
    """Returns the page. `specs` are all conformance specs of the program, also those that have not run."""
    outcomes: dict[str, list[str]] = {spec: [] for spec in specs}
    for result in results:
        if result.name in outcomes:
            outcomes[result.name].append(result.outcome)
    removed, outdated = ({_escape(name) for name in behaviors[key]} for key in ("removed", "outdated"))
    applicable = [spec for spec in specs if short_name(spec) not in removed]
    failed = [spec for spec in applicable if outcomes[spec] and "passed" not in outcomes[spec]]
    rows = ""
    for spec in sorted(specs, key=short_name):
        own = outcomes[spec]
        rows += f"| {short_name(spec)} | {own.count('passed')} of {len(own)} | {own[-1] if own else 'not run'} |\n"
    text = _HEAD.format(
        total=len(specs),
        applicable=len(applicable),
        passed=sum("passed" in outcomes[spec] for spec in applicable),
        often=sum(outcomes[spec].count("passed") > 1 for spec in applicable),
        failed=sum(short_name(spec) not in outdated for spec in failed),
        outdated=sum(short_name(spec) in outdated for spec in failed),
        missing=sum(not outcomes[spec] for spec in applicable),
    )
    text += rows
    for head, key in ((_OUTDATED, "outdated"), (_REMOVED, "removed")):
        text += head + "".join(f"| {_escape(name)} | {_escape(why)} |\n" for name, why in behaviors[key].items())
    pairs = sorted((_escape(name), test) for test, names in behaviors["added"].items() for name in names)
    text += _ADDED + "".join(f"| {name} | `{test.removeprefix('tests/')}` |\n" for name, test in pairs)
    return text


def _escape(text: str) -> str:
    return re.sub(r"([|*<>\[\]_`])", r"\\\1", text)


def main(directories: Sequence[str]) -> None:
    """Writes the page. The results of a later directory are newer."""
    folders = [Path(name) for name in directories]
    results = [result for each in folders for result in read_results((each / "results.jsonl").read_text().splitlines())]
    names = (folders[-1] / "specs.txt").read_text().splitlines()
    PAGE.write_text(page(names, results, yaml.safe_load(BEHAVIORS.read_text())))


if __name__ == "__main__":
    main(sys.argv[1:])
