"""The units that start `make nightly` on a host without GitHub's runner."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.runners import steps
from tests.runners.long_run import Search
from tests.runners.steps import Group, Runner, Step
from tests.support.runs import nightly as nightly_helpers
from tests.support.runs.nightly import has_ended, read_marks, write_mark

runner = nightly_helpers.runner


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


UNITS = ROOT / "scripts" / "nightly"


def test_systemd_accepts_the_units(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("systemd-analyze")
    for file in UNITS.iterdir():
        shutil.copy(file, tmp_path)
    units = sorted(str(file) for file in tmp_path.iterdir())
    done = subprocess.run(
        ["systemd-analyze", "verify", "--recursive-errors=no", *units], capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
