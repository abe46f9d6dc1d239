"""Tests that docs/security.md lists only existing tests, and all tests of vulnerabilities."""

import re

from tests.support.tracked_files import ROOT, tracked

PAGE = ROOT / "docs" / "security.md"
ROW = re.compile(r"^\| (CVE-\d{4}-\d{4,}) \| [^|]+ \| (.+) \|$", re.MULTILINE)
LINK = re.compile(r"\[(test_\w+)\]\(\.\./(tests/[\w/]+\.py)\)")
TEST = re.compile("tested by " + LINK.pattern)


def rows() -> dict[str, str]:
    found = ROW.findall(PAGE.read_text())
    assert len(found) == PAGE.read_text().count("\n| CVE-") > 40
    assert len(dict(found)) == len(found), "a vulnerability has two rows"
    return dict(found)


def test_each_vulnerability_has_a_test_or_a_reason() -> None:
    for vulnerability, state in rows().items():
        assert TEST.fullmatch(state) or re.fullmatch(r"does not apply: \w.{10,}", state), vulnerability


def test_all_named_tests_exist() -> None:
    named = LINK.findall(PAGE.read_text())
    assert len(named) > 25
    for name, file in named:
        assert re.search(rf"^def {name}\(", (ROOT / file).read_text(), re.MULTILINE), f"{file} has no test {name}"


def test_each_test_of_a_vulnerability_is_listed() -> None:
    listed = {vulnerability: match[1] for vulnerability, state in rows().items() if (match := TEST.fullmatch(state))}
    for path in tracked(".py"):
        if path.is_relative_to(ROOT / "tests"):
            for name in re.findall(r"^def (test_cve_\w+)\(", path.read_text(), re.MULTILINE):
                for year, number in re.findall(r"(?<!\d)(20[12]\d)_(\d{4,})(?!\d)", name):
                    assert listed.get(f"CVE-{year}-{number}") == name, f"docs/security.md does not list {name}"


def test_each_promise_names_a_test() -> None:
    table = PAGE.read_text().partition("| promise | tests |\n|---|---|\n")[2].partition("\n\n")[0]
    assert table and all(LINK.search(row) for row in table.splitlines())
