"""The nightly run: a failed step ends its group but not the run, cleanup steps always run, and the report contains all
results.
"""

import json
import os
import re
import select
import signal
import subprocess
import sys
import threading
from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path

import pytest

from k8sfromscratch.linux.processes import open_pidfd
from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import long_run, soak, steps
from tests.runners.lab_steps import EMULATED
from tests.runners.long_run import Progress, report
from tests.runners.nightly import plan
from tests.runners.steps import Case, Group, Outcome, Phase, Step, phases, read_junit, read_phases, run


def python(text: str) -> tuple[str, ...]:
    return (sys.executable, "-c", text)


def test_a_failure_ends_its_group_but_the_cleanup_steps_run(tmp_path: Path) -> None:
    groups = [
        Group(
            "1",
            "one",
            (
                Step("up", python("raise SystemExit(3)"), 30),
                Step("tests", python(""), 30),
                Step("down", python(""), 30, cleans_up=True),
            ),
        ),
        Group("2", "two", (Step("fine", python("import os; print(os.environ['KIND'])"), 30),), {"KIND": "of its own"}),
        Group("3", "three", (Step("hangs", python("import threading; threading.Event().wait(60)"), 0.2),)),
    ]
    outcomes = run(groups, tmp_path)
    assert [(each.step, each.outcome) for each in outcomes] == [
        ("up", "failed"),
        ("tests", "not run"),
        ("down", "passed"),
        ("fine", "passed"),
        ("hangs", "timed out"),
    ]
    assert (tmp_path / outcomes[3].log).read_text().split(maxsplit=1)[1] == "of its own\n"


INTERRUPTED = '''
import sys, threading
from pathlib import Path
from k8sfromscratch.component_base.interrupts import raise_on_signals
from tests.runners.steps import Group, Step, run
raise_on_signals()
waits = """
import threading
from k8sfromscratch.component_base.interrupts import raise_on_signals
raise_on_signals()
try:
    print("begun", flush=True)
    threading.Event().wait()
finally:
    threading.Event().wait(0.2)
    # What it says at last fills the pipe: whoever reads it is behind when the step has ended.
    print("going\\\\n" * 20_000 + "what the step made is gone", flush=True)
"""
hangs = Step("hangs", (sys.executable, "-c", waits), 60)
down = Step("down", (sys.executable, "-c", "print('taken down')"), 60, cleans_up=True)
run([Group("g", "g", (hangs, down))], Path(sys.argv[1]))
'''


BACKGROUND = ("env", "--ignore-signal=INT")
"""Starts a program as a shell starts a background job."""


