"""Display of a deployment: a line for each host and phase, the duration of each phase, and failures with cause and
remedy.
"""

import errno
import io
import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest
from rich.console import Console

from k8sfromscratch import __version__
from k8sfromscratch.cli.main import main as kfs
from k8sfromscratch.provisioning import commands
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, describe_os_error
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.plan import NO_NETWORK, Change, Plan
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.vagrant import hooks as vagrant_hooks
from k8sfromscratch.provisioning.runner.events import CONNECT_REMEDY, Event, EventWriter, Timings, find_remedy
from k8sfromscratch.provisioning.runner.progress import Progress
from k8sfromscratch.provisioning.runner.run import Outcome
from tests.support.checks.error_codes import naming

RUN = [
    Event("begin", "master-1", "Machine", at_s=100.0),
    Event("begin", "worker-1", "Machine", at_s=100.5),
    Event("begin", "master-1", "etcd", at_s=103.0, of=2),
    Event("step", "master-1", "etcd", "Certificates", True, 1, 2, at_s=104.0),
    Event("failed", "worker-1", "Machine", "boot", cause="it [did] not\nboot", remedy="look at it", at_s=104.0),
    Event("done", "master-1", "", place=2, of=2, at_s=105.0),
]


def shown(tmp_path: Path, *, terminal: bool, timings: bool = True) -> tuple[str, Progress]:
    stream = io.StringIO()
    console = Console(file=stream, force_terminal=terminal, width=120, highlight=False)
    with Progress(tmp_path / "logs" / "up.log", console, began_s=100.0, shows_timings=timings) as progress:
        for event in RUN:
            progress.handle(event)
    progress.summary()
    return stream.getvalue(), progress


def test_by_default_only_changes_and_failures_are_lines(tmp_path: Path) -> None:
    text, _ = shown(tmp_path, terminal=False, timings=False)
    assert text.splitlines()[:2] == ["master-1: etcd", "worker-1: Machine | boot failed"]


