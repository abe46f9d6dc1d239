"""Starts the program pyinfra, writes its output to a log, and displays the events that it sends.

    start pyinfra ─► prepare this host while it loads ─► a line on its standard input ─► events ─► `Outcome`

pyinfra ends with the exit code 0 after an interrupt. A run therefore succeeds only if each host has reported its end.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from rich.console import Console

from k8sfromscratch import __version__
from k8sfromscratch.component_base.temporary_folder import delete_left_folders
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.kubectl import GUIDES
from k8sfromscratch.provisioning.orphans import guard
from k8sfromscratch.provisioning.paths import IS_CHECKOUT, ROOT
from k8sfromscratch.provisioning.permissions import ensure_private_directory
from k8sfromscratch.provisioning.plan import Plan, describe_readiness
from k8sfromscratch.provisioning.runner.events import EVENTS_VARIABLE, THIS_HOST, Event
from k8sfromscratch.provisioning.runner.progress import Progress

FILES = Path(__file__).with_name("files")
LOGS_KEPT = 10
TAIL_LINES = 25
"""Lines of the log that are shown if no event explains a failure."""


class NoMachine(ProvisioningError):
    def __init__(self, reasons: Mapping[str, str]) -> None:
        super().__init__("\n".join(("no machine can be read:", *(f"  {name}: {why}" for name, why in reasons.items()))))
        self.reasons = reasons


@dataclass
class Outcome:
    status: int
    """The exit code: 0 if all hosts have finished, otherwise 1."""
    took_s: float = 0
    log: Path | None = None
    changes: list[Event] = field(default_factory=list)
    failures: list[Event] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)
    removals: list[str] = field(default_factory=list)
    """What remains only because `prune` was not set."""
    unreachable: set[str] = field(default_factory=set)
    """Names of the machines to which no connection was possible."""
    applied: Plan = field(default_factory=Plan)
    """The changes in the terms of a plan. `changes` has pyinfra's operations."""

    def describe_success(self, name: str, kubeconfig: Path) -> str:
        """Returns the last lines of a deployment: its changes, the cluster's state and version, and the next command."""
        result = f"Deployed version {__version__} in {self.took_s:.1f} s ({self.applied.describe_count()})."
        advice = "Use it with" if shutil.which("kubectl") else f"Install kubectl ({GUIDES['kubectl']}), and run"
        state = f"The cluster {name} {describe_readiness(self.notices)}. {advice}:\n"
        commands = "".join(f"    {command}\n" for command in _list_first_commands(name, kubeconfig))
        return "\n".join((result, *self.applied.summarize(), state, commands))


def _list_first_commands(name: str, kubeconfig: Path) -> list[str]:
    """After sudo, only root can read the kubeconfig, so the user needs a copy."""
    file = shlex.quote(str(kubeconfig))
    if os.environ.get("SUDO_UID", "0") == "0":
        return [f"export KUBECONFIG={file}", "kubectl get nodes"]
    return [
        f"export KUBECONFIG=$HOME/{name}.kubeconfig",
        f'(umask 077; sudo cat {file} >"$KUBECONFIG")',
        "kubectl get nodes",
    ]


