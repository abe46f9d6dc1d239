"""The changelog has the form of Keep a Changelog. A merge that adds old entries again breaks it."""

import re
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
UPGRADE = "Upgrade steps"
SECTIONS = {UPGRADE, "Added", "Changed", "Deprecated", "Removed", "Fixed", "Security"}
REMEDY = "if a merge added old entries again, restore the file from the main branch and add only your line"


def changelog() -> list[str]:
    return (ROOT / "CHANGELOG.md").read_text().splitlines()


def test_lines_have_at_most_120_columns() -> None:
    assert [f"{number}: {line}" for number, line in enumerate(changelog(), 1) if len(line) > 120] == [], REMEDY


def test_each_entry_is_in_a_known_section_once() -> None:
    assert {line.removeprefix("### ") for line in changelog() if line.startswith("### ")} <= SECTIONS
    entries = re.findall(r"^- .+(?:\n  .+)*", "\n".join(changelog()), re.MULTILINE)
    assert [entry for entry, count in Counter(entries).items() if count > 1] == [], REMEDY


def test_the_latest_section_begins_with_the_upgrade_steps() -> None:
    assert next(line for line in changelog() if line.startswith("### ")) == f"### {UPGRADE}"


def test_a_version_has_at_most_100_lines() -> None:
    versions = [text.strip().splitlines() for text in "\n".join(changelog()).split("\n## ")[1:]]
    assert [lines[0] for lines in versions if len(lines) > 100] == [], "summarize, and link to the details"
