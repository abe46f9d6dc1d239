"""The runner of long tests: what runs after a failure, what is cleaned up, and the command that reproduces a fault."""

import os
import select
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import open_pidfd
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import steps
from tests.runners.long_run import Search, narrow_groups
from tests.runners.steps import Group, Runner, Step


def write_mark(name: str, role: str = "test", code: int = 0) -> Step:
    """Returns a step that appends its name to the file `marks`."""
    return Step(name, ("sh", "-c", f"echo {name} >>marks; exit {code}"), 1, role)


def read_marks(folder: Path) -> list[str]:
    return (folder / "marks").read_text().split()


def has_ended(pid: int) -> bool:
    try:
        process = open_pidfd(pid)
    except ProcessLookupError:
        return True
    try:
        return bool(select.select([process], [], [], 120)[0])
    finally:
        os.close(process)


@pytest.fixture
def runner(tmp_path: Path) -> Runner:
    return Runner(tmp_path, tmp_path / "logs", os.environ)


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


HANGING_RUN = """
import sys
from pathlib import Path
from tests.runners.long_run import Search
from tests.runners.steps import Group, Step
hangs = Step("hangs", ("sh", "-c", "echo $$ >pid; exec sleep 600"), 1)
down = Step("down", ("sh", "-c", "echo down >>marks"), 1, "clean up")
sys.exit(Search("soak", lambda _: {"all": [Group("lab", (hangs, down))]}, "all", Path(sys.argv[1])).main([]))
"""


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_an_ended_run_or_the_next_one_cleans_up(runner: Runner, tmp_path: Path, sent: signal.Signals) -> None:
    os.mkfifo(tmp_path / "pid")
    # A shell starts its background jobs with SIGINT ignored.
    command = ["env", "--ignore-signal=INT", sys.executable, "-c", HANGING_RUN, str(tmp_path)]
    with subprocess.Popen(command, cwd=ROOT) as run:
        step = int((tmp_path / "pid").read_text())
        run.send_signal(sent)
    assert has_ended(step) and run.returncode != 0
    assert not (tmp_path / ".soak" / "report.md").exists()
    runner.remove_leftovers([Group("lab", (write_mark("later", "clean up"),))])
    assert read_marks(tmp_path) == (["later"] if sent == signal.SIGKILL else ["down"])


GENERATED = """
import os
import pytest
@pytest.mark.parametrize("case", ["good", "it's - bad"])
def test_cases(case, pytestconfig):
    with open("marks", "a") as marks:
        print(case.split()[-1], os.environ["KFS_FIRST_SEED"], pytestconfig.getoption("hypothesis_seed"), file=marks)
    assert case == "good"
"""


def test_the_report_has_the_command_that_reproduces_a_fault(tmp_path: Path) -> None:
    (tmp_path / "cases").mkdir()
    (tmp_path / "cases" / "test_generated.py").write_text(GENERATED)
    pytest_alone = (sys.executable, "-m", "pytest", "-ra", "-p", "_hypothesis_pytestplugin")
    generated = Step("generated", pytest_alone, 1, paths=("cases",))
    lab = (write_mark("up", "prepare"), generated, write_mark("other"), write_mark("down", "clean up"))
    groups = [Group("lab", lab, {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}), Group("more", (write_mark("more"),))]
    search = Search("soak", lambda _: {"night": groups}, "night", tmp_path)

    assert search.main([]) == 1
    title, *lines = (tmp_path / ".soak" / "report.md").read_text().splitlines()
    seed = title.split()[-1]
    assert read_marks(tmp_path) == ["up", "good", seed, seed, "bad", seed, seed, "other", "down", "more"]

    (tmp_path / "marks").unlink()
    (command,) = [shlex.split(line) for line in lines if line.startswith("    sudo ")]
    assert command[1:4] == [steps.PYTHON, "-m", "tests.runners.soak"]
    assert search.main(command[4:]) == 1
    assert read_marks(tmp_path) == ["up", "bad", seed, seed, "down"]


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


FIXTURE = """
import os, threading
import pytest
@pytest.fixture
def made():
    yield
    print("fixture finalized", flush=True)
def test_waits(made):
    print("begun", flush=True)
    threading.Event().wait()
"""


def test_pytest_finalizes_fixtures_when_its_step_is_stopped(tmp_path: Path) -> None:
    file = tmp_path / "test_it.py"
    file.write_text(FIXTURE)
    # Only tests in tests/ load tests/conftest.py, so it is loaded as a plugin here.
    options = ["-s", "-c", os.devnull, f"--rootdir={tmp_path}", "-p", "tests.conftest", "-p", "no:cacheprovider"]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", *options, str(file)]
    with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as tests:
        assert tests.stdout is not None
        assert any("begun" in line for line in tests.stdout)
        tests.terminate()
        assert "fixture finalized" in tests.communicate()[0]


DAEMON = """
import sys, threading
from pathlib import Path
from tests.support.programs import libvirtd
with libvirtd._daemon("daemon", Path(sys.argv[1])):
    threading.Event().wait()
"""


def test_a_daemon_ends_with_a_killed_run(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pid")
    (tmp_path / "daemon").write_text(f"#!/bin/sh\necho $$ >{tmp_path}/pid\nexec sleep 600\n")
    (tmp_path / "daemon").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with subprocess.Popen([sys.executable, "-c", DAEMON, str(tmp_path)], cwd=ROOT, env=environment) as run:
        daemon = int((tmp_path / "pid").read_text())
        run.kill()
    assert has_ended(daemon)
