"""The appendices about security list all tests of vulnerabilities. Their generator checks that each test exists."""

import re

import pytest

from scripts.generate_pages import link_test, load_data
from tests.support.tracked_files import ROOT, tracked


def test_each_vulnerability_has_a_test_or_a_reason() -> None:
    entries = load_data("vulnerabilities")
    assert len(entries) == (ROOT / "docs/_data/vulnerabilities.yaml").read_text().count("\nCVE-") > 40
    assert [name for name, entry in entries.items() if ("test" in entry) == ("reason" in entry)] == []


def test_a_missing_test_is_reported() -> None:
    with pytest.raises(ValueError, match="test_nothing, which does not exist"):
        link_test("tests/repo/test_security_page.py::test_nothing")


def test_each_test_of_a_vulnerability_is_listed() -> None:
    listed = {name: entry.get("test", "").partition("::")[2] for name, entry in load_data("vulnerabilities").items()}
    for path in tracked(".py"):
        if path.is_relative_to(ROOT / "tests"):
            for name in re.findall(r"^def (test_cve_\w+)\(", path.read_text(), re.MULTILINE):
                for year, number in re.findall(r"(?<!\d)(20[12]\d)_(\d{4,})(?!\d)", name):
                    assert listed.get(f"CVE-{year}-{number}") == name, f"docs/_data does not list {name}"


def test_each_promise_names_a_test() -> None:
    promises = load_data("promises")
    assert promises and all(entry["tests"] for entry in promises)