@pytest.mark.parametrize("which", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("start", [(), BACKGROUND], ids=["foreground", "background"])
def test_an_interrupted_run_cleans_up(tmp_path: Path, start: tuple[str, ...], which: signal.Signals) -> None:
    command = [*start, sys.executable, "-c", INTERRUPTED, str(tmp_path)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as night:
        pause, log = threading.Event(), tmp_path / "logs" / "g-hangs.log"
        while not (log.exists() and "begun" in log.read_text()):
            assert night.poll() is None
            pause.wait(0.05)
        night.send_signal(which)
        assert "KeyboardInterrupt" in night.communicate(timeout=30)[1]
    assert "what the step made is gone" in log.read_text()
    assert "taken down" in (tmp_path / "logs" / "g-down.log").read_text()


KILLED = """
import sys
from pathlib import Path
from tests.runners.steps import Group, Step, run
works = Step("works", (sys.executable, "-c", "import os, threading; print('begun', os.getpid(), flush=True); threading.Event().wait()"), 60)
down = Step("down", (sys.executable, "-c", "print('taken down')"), 60, cleans_up=True)
run([Group("g", "g", (works, down))], Path(sys.argv[1]))
"""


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
        assert "fixture finalized" in tests.communicate(timeout=30)[0]


def ended(pid: int) -> bool:
    """Waits a while for the end of this process. Returns whether it has ended."""
    try:
        process = open_pidfd(pid)
    except ProcessLookupError:
        return True
    try:
        return bool(select.select([process], [], [], 30)[0])
    finally:
        os.close(process)


def test_the_next_run_cleans_up_after_a_killed_one(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    log = tmp_path / "logs" / "g-works.log"
    with subprocess.Popen([sys.executable, "-c", KILLED, str(tmp_path)]) as night:
        pause = threading.Event()
        while not (log.exists() and "begun" in log.read_text()):
            assert night.poll() is None
            pause.wait(0.05)
        night.kill()
    assert ended(int(log.read_text().split()[2])), "the process of the step is still running"
    marks = tmp_path / "marks"
    group = Group(
        "g",
        "g",
        (
            Step("up", python(f"open({str(marks)!r}, 'a').write('up ')"), 30),
            Step("down", python(f"open({str(marks)!r}, 'a').write('down ')"), 30, cleans_up=True),
        ),
    )
    assert [each.step for each in run([group], tmp_path)] == ["up", "down"]
    assert marks.read_text() == "down up down "
    assert "cleaning up after an earlier run first" in capsys.readouterr().out
    run([group], tmp_path)
    assert marks.read_text() == "down up down up down ", "the killed run has left nothing"


def test_a_failed_cleanup_is_repeated_in_the_next_run(tmp_path: Path) -> None:
    marks = tmp_path / "marks"
    stuck = python(f"open({str(marks)!r}, 'a').write('down '); raise SystemExit(1)")
    group = Group(
        "g",
        "g",
        (Step("up", python(f"open({str(marks)!r}, 'a').write('up ')"), 30), Step("down", stuck, 30, cleans_up=True)),
    )
    run([group], tmp_path)
    run([group], tmp_path)
    assert marks.read_text() == "up down down up down "


DAEMON = """
import sys, threading
from pathlib import Path
from tests.support.programs import libvirtd
with libvirtd._daemon(sys.argv[1], Path(sys.argv[2])):
    threading.Event().wait()
"""


def test_a_daemon_ends_with_a_killed_run(tmp_path: Path) -> None:
    daemon, log = tmp_path / "daemon", tmp_path / "daemon.log"
    daemon.write_text("#!/bin/sh\necho $$\nexec sleep 60\n")
    daemon.chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with subprocess.Popen([sys.executable, "-c", DAEMON, "daemon", str(tmp_path)], env=environment) as night:
        pause = threading.Event()
        while not (log.exists() and log.read_text().endswith("\n")):
            assert night.poll() is None
            pause.wait(0.05)
        night.kill()
    assert ended(int(log.read_text()))


LEAVES_A_CHILD = """
import subprocess, sys
child = subprocess.Popen([sys.executable, "-c", "import signal; signal.signal(signal.SIGTERM, signal.SIG_IGN); print('deaf', flush=True); signal.pause()"])
print(child.pid, flush=True)
{then}
"""


@pytest.mark.parametrize(("then", "outcome"), [("child.wait()", "timed out"), ("", "passed")])
def test_no_process_survives_its_step(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, then: str, outcome: str) -> None:
    """Neither after a timeout, even if a process ignores SIGTERM, nor after the normal end."""
    log, ends, pause = tmp_path / "logs" / "g-leaves-a-child.log", steps._ends, threading.Event()

    def when_the_child_is_deaf(process: subprocess.Popen[bytes], within_s: float, *more: int | None) -> bool:
        """Reports the timeout when the child is ready."""
        if not then or within_s != step.timeout_s:
            return ends(process, within_s, *more)
        while log.read_text().count("\n") < 2:  # its process ID, and that it ignores SIGTERM
            assert process.poll() is None
            pause.wait(0.02)
        return False

    monkeypatch.setattr(steps, "_ends", when_the_child_is_deaf)
    step = Step("leaves a child", python(LEAVES_A_CHILD.format(then=then)), 30)
    (done,) = run([Group("g", "g", (step,))], tmp_path, grace_s=0.5)
    assert done.outcome == outcome
    (pid,) = re.findall(r"^ *[\d.]+  (\d+)$", log.read_text(), re.MULTILINE)
    assert ended(int(pid)), "the child process is still running"


def test_the_duration_of_each_role_is_read_from_a_deployment(tmp_path: Path) -> None:
    log = [
        "     1.0  Lab 'kfs': 1 master, 2 workers",
        "    40.0  --> Starting operation: Base | System packages ",
        "    45.5      [@lab/master-1] Success",
        "    60.0  --> Starting operation: Base | Users of the components ",
        "    70.0       master-1: --> Starting operation: Control plane | kube-apiserver ",
    ]
    assert phases(log, 100.0) == (Phase("before the roles", 40.0), Phase("Base", 30.0), Phase("Control plane", 30.0))
    spans = [("a", "Machine", 0.0, 9.0), ("b", "Machine", 1.0, 10.5), ("a", "etcd", 9.0, 4.0)]
    file = tmp_path / "phases.json"
    file.write_text(
        json.dumps(
            {"took_s": 14.0, "spans": [{"host": h, "phase": p, "from_s": f, "took_s": t} for h, p, f, t in spans]}
        )
    )
    assert read_phases(file) == (Phase("Machine", 11.5), Phase("etcd", 4.0))
    assert phases([], 5.0) == (Phase("before the roles", 5.0),)


def test_pytests_results_are_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    file = tmp_path / "test_it.py"
    file.write_text(
        "import pytest\ndef test_a(): pass\ndef test_b(): assert 1 == 2\n@pytest.mark.skip(reason='too slow')\ndef"
        " test_c(): pass\n"
    )
    step = Step(
        "tests",
        (sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--rootdir", str(tmp_path), str(file)),
        60,
        junit=True,
    )
    (outcome,) = run([Group("g", "g", (step,))], tmp_path / "out")
    assert outcome.outcome == "failed"
    assert [(case.name.rpartition(".")[2], case.outcome) for case in outcome.cases] == [
        ("test_a", "passed"),
        ("test_b", "failed"),
        ("test_c", "skipped"),
    ]
    assert "assert 1 == 2" in outcome.cases[1].text and outcome.cases[2].text == "too slow"
    assert read_junit(tmp_path / "absent.xml") == ()
    (tmp_path / "torn.xml").write_text('<testsuites><testsuite name="pytest"><testcase cl')
    assert read_junit(tmp_path / "torn.xml") == ()


def test_the_report_contains_results_times_and_failures() -> None:
    outcomes = [
        Outcome("A lab", "make lab", "passed", 100.0, "logs/a.log", phases=(Phase("etcd", 77.0),)),
        Outcome(
            "A lab",
            "tests",
            "failed",
            20.0,
            "logs/b.log",
            (Case("t.good", "passed", 1.0), Case("t.bad", "failed", 2.0, "assert <this>")),
        ),
    ]
    started = datetime(2026, 1, 2, 3, 4, tzinfo=UTC)
    page = report("nightly", Progress(version="abc123", started=started, keys=["a"], finished={"a": outcomes}))
    for said in (
        "Nightly failed",
        "abc123",
        "2026-01-02 03:04 UTC",
        "2 minutes",
        "1 passed, 1 failed, 0 skipped",
        "assert &lt;this&gt;",
        "logs/a.log",
        '<td>etcd<td class="number">77 s',
    ):
        assert said in page, said


class InterruptedRun:
    """A run of the groups a, b and c. The first attempt is interrupted in b."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, first_outcome: str) -> None:
        self.directory, self.version, self.first_outcome = directory, "abc123", first_outcome
        self.started: list[str] = []
        monkeypatch.setattr(long_run, "run", self._run_group)
        monkeypatch.setattr(long_run, "read_version", lambda: self.version)
        assert self.run() == 130

    def _run_group(self, groups: list[Group], directory: Path, interrupt: int) -> list[Outcome]:
        self.started.append(groups[0].key)
        if self.started == ["a", "b"]:
            raise KeyboardInterrupt
        outcome = self.first_outcome if self.started == ["a"] else "passed"
        return [Outcome(groups[0].name, "tests", outcome, 60.0, cases=(Case(f"test_{groups[0].key}", outcome, 1.0),))]

    def run(self) -> int:
        groups = [Group(key, key, ()) for key in "abc"]
        return long_run.main([], "nightly", self.directory, list("abc"), lambda _: nullcontext(groups))


@pytest.mark.parametrize(("outcome", "meanwhile", "code"), [("passed", "unfinished", 0), ("failed", "failed", 1)])
def test_the_next_run_continues_an_interrupted_one_and_keeps_its_results(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, outcome: str, meanwhile: str, code: int
) -> None:
    night = InterruptedRun(tmp_path, monkeypatch, outcome)
    assert f"Nightly {meanwhile}" in (tmp_path / "index.html").read_text()
    assert (night.run(), night.started) == (code, list("abbc"))
    page = (tmp_path / "index.html").read_text()
    assert all(text in page for text in (f"Nightly {outcome}", "3 minutes", "test_a", "test_c"))
    assert (night.run(), night.started[4:]) == (0, list("abc")), "a finished run is not continued"


def test_results_of_other_code_are_not_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    night = InterruptedRun(tmp_path, monkeypatch, "passed")
    night.version = "def456"
    assert (night.run(), night.started) == (0, list("ababc"))


TWO_JOBS = """
import sys
from contextlib import nullcontext
from pathlib import Path
from tests.runners import long_run
from tests.runners.steps import Group, Step
waits = Step("waits", (sys.executable, "-c", "import signal; print('begun', flush=True); signal.pause()"), 60)
down = Step("down", (sys.executable, "-c", "print('taken down')"), 60, cleans_up=True)
groups = [Group(key, key, (waits, down)) for key in "abc"]
sys.exit(long_run.main(["--jobs=2"], "nightly", Path(sys.argv[1]), list("abc"), lambda _: nullcontext(groups), 2))
"""


def test_two_groups_run_at_a_time_and_both_clean_up_after_an_interrupt(tmp_path: Path) -> None:
    logs, pause = tmp_path / "logs", threading.Event()
    with subprocess.Popen([sys.executable, "-c", TWO_JOBS, str(tmp_path)]) as night:
        while sum("begun" in log.read_text() for log in logs.glob("*-waits.log")) < 2:
            assert night.poll() is None
            pause.wait(0.05)
        night.terminate()
    assert night.returncode == 130
    assert sorted(log.stem for log in logs.iterdir()) == ["a-down", "a-waits", "b-down", "b-waits"]
    assert not (tmp_path / "unfinished.json").exists(), "an interrupted group has no result"


def test_the_nightly_run_has_only_virtual_machines() -> None:
    for group in plan("qemu"):
        is_vm_test = all(any(word.startswith("tests/vm") for word in step.command) for step in group.steps)
        assert is_vm_test or group.environment["LAB_PROVIDER"] in ("libvirt", "vagrant")


def test_every_group_that_creates_a_lab_removes_it() -> None:
    for group in (*plan("qemu"), *soak.plan()):
        makes = [step for step in group.steps if step.deploys or step.command[-1].endswith(".box")]
        makes += [step for step in group.steps if step.name == "start Docker"]
        downs = [step for step in group.steps if step.cleans_up]
        assert len(makes) == len(downs)


def test_emulated_machines_run_only_the_tests_that_depend_on_them() -> None:
    def selected(driver: str) -> dict[str, bool]:
        groups = (*plan(driver), *soak.plan(driver))
        return {group.key: any(f"-m={EMULATED}" in step.command for step in group.steps) for group in groups}

    assert {key for key, is_selection in selected("qemu").items() if is_selection} == {"libvirt", "vagrant"}
    assert not any(selected("kvm").values())


def test_an_unknown_group_is_an_error_that_lists_the_known_ones(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        soak.main(["--group", "everything"])
    # Only some releases of Python quote the choices.
    assert "masters, docker, native, containerd2, dual" in capsys.readouterr().err.replace("'", "")
