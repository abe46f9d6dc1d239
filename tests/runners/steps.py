"""Runs groups of programs one after the other, for the gate, `make nightly` and `make soak`.

    prepare ─► tests ─► clean up

If a preparation fails, the group's tests do not run, because they are useless without their lab. The cleanup always
runs. No step runs twice.

A time limit only ends a hang. The step then gets SIGTERM, so that pytest finalizes its fixtures, and its process group
is killed after a grace period. If the runner itself is killed, the kernel sends SIGTERM to the step. A file marks the
group until it has cleaned up, so that the next run can do that.
"""

import os
import re
import select
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from k8sfromscratch.linux.processes import open_pidfd
from tests.support.programs import libvirtd

PYTHON = ".venv/bin/python"
"""Relative to the checkout in which the steps run."""
GRACE_S = 120.0
"""Time between SIGTERM and SIGKILL, in which fixtures remove their machines."""

Result = Literal["passed", "failed", "timed out", "not run"]


@dataclass(frozen=True)
class Step:
    name: str
    command: tuple[str, ...]
    minutes: float
    """The usual duration on two cores without KVM."""
    role: Literal["prepare", "test", "clean up"] = "test"
    paths: tuple[str, ...] = ()
    """The files and folders of a step that runs pytest."""
    ignored: tuple[str, ...] = ()
    """Those below `paths` that belong to other steps."""

    @property
    def limit_s(self) -> float:
        """Far above the usual duration, so that a busy host does not reach it."""
        return (4 * self.minutes + 15) * 60

    @property
    def words(self) -> tuple[str, ...]:
        return (*self.command, *self.paths, *(f"--ignore={path}" for path in self.ignored))

    def has_tests_of(self, file: str) -> bool:
        is_below = Path(file).is_relative_to
        return any(map(is_below, self.paths)) and not any(map(is_below, self.ignored))


@dataclass(frozen=True)
class Group:
    """Steps that share a lab or variables."""

    name: str
    steps: tuple[Step, ...]
    variables: Mapping[str, str] = field(default_factory=dict)
    needs_libvirt: bool = False


@dataclass(frozen=True)
class Outcome:
    group: Group
    step: Step
    result: Result
    seconds: float
    log: Path


@dataclass(frozen=True)
class Runner:
    """Runs steps in `checkout` with the variables `environment`, and writes the output of each to a file in `logs`."""

    checkout: Path
    logs: Path
    environment: Mapping[str, str]

    def run(self, groups: Iterable[Group]) -> list[Outcome]:
        """Runs all groups, also after a failure. After a KeyboardInterrupt, it cleans up and raises that again."""
        outcomes: list[Outcome] = []
        for group in groups:
            with self._provide_daemons(group):
                self._locate_mark(group).parent.mkdir(parents=True, exist_ok=True)
                self._locate_mark(group).touch()
                try:
                    outcomes += self._run_tests(group)
                finally:
                    outcomes += self._clean_up(group)
        return outcomes

    def list_unclean(self, groups: Iterable[Group]) -> list[Group]:
        """Returns the groups whose run was killed, or whose cleanup has failed."""
        return [group for group in groups if self._locate_mark(group).exists()]

    def remove_leftovers(self, groups: Iterable[Group]) -> None:
        """Runs the cleanup that an earlier run in this checkout has not completed."""
        for group in self.list_unclean(groups):
            print(f"{group.name}: cleaning up after an earlier run", flush=True)
            with self._provide_daemons(group):
                self._clean_up(group)

    def _locate_mark(self, group: Group) -> Path:
        return self.checkout / ".cache" / "unclean" / group.name

    def _provide_daemons(self, group: Group) -> AbstractContextManager[None]:
        self.logs.mkdir(parents=True, exist_ok=True)
        return libvirtd.running(self.logs) if group.needs_libvirt else nullcontext()

    def _run_tests(self, group: Group) -> Iterator[Outcome]:
        is_prepared = True
        for step in group.steps:
            if step.role == "clean up":
                continue
            if not is_prepared:
                yield Outcome(group, step, "not run", 0.0, self._locate_log(group, step))
                continue
            outcome = self._run_step(group, step)
            is_prepared = step.role != "prepare" or outcome.result == "passed"
            yield outcome

    def _clean_up(self, group: Group) -> list[Outcome]:
        outcomes = [self._run_step(group, step) for step in group.steps if step.role == "clean up"]
        if has_passed(outcomes):
            self._locate_mark(group).unlink()
        return outcomes

    def _locate_log(self, group: Group, step: Step) -> Path:
        return self.logs / ("-".join(re.findall(r"\w+", f"{group.name} {step.name}".lower())) + ".log")

    def _run_step(self, group: Group, step: Step) -> Outcome:
        log = self._locate_log(group, step)
        environment = {**self.environment, "PYTHONUNBUFFERED": "1", **group.variables}
        environment["PATH"] += f"{os.pathsep}{self.checkout}/.cache/bin"  # kubectl and helm, as in the Makefile
        print(f"{group.name}: {step.name} … ({log})", flush=True)
        started_s = time.monotonic()
        with log.open("wb") as file:
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "TERM", *step.words],
                cwd=self.checkout,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        result = _wait(process, step.limit_s)
        seconds = time.monotonic() - started_s
        print(f"{group.name}: {step.name}: {result} after {seconds:.0f} s", flush=True)
        return Outcome(group, step, result, seconds, log)


def has_passed(outcomes: Iterable[Outcome]) -> bool:
    return all(outcome.result == "passed" for outcome in outcomes)


def format_table(outcomes: Iterable[Outcome]) -> str:
    """Returns a Markdown table for a report."""
    lines = ["| group | step | result | minutes | log |", "|---|---|---|---|---|"]
    for outcome in outcomes:
        log = "" if outcome.result == "not run" else f"logs/{outcome.log.name}"
        cells = (outcome.group.name, outcome.step.name, outcome.result, f"{outcome.seconds / 60:.1f}", log)
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"


def _wait(process: subprocess.Popen[bytes], limit_s: float) -> Result:
    """Returns after all processes of the step have ended, except daemons, which have their own session."""
    try:
        if _has_ended(process, limit_s):
            return "passed" if process.wait() == 0 else "failed"
        return "timed out"
    finally:
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGTERM)
            _has_ended(process, GRACE_S)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _has_ended(process: subprocess.Popen[bytes], within_s: float) -> bool:
    # An interrupt can leave the lock of `Popen.wait` held, and the next call would wait forever.
    descriptor = open_pidfd(process.pid)
    try:
        return bool(select.select([descriptor], [], [], within_s)[0])
    finally:
        os.close(descriptor)
