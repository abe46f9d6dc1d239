"""The runner of the conformance suite: it reads the suite's reports, limits the time of each spec and repeats failures.

A small program takes the place of `e2e.test`, which takes 15 minutes to build. It writes reports as Ginkgo does.
"""

import asyncio
import sys
from pathlib import Path

import pytest

from tests.runners.conformance import suite
from tests.runners.conformance.run import Program, Runner, main, read_version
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
flags = dict(word.lstrip("-").partition("=")[::2] for word in sys.argv[1:])
if "help" in flags:
    sys.exit("Usage:\n  -disable-log-dump\n    \tIf set to true\n  -ginkgo.focus string")
assert "e2e-verify-service-account" not in flags and "disable-log-dump" in flags
report = tree.Element("testsuite", name="Kubernetes e2e suite")
failed = False
for name, action in SPECS.items():
    selected = re.search(flags.get("ginkgo.focus", ""), "Kubernetes e2e suite " + name)
    case = tree.SubElement(report, "testcase", name=name, classname="Kubernetes e2e suite", time="1" if selected else "0")
    if not selected or action == "skip" and "ginkgo.dryRun" not in flags:
        tree.SubElement(case, "skipped")
        continue
    if "ginkgo.dryRun" in flags:
        continue
    print("running", name, flush=True)
    mark = pathlib.Path(flags["kubeconfig"]).with_name("mark")
    if action == "hang":
        signal.signal(signal.SIGINT, lambda *_: (print("namespace removed", flush=True), os._exit(1)))
        signal.pause()
    if action == "fail" or action == "once" and not mark.exists():
        failed = True
        tree.SubElement(case, "failure", type="Failure").text = "expected\n   2 pods"
    if action == "once":
        mark.touch()
tree.ElementTree(report).write(pathlib.Path(flags["report-dir"]) / "junit_01.xml")
sys.exit(failed)
"""


@pytest.fixture
def program(tmp_path: Path) -> Path:
    file = tmp_path / "e2e.test"
    file.write_text(f"#!{sys.executable}\n{SUITE}")
    file.chmod(0o755)
    return file


def names(results: list[Result], outcome: str) -> list[str]:
    return sorted(result.name for result in results if result.outcome == outcome)


def test_each_spec_runs_alone_and_failures_run_once_more(program: Path, tmp_path: Path) -> None:
    found = Program.find(program, tmp_path / "kubeconfig", "kubectl", ())
    specs = found.specs()
    assert len(specs) == 6
    ending = [name for name in specs if "hang" not in name]
    results = asyncio.run(Runner(found, tmp_path, limit_s=300.0).run_all(ending, 2))
    assert names(results, "passed") == [
        "[sig-a] Pods (one, two) should run [Conformance]",
        "[sig-a] Pods (one, two) should run [Conformance] twice",
        "[sig-a] Pods [Serial] should fail once [Conformance]",
    ]
    assert names(results, "skipped") == ["[sig-a] Pods should need more nodes [Conformance]"]
    [failed] = [result for result in results if result.outcome == "failed"]
    assert failed.reason == "expected 2 pods"
    recorded = suite.read_results((tmp_path / "results.jsonl").read_text().splitlines())
    assert len(recorded) == 7, "two specs have run twice"


def test_a_spec_that_exceeds_its_time_limit_removes_its_objects(program: Path, tmp_path: Path) -> None:
    found = Program.find(program, tmp_path / "kubeconfig", "kubectl", ())
    name = "[sig-a] Pods should hang [Conformance]"
    late = asyncio.run(Runner(found, tmp_path, limit_s=10.0).run_spec(name))
    assert late.outcome == "timed out"
    assert "namespace removed" in (tmp_path / "logs" / late.log).read_text()


def test_a_second_run_continues_with_the_missing_specs(program: Path, tmp_path: Path) -> None:
    arguments = [str(program), "--kubeconfig", str(tmp_path / "kubeconfig"), "--directory", str(tmp_path / "results")]
    assert main([*arguments, "--only", "should run"]) == 0
    log = tmp_path / "results" / read_version() / "results.jsonl"
    assert len(log.read_text().splitlines()) == 2
    assert main([*arguments, "--only", "should (run|fail once)"]) == 0
    assert len(log.read_text().splitlines()) == 4  # one spec has failed and then passed
    assert main([*arguments, "--only", "always fail"]) == 1
