"""The page about conformance counts the results of each spec, and changes only the sections that are complete."""

from dataclasses import replace

import yaml

from tests.runners.conformance.gateway_api import read_log
from tests.runners.conformance.page import APPENDIX, PAGE, Run, update_appendix, update_page
from tests.runners.conformance.run import FAILING, LEFT_OUT
from tests.runners.conformance.suite import Result, find_reason

SPECS = [
    "[sig-a] Pods should run [Conformance]",
    "[sig-a] Pods should *not* stop",
    "[sig-b] Bytes",
    "[sig-b] Clouds",
    "[sig-b] Zones",
]


def build_run(*outcomes: str) -> Run:
    """Each text contains the outcomes of one spec."""
    results = [
        Result(spec, outcome, 1.0, "a.log", "skipped - needs zones")
        for spec, text in zip(SPECS, outcomes, strict=True)
        for outcome in text.split()
    ]
    reasons = {"There is no cloud.": ["Clouds", "Pods should run"]}, {"Other bytes.": ["Bytes"]}
    return Run("abc1234", "v1.36.3", SPECS, results, *reasons)


def test_the_page_counts_the_results_of_each_group() -> None:
    run = build_run("failed passed", "broken", "failed failed", "", "skipped")
    text = update_page(PAGE.read_text(), run)
    assert "At commit abc1234, **1 of 1 specs** of the suite v1.36.3 pass." in text
    assert "| Pods should run | 2 |" in text
    assert "| a | 0 | 1 | 0 | 0 |\n| b | 0 | 1 | 1 | 1 |" in text
    assert r"| Pods should \*not\* stop |" in text
    assert "| Bytes | Other bytes. |" in text
    assert "1 of them passed only when repeated. Another 0 skipped themselves, and 0 were left out." in text
    assert "0 of them passed only when repeated. Another 1 skipped themselves, and 1 were left out." in text
    appendix = update_appendix(APPENDIX.read_text(), run)
    assert "## Conformance specs\n\nNone.\n" in appendix
    assert "| needs zones | 1 |" in appendix
    assert "| There is no cloud. | 1 |" in appendix


def test_a_section_stays_until_each_of_its_specs_has_run() -> None:
    text = update_page(PAGE.read_text(), build_run("passed", "passed", "", "", "passed"))
    assert text.count("abc1234") == 1
    assert text.partition("## Further specs")[2] == PAGE.read_text().partition("## Further specs")[2]


def test_specs_that_need_another_lab_have_their_own_section() -> None:
    spec = "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PV"
    run = Run("abc1234", "v1.36.3", [*SPECS, spec], [Result(spec, "passed", 1.0, "a.log")], {}, {})
    text = update_page(PAGE.read_text(), run)
    assert text.count("abc1234") == 1
    assert "## Specs with NFS\n\nAt commit abc1234, **1 of 1 specs**" in text


def test_no_reason_applies_to_an_ordinary_spec() -> None:
    for file in (FAILING, LEFT_OUT):
        assert not find_reason("[sig-node] Pods should run [NodeConformance]", yaml.safe_load(file.read_text()))


def test_a_network_plugin_has_its_own_section_before_the_last_one() -> None:
    run = replace(build_run("passed", "passed", "failed", "", "passed"), plugin="Weave Net")
    for before, after in ((PAGE.read_text(), update_page), (APPENDIX.read_text(), update_appendix)):
        start, _, section = after(before, run).partition("## Specs with Weave Net\n")
        assert start + "".join(section.partition("## Further specs")[1:]) == before
    assert "**3 of 4 specs**" in update_page(PAGE.read_text(), run)


def test_the_log_of_the_gateway_api_has_one_result_for_each_test() -> None:
    log = """--- FAIL: TestConformance (9.00s)
    --- FAIL: TestConformance/H2C (3.50s)
        --- FAIL: TestConformance/H2C/a_part (3.00s)
    --- SKIP: TestConformance/Mesh (0.00s)
    --- PASS: TestConformance/Simple (1.00s)
"""
    results = [(result.name.split()[-1], result.outcome) for result in read_log(log, "a.log")]
    assert results == [("H2C", "failed"), ("Mesh", "skipped"), ("Simple", "passed")]
