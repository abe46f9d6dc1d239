"""The page with a release's test results hides neither a failure nor a group that has not run."""

from datetime import UTC, datetime

from tests.runners.long_run import Progress
from tests.runners.results import PAGE, Run, add_runs, read_runs, render_page
from tests.runners.steps import Case, Outcome

CI = Run("ci", "2027-01-01", "aaa", "passed", 30, "")


def build_progress(commit: str, day: int, outcome: str) -> Progress:
    steps = [Outcome("", "tests", outcome, 100, cases=(Case("a", outcome, 1),)), Outcome("", "cleanup", "passed", 20)]
    started = datetime(2027, 1, day, tzinfo=UTC)
    return Progress(version=commit, started=started, keys=["fuzz"], finished={"fuzz": steps})


def test_a_repeated_group_keeps_its_first_result() -> None:
    page = render_page(add_runs(add_runs([CI], build_progress("aaa", 1, "failed")), build_progress("bbb", 2, "passed")))
    assert "| `fuzz` | Fuzzing | failed | passed at bbb | 1 passed | 2 |" in page
    assert "- `fuzz`: Unknown." in page


def test_a_result_of_another_commit_does_not_count_for_the_candidate() -> None:
    assert "| `fuzz` | Fuzzing | not run |" in render_page(add_runs([CI], build_progress("bbb", 2, "passed")))


def test_a_run_is_added_only_once() -> None:
    progress = build_progress("aaa", 1, "passed")
    assert len(add_runs(add_runs([CI], progress), progress)) == 2


def test_the_page_is_current() -> None:
    assert PAGE.read_text() == render_page(read_runs()), "run: python -m tests.runners.results"
