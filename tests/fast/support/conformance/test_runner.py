"""The runner of the conformance suite: it reads the suite's reports, limits the time of each spec and repeats failures.

A small program takes the place of `e2e.test`, which takes 15 minutes to build. It writes reports as Ginkgo does.
"""

import asyncio
import contextlib
import os
import sys
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from tests.runners.conformance import suite
from tests.runners.conformance.junit import Case, read_junit
from tests.runners.conformance.run import MORE_SPECS, Program, Runner, main, read_version
from tests.runners.conformance.suite import Result
from tests.runners.conformance.web_proxy import serve_web_proxy

E2E_TEST = os.environ.get("KFS_E2E_TEST", "")
"""Path of a real `e2e.test`. The test that needs it exists only if it is set."""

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


def test_a_spec_that_was_not_selected_has_no_result() -> None:
    name = "[sig-a] Pods should run [Conformance]"
    cases = [Case(f"Kubernetes e2e suite.[It] {name}", "skipped", 0.0)]
    assert suite.judge(name, cases, is_late=False)[0] == "broken"
    assert suite.judge(name, [], is_late=False)[0] == "broken"


def test_the_report_of_ginkgo_2_has_the_same_names(tmp_path: Path) -> None:
    file = tmp_path / "junit_01.xml"
    file.write_text(
        '<testsuites><testsuite name="Kubernetes e2e suite">'
        '<testcase name="[SynchronizedBeforeSuite]" classname="Kubernetes e2e suite" status="passed" time="0"/>'
        '<testcase name="[It] [sig-a] Pods should run [Conformance]" classname="Kubernetes e2e suite" time="0"/>'
        "</testsuite></testsuites>"
    )
    assert suite.select_specs(read_junit(file)) == ["[sig-a] Pods should run [Conformance]"]


def test_further_specs_are_selected_if_the_program_has_them() -> None:
    cases = [Case(f"suite.{name}", "passed", 0.0) for name in ("a [Conformance]", "b", "c")]
    assert suite.select_specs(cases, ["b", "d"]) == ["a [Conformance]", "b"]


def test_a_public_page_is_answered_on_loopback() -> None:
    with (
        serve_web_proxy() as variables,
        contextlib.closing(HTTPConnection(urlsplit(variables["HTTP_PROXY"]).netloc, timeout=60)) as connection,
    ):
        connection.request("GET", "http://example.org/")
        assert connection.getresponse().status == 200


def test_specs_that_disturb_others_are_serial() -> None:
    assert suite.is_serial("[sig-apps] Daemon set [Serial] should run [Conformance]")
    assert suite.is_serial("[sig-node] Taints [Disruptive] should evict [Conformance]")
    assert not suite.is_serial("[sig-node] Pods should run [Conformance]")


if E2E_TEST:

    def test_the_suite_of_1_20_lists_its_specs() -> None:
        specs = Program.find(Path(E2E_TEST), Path("kubeconfig"), "kubectl", ()).specs()
        assert sum(suite.CONFORMANCE in name for name in specs) > 300
        assert set(MORE_SPECS.read_text().splitlines()) <= set(specs)
