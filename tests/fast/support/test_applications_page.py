"""The page of applications keeps the results of optional charts that did not run."""

import json
from pathlib import Path

import pytest

from tests.runners import applications_page as page


def test_only_charts_without_a_new_result_keep_their_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    document, results = tmp_path / "page.md", tmp_path / "results.jsonl"
    monkeypatch.setattr(page, "PAGE", document)
    monkeypatch.setattr(page, "_RESULTS", results)
    document.write_text("# Applications\n\n")
    for commit, sources in {"old": {"a": "chart 1", "b": "chart 1", "c": "manifest"}, "new": {"b": "chart 2"}}.items():
        rows = [[commit, name, "1", source, "start", "passed"] for name, source in sources.items()]
        results.write_text("\n".join(map(json.dumps, rows)))
        page.main()
    assert document.read_text().partition("---|\n")[2].splitlines() == [
        "| a | 1 | chart 1 | start | passed | old |",
        "| b | 1 | chart 2 | start | passed | new |",
    ]
