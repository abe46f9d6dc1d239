"""Generates docs/conformance.md from the results of one commit and from tests/runners/conformance/behaviors.yaml:

python -m tests.runners.conformance.page .conformance/COMMIT
"""

import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch import __version__
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners.conformance.suite import CONFORMANCE, Result, read_results

BEHAVIORS = ROOT / "tests/runners/conformance/behaviors.yaml"
PAGE = ROOT / "docs" / "conformance.md"

_HEAD = """# Conformance

This page lists the specs of Kubernetes' conformance suite, and their results with this project. Its tables are generated.

The suite is the program `e2e.test`. These results are from release 1.20.2, built from Debian's source package, with {total}
specs. `make conformance` also accepts the program of another release:

<!-- not run: takes hours, and needs a program that takes 15 minutes to build -->
```sh
sudo make lab
sudo make conformance E2E_TEST=../kubernetes/_output/bin/e2e.test
.venv/bin/python -m tests.runners.conformance.page .conformance/$(git rev-parse --short HEAD)
```

Each spec runs in its own process, with a time limit. Failures run once more, alone. If the lab's machines reach no
registry, copy the images of the specs to them with `kfs image load`. In `E2E_FLAGS`, pass a kubectl of the suite's release
(`--kubectl=PATH`) and the apiserver's URL (`--host=URL`).

Untested: no test runs these commands as written.

## Results

These are the results of version {version}, on a lab with one master and two workers. The specs' images were
rebuilt from the same source and from Debian's packages. The runner creates the token Secrets that suites before 1.24 expect.

| specs | number | passed | of these, after a failure | failed | skipped |
|---|---|---|---|---|---|
{sums}
The further specs are not part of the conformance suite, but apply to a lab. `tests/runners/conformance/more_specs.txt` lists them.
"""
_NOT_PASSED = """
## Specs that do not pass

| spec | result | reason |
|---|---|---|
"""
_PASSED = """
## Specs that pass

| spec | passed runs |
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

These specs are in the conformance list of Kubernetes 1.37, but not in that of 1.20. We have not run the suite of 1.37.
Each row names a related test in `tests/`. Some check only a part of the behavior, or use another kind of object.

| spec | related test |
|---|---|
"""


def short_name(spec: str) -> str:
    """Returns the name of a spec without its tags, escaped for a table: `Pods should run`."""
    return _escape(" ".join(re.sub(r"\[[^\]]*\]", " ", spec).split()))


def page(version: str, specs: Sequence[str], results: Sequence[Result], behaviors: Mapping[str, Any]) -> str:
    """Returns the page. Raises ValueError if a spec has not run, or has neither passed nor a reason."""
    outcomes: dict[str, list[str]] = {spec: [] for spec in sorted(specs, key=short_name)}
    for result in results:
        if result.name in outcomes:
            outcomes[result.name].append(result.outcome)
    if missing := [spec for spec, own in outcomes.items() if not own]:
        raise ValueError(f"{len(missing)} specs have not run, such as: {missing[0]}")
    reasons = {_escape(name): _escape(why) for why, names in behaviors["not_passed"].items() for name in names}
    others = [(short_name(spec), own[-1]) for spec, own in outcomes.items() if own[-1] != "passed"]
    if unexplained := [name for name, _ in others if name not in reasons]:
        raise ValueError(f"add a reason to `not_passed` in {BEHAVIORS.name} for: {'; '.join(unexplained)}")
    required = [own for spec, own in outcomes.items() if CONFORMANCE in spec]
    further = [own for spec, own in outcomes.items() if CONFORMANCE not in spec]
    text = _HEAD.format(
        total=len(required), version=version, sums=_count("conformance", required) + _count("further", further)
    )
    text += _NOT_PASSED + "".join(f"| {name} | {outcome} | {reasons[name]} |\n" for name, outcome in others)
    text += _PASSED + "".join(
        f"| {short_name(spec)} | {own.count('passed')} of {len(own)} |\n"
        for spec, own in outcomes.items()
        if own[-1] == "passed"
    )
    text += _REMOVED + "".join(f"| {_escape(name)} | {_escape(why)} |\n" for name, why in behaviors["removed"].items())
    pairs = sorted((_escape(name), test) for test, names in behaviors["added"].items() for name in names)
    text += _ADDED + "".join(f"| {name} | `{test.removeprefix('tests/')}` |\n" for name, test in pairs)
    return text


def _escape(text: str) -> str:
    return re.sub(r"([|*<>\[\]_`])", r"\\\1", text)


def _count(label: str, outcomes: Sequence[Sequence[str]]) -> str:
    """Returns a row of the summary. `outcomes` has the outcomes of each spec, oldest first."""
    passed = [own for own in outcomes if own[-1] == "passed"]
    repeated, skipped = sum(len(set(own)) > 1 for own in passed), sum(own[-1] == "skipped" for own in outcomes)
    failed = len(outcomes) - len(passed) - skipped
    return f"| {label} | {len(outcomes)} | {len(passed)} | {repeated} | {failed} | {skipped} |\n"


def main(argv: Sequence[str]) -> None:
    if len(argv) != 1:
        sys.exit(__doc__)
    folder = Path(argv[0]).resolve()
    if "+" in folder.name:
        sys.exit(f"{folder} has the results of uncommitted changes: commit them, and run the specs again")
    try:
        results = read_results((folder / "results.jsonl").read_text().splitlines())
        names = (folder / "specs.txt").read_text().splitlines()
        PAGE.write_text(page(__version__, names, results, yaml.safe_load(BEHAVIORS.read_text())))
    except (OSError, ValueError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main(sys.argv[1:])
