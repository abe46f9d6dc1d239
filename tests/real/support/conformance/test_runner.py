"""The runner of the conformance suite: it reads the suite's reports, limits the time of each spec and repeats failures.

A small program takes the place of `e2e.test`, which takes 15 minutes to build. It writes reports as Ginkgo does.
"""

import asyncio
import sys
from pathlib import Path

import pytest

from tests.runners.conformance import suite
from tests.runners.conformance.batches import Runner
from tests.runners.conformance.program import Program
from tests.runners.conformance.run import read_results
from tests.runners.conformance.suite import Result

SUITE = r"""
import os, pathlib, re, signal, sys, xml.etree.ElementTree as tree

SPECS = {
    "[sig-a] Pods (one, two) should run [Conformance]": "pass",
    "[sig-a] Pods (one, two) should run [Conformance] twice": "pass",
    "[sig-a] Pods [Serial] should fail once [Conformance]": "once",
    "[sig-a] Pods should always fail [Conformance]": "fail",
    "[sig-a] Pods should hang [Conformance]": "hang",
    "[sig-a] Pods should need more nodes [Conformance]": "skip",
    "[sig-a] Pods should be left out": "pass",
}
words = [word.lstrip("-").partition("=")[::2] for word in sys.argv[1:]]
flags, patterns = dict(words), [value for name, value in words if name == "ginkgo.focus"]
report = tree.Element("testsuite", name="Kubernetes e2e suite")
for name, action in SPECS.items():
    selected = any(re.search(pattern, "Kubernetes e2e suite " + name) for pattern in patterns)
    case = tree.SubElement(report, "testcase", name="[It] " + name, time="1" if selected else "0")
    if not selected or action == "skip":
        tree.SubElement(case, "skipped")
        continue
    mark = pathlib.Path(sys.argv[0]).with_name("mark")
    if action == "hang":
        signal.signal(signal.SIGINT, lambda *_: (print("namespace removed", flush=True), os._exit(1)))
        signal.pause()
    if action == "fail" or action == "once" and not mark.exists():
        tree.SubElement(case, "failure", type="Failure").text = "expected\n   2 pods"
    if action == "once":
        mark.touch()
tree.ElementTree(report).write(pathlib.Path(flags["report-dir"]) / "junit_01.xml")
"""


@pytest.fixture
def program(tmp_path: Path) -> Program:
    file = tmp_path / "e2e.test"
    file.write_text(f"#!{sys.executable}\n{SUITE}")
    file.chmod(0o755)
    return Program(file, ())


def names(results: list[Result], outcome: str) -> list[str]:
    return sorted(result.name for result in results if result.outcome == outcome)


def test_failures_run_once_more_and_remain_for_the_next_run(program: Program, tmp_path: Path) -> None:
    ending = [name for name in suite.select_specs(program.list_specs(), {"why": ["left out"]}) if "hang" not in name]
    results = asyncio.run(Runner(program, tmp_path, limit_s=300.0).run_all(ending, 2))
    assert names(results, "passed") == [
        "[sig-a] Pods (one, two) should run [Conformance]",
        "[sig-a] Pods (one, two) should run [Conformance] twice",
        "[sig-a] Pods [Serial] should fail once [Conformance]",
    ]
    assert names(results, "skipped") == ["[sig-a] Pods should need more nodes [Conformance]"]
    [failed] = [result for result in results if result.outcome == "failed"]
    assert failed.reason == "expected 2 pods"
    recorded = read_results(tmp_path)
    assert len(recorded) == 7, "two specs have run twice"
    assert suite.still_missing(ending, recorded) == [failed.name]


def test_a_spec_that_exceeds_its_time_limit_removes_its_objects(program: Program, tmp_path: Path) -> None:
    name = "[sig-a] Pods should hang [Conformance]"
    (late,) = asyncio.run(Runner(program, tmp_path, limit_s=10.0).run_batch([name]))
    assert late.outcome == "broken"
    assert "namespace removed" in (tmp_path / "logs" / late.log).read_text()
