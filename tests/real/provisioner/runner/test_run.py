"""The ways in which the program pyinfra ends early, and what the user then reads."""

import os
import select
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.runner.run import deploy


def test_an_unreachable_host_is_reported(tmp_path: Path) -> None:
    outcome, _ = deploy(tmp_path, 'role("Base", "")', ("a", "absent"))
    assert (outcome.status, outcome.unreachable) == (1, {"absent"})
    assert [(event.host, event.cause) for event in outcome.failures] == [("absent", "no route to it")]


def test_a_failed_step_for_all_hosts_is_reported_once_and_ends_the_run(tmp_path: Path) -> None:
    text = """
    from pyinfra import host
    from k8sfromscratch.provisioning.cluster.deployment import Procedure
    from k8sfromscratch.provisioning.codes import Code
    from k8sfromscratch.provisioning.errors import StepFailed
    from k8sfromscratch.provisioning.operations.decorators import procedure
    from k8sfromscratch.provisioning.model.settings import ClusterSettings
    from pathlib import Path
    for number, each in enumerate(host.inventory, 1):
        each.groups.append("masters")
        data = ClusterSettings().build_host_data("test", "192.0.2.1", Path.cwd())
        for name, value in (data | {"node_name": f"m{number}", "node_address": f"192.0.2.{number}"}).items():
            setattr(each.data, name, value)
    def fail(deployment):
        raise StepFailed("no quorum" + "\\na line of a long log" * 100, code=Code.NO_QUORUM)
    procedure(Procedure("Members | step", fail))
    role("Node", "touch changed")
    """
    outcome, shown = deploy(tmp_path, text, ("a", "b", "c"))
    assert outcome.status == 1 and not (tmp_path / "changed").exists()
    assert [(event.phase, find_codes(event.cause)) for event in outcome.failures] == [("Members", [Code.NO_QUORUM])]
    assert shown.count("no quorum [NO_QUORUM]") == 1 and shown.count("a long log") < 100


def test_the_failure_of_the_last_host_has_its_cause(tmp_path: Path) -> None:
    outcome, _ = deploy(tmp_path, 'role("Base", "echo broken; exit 1")', ("a",))
    assert [(event.host, event.cause) for event in outcome.failures] == [("a", "broken")]


def test_a_fatal_record_is_reported_once(tmp_path: Path) -> None:
    text = """
    from pyinfra import logger
    logger.error("any text", extra={"notice": ("fatal", "no:\\n  - key")})
    raise PyinfraError("another text")
    """
    outcome, _ = deploy(tmp_path, text)
    assert (outcome.status, [event.cause for event in outcome.failures]) == (1, ["no:\n  - key"])


@pytest.mark.parametrize(
    ("text", "hosts", "line"),
    [
        ('raise PyinfraError("refused")', ("a",), "refused"),
        ('{}["x"]', ("a",), "KeyError: 'x'"),
        ("", (), "file:3: invalid"),
        ("python.call(name='Last step', function=lambda: os.kill(os.getpid(), signal.SIGINT))", ("a",), "Last step"),
    ],
    ids=["refusal", "bug", "inventory", "interrupt"],
)
def test_a_failure_without_an_event_shows_the_end_of_the_log(
    tmp_path: Path, text: str, hosts: tuple[str, ...], line: str
) -> None:
    outcome, _ = deploy(tmp_path, text, hosts)
    (failure,) = outcome.failures
    assert outcome.status == 1 and line in failure.cause and failure.remedy.startswith("pyinfra ended early")


KFS = """
import sys
from pathlib import Path
from k8sfromscratch.provisioning.orphans import end_with_parent
from tests.support.provisioner.runner.run import deploy
end_with_parent()
deploy(Path(sys.argv[1]), sys.argv[2], ("a",))
"""
SLOW_STEP = """
from k8sfromscratch.provisioning.shell import run
python.call(name="Helm", function=lambda: run(["sh", "-c", "exec 3>pipe; echo $PPID $$ >&3; exec sleep 50"]))
"""


@pytest.mark.parametrize("start", ['exec "$@"', 'KFS_PARENT_PID=$$ "$@"; true'], ids=["kfs", "make"])
def test_pyinfra_and_its_programs_end_if_the_command_is_killed(tmp_path: Path, start: str) -> None:
    def has_ended(pid: str) -> bool:
        try:
            return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
        except (FileNotFoundError, ProcessLookupError):
            return True

    os.mkfifo(tmp_path / "pipe")
    words = ["sh", "-c", start, "sh", sys.executable, "-c", KFS, tmp_path, SLOW_STEP]
    with subprocess.Popen(words, cwd=ROOT) as command, (tmp_path / "pipe").open() as pipe:
        pyinfra, _ = pipe.readline().split()
        command.kill()
        assert select.select([pipe], [], [], 20)[0] and not pipe.read(), "the step's program still runs"
    until(lambda: has_ended(pyinfra), "pyinfra still runs")


LAST_START = """
import signal, sys
from k8sfromscratch.provisioning import shell
program = ["sh", "-c", "exec 3>pipe; kill -9 $PPID; exec sleep 50"]
started = []
def start_nothing_after_the_program(event, arguments):
    if event == "subprocess.Popen":
        if any(words[-len(program) :] == program for words in started):
            signal.pause()
        started.append(list(arguments[1]))
sys.addaudithook(start_nothing_after_the_program)
"""


@pytest.mark.parametrize("call", ["shell.run(program)", "list(shell.stream(program))", "shell.feed(program, [])"])
def test_a_program_ends_if_its_parent_is_killed_in_the_moment_of_its_start(tmp_path: Path, call: str) -> None:
    os.mkfifo(tmp_path / "pipe")
    words = [sys.executable, "-c", f"{LAST_START}import os; os.chdir({str(tmp_path)!r}); {call}"]
    with subprocess.Popen(words, cwd=ROOT), (tmp_path / "pipe").open() as pipe:
        assert select.select([pipe], [], [], 20)[0] and not pipe.read(), "the program still runs"
