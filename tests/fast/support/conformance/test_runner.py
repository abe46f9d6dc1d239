"""The runner of the conformance suite: it reads the suite's reports, limits the time of each spec and repeats failures.

A small program takes the place of `e2e.test`, which takes 15 minutes to build. It writes reports as Ginkgo does.
"""

import contextlib
import os
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from tests.runners.conformance import suite
from tests.runners.conformance.junit import Case, read_junit
from tests.runners.conformance.run import MORE_SPECS, Program
from tests.runners.conformance.web_proxy import serve_web_proxy

E2E_TEST = os.environ.get("KFS_E2E_TEST", "")
"""Path of a real `e2e.test`. The test that needs it exists only if it is set."""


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
