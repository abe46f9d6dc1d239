"""The runner of long tests: what runs after a failure, what is cleaned up, and the command that reproduces a fault."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.runners import steps
from tests.runners.long_run import Search, narrow_groups
from tests.runners.steps import Group, Runner, Step
from tests.support.runs.nightly import has_ended, read_marks, runner, write_mark

__all__ = ["runner"]


def test_only_a_failed_preparation_stops_the_tests_of_its_group(runner: Runner, tmp_path: Path) -> None:
    down = write_mark("down", "clean up")
    without_lab = Group("first", (write_mark("up", "prepare", 3), write_mark("a"), write_mark("b"), down))
    with_fault = Group("second", (write_mark("up", "prepare"), write_mark("c", code=1), write_mark("d"), down))
    results = [outcome.result for outcome in runner.run([without_lab, with_fault])]
    assert results == ["failed", "not run", "not run", "passed", "passed", "failed", "passed", "passed"]
    assert read_marks(tmp_path) == ["up", "down", "up", "c", "d", "down"]


def test_a_failed_cleanup_is_repeated_by_the_next_run(runner: Runner, tmp_path: Path) -> None:
    runner.run([Group("lab", (write_mark("stuck", "clean up", 1),))])
    repaired = Group("lab", (write_mark("up", "prepare"), write_mark("down", "clean up")))
    for _ in range(2):
        runner.remove_leftovers([repaired])
    assert read_marks(tmp_path) == ["stuck", "down"]


@pytest.mark.parametrize("hangs", [False, True])
def test_no_process_survives_its_step(
    runner: Runner, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hangs: bool
) -> None:
    """The step starts a child that ignores SIGTERM."""
    os.mkfifo(tmp_path / "pid")
    children = []
    wait = steps._wait

    def wait_after_start(process: subprocess.Popen[bytes], limit_s: float) -> str:
        children.append(int((tmp_path / "pid").read_text()))
        return wait(process, 0 if hangs else limit_s)

    monkeypatch.setattr(steps, "_wait", wait_after_start)
    monkeypatch.setattr(steps, "GRACE_S", 0)
    script = f"trap '' TERM; sleep 600 & echo $! >pid; {'wait' if hangs else ':'}"
    (outcome,) = runner.run([Group("lab", (Step("tests", ("sh", "-c", script), 1),))])
    assert outcome.result == ("timed out" if hangs else "passed")
    assert has_ended(children[0])


def test_each_run_has_a_new_seed(tmp_path: Path) -> None:
    group = Group("lab", (Step("seed", ("sh", "-c", "echo $KFS_FIRST_SEED >>marks"), 1),))
    search = Search("soak", lambda _: {"night": [group]}, "night", tmp_path)
    assert [search.main([]), search.main(["lab"]), search.main(["--seed=7"])] == [0, 0, 0]
    first, second, chosen = read_marks(tmp_path)
    assert first != second and chosen == "7"


def test_a_test_that_no_step_runs_is_an_error() -> None:
    step = Step("tests", ("true",), 1, paths=("cases",), ignored=("cases/slow",))
    with pytest.raises(SystemExit, match="neither a step nor a test of lab"):
        narrow_groups([Group("lab", (step,))], "cases/slow/test_a.py::test_b")