@dataclass(frozen=True)
class Pyinfra:
    """The program pyinfra with an inventory. `variables` is its environment."""

    inventory: Path
    cwd: Path
    logs: Path
    console: Console
    options: Sequence[str] = ()
    variables: Mapping[str, str] = field(default_factory=lambda: os.environ)
    tolerates_unreachable: bool = False
    """Whether a run succeeds if all hosts that it reaches finish."""
    shows_timings: bool = False

    @property
    def has_limit(self) -> bool:
        return any(option.startswith("--limit") for option in self.options)

    def build_command(self, words: Sequence[str], data: Mapping[str, Any]) -> list[str]:
        """Returns the command line. -P keeps modules in the working directory from hiding those of Python."""
        assignments = [f"--data={name}={json.dumps(value, default=_encode_path)}" for name, value in data.items()]
        return [sys.executable, "-P", str(FILES / "start.py"), str(self.inventory), *words, *self.options, *assignments]

    def build_environment(self) -> dict[str, str]:
        """Returns pyinfra's variables. It must import this copy of the package, also if another one is installed."""
        path = os.pathsep.join(filter(None, (str(ROOT), self.variables.get("PYTHONPATH"))))
        kept = {name: value for name, value in self.variables.items() if name != "VIRTUAL_ENV"}
        return {**kept, "PYINFRA_PROGRESS": "off", **({"PYTHONPATH": path} if IS_CHECKOUT else {})}

    def run(
        self, words: Sequence[str], data: Mapping[str, Any], prepare: Callable[[], object] | None = None
    ) -> Outcome:
        """Runs `pyinfra INVENTORY WORDS… -y` with more host data, and prints the progress and a summary."""
        with Progress(self._create_log_path(), self.console, shows_timings=self.shows_timings) as progress:
            report = self.logs / f"changes-{os.getpid()}.json"
            status = self.follow(words, {**data, "plan_file": report}, progress, prepare)
            unreachable = progress.list_unreachable()
            if self.tolerates_unreachable and progress.excuse_unreachable():
                status = 0
            if status != 0 or not progress.is_complete:
                status = 1
                # An unreachable machine does not end a run that tolerates it.
                is_tolerated = self.tolerates_unreachable and progress.has_reached_hosts
                if all(is_tolerated and event.host in unreachable for event in progress.failures):
                    remedy = (
                        "pyinfra ended early, with the lines above: correct the problem, then run the command again"
                    )
                    progress.handle(Event("failed", THIS_HOST, "Deploy", cause=_read_tail(progress.log), remedy=remedy))
            took_s = time.monotonic() - progress.began_s
        progress.timings.save(self.logs / "phases.json", took_s)
        progress.summary()
        if status != 0:
            text = f"The command failed. Complete log: {progress.log}"
            self.console.print(text, markup=False)
        notices = list(progress.messages["notice"])
        removals = list(progress.messages["removal"])
        applied = Plan.parse_json(report.read_text()) if status == 0 and report.exists() else Plan()
        report.unlink(missing_ok=True)
        return Outcome(
            status, took_s, progress.log, progress.changes, progress.failures, notices, removals, unreachable, applied
        )

    def plan(self, words: Sequence[str], data: Mapping[str, Any]) -> Plan:
        """Returns the plan of a dry run, which leaves no file on this host. Raises ProvisioningError if there is no plan."""

        def is_usable(text: str, progress: Progress) -> bool:
            is_skipped = all(event.phase == "Machine" for event in progress.failures) and data.get("skip_unreachable")
            return bool(Plan.parse_json(text).problems or is_skipped)

        dry = replace(self, options=[*self.options, "--dry"])
        return Plan.parse_json(dry.read_report(lambda file: (words, {**data, "plan_file": file}), is_usable))

    def read_report(
        self,
        build_input: Callable[[Path], tuple[Sequence[str], Mapping[str, Any]]],
        is_usable: Callable[[str, Progress], bool] = lambda text, progress: True,
    ) -> str:
        """Returns the text of a temporary file that a run writes. `build_input` returns the words and the data for it.

        `is_usable` judges the file of a run that has failed. Raises ProvisioningError.
        """
        with tempfile.TemporaryDirectory(prefix="kfs-plan-") as directory:
            report = Path(directory, "report.json")
            with Progress(Path(directory, "log"), self.console) as progress:
                confined = replace(self, variables={**self.variables, "TMPDIR": directory})
                status = confined.follow(*build_input(report), progress)
            if report.exists() and (status == 0 or is_usable(report.read_text(), progress)):
                return report.read_text()
            if fatal := [event.cause for event in progress.failures if event.host == THIS_HOST]:
                raise ProvisioningError("\n".join(fatal))
            if progress.failures and not progress.has_reached_hosts:
                raise NoMachine({event.host: event.cause for event in progress.failures})
            raise ProvisioningError(f"pyinfra ended without a result:\n{_read_tail(progress.log)}")

    def follow(
        self,
        words: Sequence[str],
        data: Mapping[str, Any],
        progress: Progress,
        prepare: Callable[[], object] | None = None,
    ) -> int:
        """Runs pyinfra, and passes its events to `progress`. Returns its exit code."""
        read_fd, write_fd = os.pipe()
        variables = {EVENTS_VARIABLE: str(write_fd), "PYTHONUNBUFFERED": "1"}
        with (
            progress.log.open("ab") as log,
            os.fdopen(read_fd) as events,
            guard([*self.build_command(words, data), "--yes", f"--config={FILES / 'config.py'}"]) as (command, report),
            subprocess.Popen(
                command,
                cwd=self.cwd,
                env=self.build_environment() | variables,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=subprocess.STDOUT,
                pass_fds=[write_fd, report],
                bufsize=0,
            ) as child,
        ):
            os.close(write_fd)
            assert child.stdin is not None
            try:
                if prepare is not None:
                    progress.handle(Event("begin", THIS_HOST, "Prepare"))
                    prepare()
                    progress.handle(Event("done", THIS_HOST, "Prepare"))
                with suppress(BrokenPipeError):  # pyinfra has already ended: its log contains the reason
                    child.stdin.write(b"go\n")
                child.stdin.close()
                for line in events:
                    progress.handle(Event.from_line(line))
                return child.wait()
            except BaseException:
                child.terminate()
                child.wait()
                raise
            finally:
                if child.returncode:  # an interrupted backup or restore has the cluster's keys there
                    delete_left_folders(Path(self.variables.get("TMPDIR") or tempfile.gettempdir()))

    def _create_log_path(self) -> Path:
        """Returns the file for this run's log. Deletes all but the last few logs."""
        ensure_private_directory(self.logs)
        for old in sorted(self.logs.glob("up-*.log"))[: -LOGS_KEPT + 1]:
            old.unlink(missing_ok=True)
        log = self.logs / f"up-{time.strftime('%Y%m%d-%H%M%S')}.log"
        log.touch(mode=0o600)
        return log


def build_call(function: str, arguments: Mapping[str, Any]) -> list[str]:
    """Returns pyinfra's words for a deploy function. As JSON, the arguments keep their types."""
    return [function, json.dumps([[], dict(arguments)], default=_encode_path)]


def _encode_path(path: Path) -> str:
    """pyinfra has another working directory."""
    return str(path.absolute())


def _read_tail(log: Path) -> str:
    """Returns the last lines that pyinfra has printed. The lines with `#` are our events."""
    lines = log.read_text(errors="replace").splitlines()
    return "\n".join([line for line in lines if line.strip() and not line.startswith("# ")][-TAIL_LINES:])