def test_the_last_lines_have_the_changes_the_version_and_the_state(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    outcome = Outcome(0, 2, applied=Plan(tuple(Change("m", "update", name) for name in "aab")))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("SUDO_UID", raising=False)
    assert "is ready. Install kubectl (https://" in outcome.describe_success("a", tmp_path)
    (tmp_path / "kubectl").touch(0o755)
    lines = outcome.describe_success("a", Path("/my home/admin.kubeconfig")).splitlines()
    assert lines[:2] == [f"Deployed version {__version__} in 2.0 s (2 changes).", "  m: update (2)"]
    assert lines[2:5] == [
        "The cluster a is ready. Use it with:",
        "",
        "    export KUBECONFIG='/my home/admin.kubeconfig'",
    ]
    assert "ready" not in Outcome(0, notices=[NO_NETWORK]).describe_success("a", Path("admin.kubeconfig"))


def test_after_sudo_the_last_lines_give_the_user_a_kubeconfig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", "1000")
    original = tmp_path / "root's file"
    original.write_text("secret")
    commands = Outcome(0).describe_success("a", original).partition(":\n\n")[2]
    script = f'HOME="$0"; sudo() {{ "$@"; }}; kubectl() {{ cat "$KUBECONFIG"; }}\n{commands}'
    assert subprocess.check_output(["sh", "-c", script, tmp_path], text=True) == "secret"
    assert (tmp_path / "a.kubeconfig").stat().st_mode & 0o777 == 0o600


def test_with_timings_each_phase_of_a_host_is_a_line(tmp_path: Path) -> None:
    text, _ = shown(tmp_path, terminal=False)
    lines = [line.split() for line in text.splitlines()]
    assert ["3.0", "s", "master-1", "Machine", "3.0", "s"] in lines
    assert ["5.0", "s", "master-1", "etcd", "2.0", "s"] in lines
    assert "\x1b" not in text


def test_a_failure_shows_host_operation_cause_and_remedy(tmp_path: Path) -> None:
    text, _ = shown(tmp_path, terminal=False)
    tail = text[text.index("worker-1: Machine | boot failed") :]
    assert tail.index("it [did] not") < tail.index("boot\n") < tail.index("What to do: look at it")


def test_a_terminal_shows_a_live_table_and_the_summary(tmp_path: Path) -> None:
    text, _ = shown(tmp_path, terminal=True)
    assert "master-1" in text and "PHASE" in text and "\x1b[?25l" in text


def test_the_log_contains_every_event(tmp_path: Path) -> None:
    _, progress = shown(tmp_path, terminal=False)
    lines = progress.log.read_text().splitlines()
    assert len(lines) == len(RUN)
    assert lines[2] == "# 3.000 master-1 begin etcd"


def test_a_phase_lasts_from_its_first_host_to_its_last(tmp_path: Path) -> None:
    timings = Timings(100.0)
    for event in RUN:
        timings.handle(event)
    assert timings.phases() == {"Machine": (0.0, 4.0), "etcd": (3.0, 5.0)}
    timings.save(tmp_path / "phases.json", 5.0)
    assert json.loads((tmp_path / "phases.json").read_text())["spans"][0] == {
        "host": "master-1",
        "phase": "Machine",
        "from_s": 0.0,
        "took_s": 3.0,
    }


def test_events_pass_the_pipe_completely_and_a_phase_begins_once() -> None:
    stream = io.StringIO()
    event_writer = EventWriter(stream)
    event_writer.begin_phase("master-1", "etcd")
    event_writer.begin_phase("master-1", "etcd")
    event_writer.send(RUN[4])
    begin, failed = (Event.from_line(line) for line in stream.getvalue().splitlines())
    assert (begin.what, begin.phase) == ("begin", "etcd")
    assert failed == RUN[4]


def test_remedies_match_their_causes() -> None:
    assert "free some space" in find_remedy(["tar: write error: No space left on device"])
    assert "name servers" in find_remedy(["W: Temporary failure resolving 'mirror.example'"])
    assert "run the command again to continue" in find_remedy(["something unheard of"])
    assert "kfs cluster check" in find_remedy([Code.ROLLED_BACK.mark("back"), Code.CLUSTER_UNHEALTHY.mark("any text")])
    assert "console" not in find_remedy([Code.SWAP_ON.mark("a refusal")], CONNECT_REMEDY)


@pytest.mark.parametrize(
    ("number", "remedy"),
    [
        (errno.ENOSPC, "No space left on device: free some space there"),
        (errno.EACCES, "Permission denied: it belongs to another user: run"),
    ],
)
@pytest.mark.parametrize(
    ("module", "step", "main", "words"),
    [
        (box, "add", kfs, ["cluster", "box"]),
        (vagrant_hooks, "remove_machine_files", vagrant_hooks.main, ["gone", "worker-1"]),
    ],
    ids=["kfs", "hooks"],
)
def test_errors_of_this_host_are_reported_with_a_remedy(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    module: ModuleType,
    step: str,
    main: Callable[[list[str]], int],
    words: list[str],
    number: int,
    remedy: str,
) -> None:
    def refused(*_words: object, **_options: object) -> int:
        raise OSError(number, os.strerror(number), "/var/tmp/machine")

    monkeypatch.setattr(commands, "raise_on_signals", lambda: None)
    monkeypatch.setattr(module, step, refused)
    assert main(words) == 1
    assert f"/var/tmp/machine: {remedy}" in capsys.readouterr().err


def test_an_interrupted_run_explains_how_to_continue(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def interrupted(*_lab: object, **_options: object) -> int:
        raise KeyboardInterrupt

    monkeypatch.setattr(commands, "raise_on_signals", lambda: None)
    monkeypatch.setattr(box, "add", interrupted)
    assert kfs(["cluster", "box"]) == 130
    assert "kfs: interrupted. Run the command again to continue" in capsys.readouterr().err


def test_a_bug_is_not_reported_as_an_error_of_this_host() -> None:
    with pytest.raises(IsADirectoryError):
        describe_os_error(IsADirectoryError(errno.EISDIR, "no"), Path("/var/tmp"))


def test_a_second_run_at_the_same_time_is_rejected(tmp_path: Path) -> None:
    state_directory = StateDirectory(tmp_path)
    with (
        state_directory.lock(),
        pytest.raises(ProvisioningError, match=naming(Code.COMMAND_RUNNING)),
        state_directory.lock(),
    ):
        pytest.fail("two at a time")
    with state_directory.lock():
        assert (tmp_path / "up.lock").exists()
