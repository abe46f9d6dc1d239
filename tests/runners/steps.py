"""Runs programs one after the other for a report. Each has a time limit for itself and its child processes, and its
output is logged with the time of each line.

If a step fails, the rest of its group is skipped, because tests are useless without their lab. The group's cleanup
steps still run, and then the next group starts.

A step that exceeds its time limit gets SIGTERM, and pytest then finalizes its fixtures (`tests/conftest.py`). Processes
of its process group that still run after a grace period are killed. SIGINT is not sufficient: a run that a shell
started in the background ignores it, and so do its steps.

A killed run cannot clean up, but the kernel sends SIGTERM to its current step. A file records that a group has begun,
and the next run first runs that group's cleanup steps.
"""

import json
import os
import re
import select
import signal
import subprocess
import threading
import time
import xml.etree.ElementTree as ElementTree
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from k8sfromscratch.linux.processes import open_pidfd
from k8sfromscratch.provisioning.paths import ROOT

GRACE_S = 60.0
"""Time between SIGTERM and SIGKILL."""
OUTPUT_S = 5.0
"""Time to read the remaining output after a program has ended. A daemon that it started may keep the pipe open."""

LINE = re.compile(r"^ *(\d+\.\d)  .*?Starting operation: (.+?) \| ")


@dataclass(frozen=True)
class Step:
    """A program. `junit` is set for a pytest run, whose results are read. `deploys` is set if its output or the file
    `phases` contains the duration of roles. A step with `cleans_up` always runs.
    """

    name: str
    command: tuple[str, ...]
    timeout_s: float
    junit: bool = False
    deploys: bool = False
    phases: Path | None = None
    cleans_up: bool = False


@dataclass(frozen=True)
class Group:
    key: str
    """Name for `--group`."""
    name: str
    steps: tuple[Step, ...]
    environment: Mapping[str, str] = field(default_factory=dict)
    runs_alone: bool = False


@dataclass(frozen=True)
class Case:
    name: str
    outcome: str
    """`passed`, `failed` or `skipped`."""
    seconds: float
    text: str = ""


@dataclass(frozen=True)
class Phase:
    name: str
    seconds: float


@dataclass(frozen=True)
class Outcome:
    group: str
    step: str
    outcome: str
    """`passed`, `failed`, `timed out` or `not run`."""
    seconds: float
    log: str = ""
    cases: tuple[Case, ...] = ()
    phases: tuple[Phase, ...] = ()

    def count(self, outcome: str) -> int:
        return sum(1 for case in self.cases if case.outcome == outcome)


def run(
    groups: Sequence[Group], directory: Path, grace_s: float = GRACE_S, interrupt: int | None = None
) -> list[Outcome]:
    """Runs the groups. Only the main thread receives signals, so others pass the file descriptor `interrupt`. When it
    becomes readable, the run cleans up and raises KeyboardInterrupt.
    """
    (directory / "logs").mkdir(parents=True, exist_ok=True)
    (directory / "junit").mkdir(exist_ok=True)
    (directory / "begun").mkdir(exist_ok=True)
    outcomes = []
    for group in groups:
        begun = directory / "begun" / group.key
        if begun.exists():
            print(f"{group.name}: cleaning up after an earlier run first", flush=True)
            _take_down(group, directory, grace_s)
        begun.touch()
        well = True
        for step in group.steps:
            if not well and not step.cleans_up:
                outcomes.append(Outcome(group.name, step.name, "not run", 0.0))
                continue
            try:
                done = _run_step(group, step, directory, grace_s, interrupt)
            except KeyboardInterrupt:
                if _take_down(group, directory, grace_s):
                    begun.unlink()
                raise
            well = well and done.outcome == "passed"
            outcomes.append(done)
            print(f"{group.name}: {step.name}: {done.outcome}, {done.seconds:.0f} s", flush=True)
        if all(
            done.outcome == "passed"
            for step, done in zip(group.steps, outcomes[-len(group.steps) :], strict=True)
            if step.cleans_up
        ):
            begun.unlink()
    return outcomes


def _take_down(group: Group, directory: Path, grace_s: float) -> bool:
    """Runs the cleanup steps of a group. Returns whether all succeeded. A failed step does not prevent the others."""
    outcomes = [_run_step(group, step, directory, grace_s).outcome for step in group.steps if step.cleans_up]
    return all(outcome == "passed" for outcome in outcomes)


def _run_step(group: Group, step: Step, directory: Path, grace_s: float, interrupt: int | None = None) -> Outcome:
    label = _label(f"{group.name} {step.name}")
    log, junit = directory / "logs" / f"{label}.log", directory / "junit" / f"{label}.xml"
    junit.unlink(missing_ok=True)
    command = [*step.command, f"--junitxml={junit}"] if step.junit else list(step.command)
    started_s = time.monotonic()
    output, of_the_step = os.pipe()
    with log.open("wb") as file:
        reader = threading.Thread(target=_copy, args=(os.fdopen(output, "rb"), file, started_s), daemon=True)
        # started before the step, because an interrupt during the thread's start would not reach the step
        reader.start()
        try:
            # The new session's process group contains all processes of the step, except daemons, which create their own
            # session.
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "TERM", *command],
                cwd=ROOT,
                env={**os.environ, "PYTHONUNBUFFERED": "1", **group.environment},
                stdin=subprocess.DEVNULL,
                stdout=of_the_step,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        finally:
            os.close(of_the_step)
        try:
            outcome = _wait(process, step.timeout_s, grace_s, interrupt)
            seconds = time.monotonic() - started_s
        finally:
            reader.join(OUTPUT_S)  # also after an interrupt, because the log should show how the step cleaned up
    return Outcome(
        group.name,
        step.name,
        outcome,
        seconds,
        str(log.relative_to(directory)),
        read_junit(junit) if step.junit else (),
        _phases_of(step, log, seconds) if step.deploys else (),
    )


def _wait(process: subprocess.Popen[bytes], timeout_s: float, grace_s: float, interrupt: int | None) -> str:
    try:
        if _ends(process, timeout_s, interrupt):
            return "passed" if process.wait() == 0 else "failed"
        _terminate(process, grace_s)
        return "timed out"
    except KeyboardInterrupt:
        _terminate(process, grace_s)  # lets the tests clean up
        raise
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass  # all processes have ended
        process.wait()


def _ends(process: subprocess.Popen[bytes], within_s: float, interrupt: int | None = None) -> bool:
    # Popen.wait is not used, because an interrupt can leave its lock held, and the next call would wait forever.
    ended = open_pidfd(process.pid)
    try:
        readable = select.select([ended] if interrupt is None else [ended, interrupt], [], [], within_s)[0]
        if interrupt in readable:
            raise KeyboardInterrupt
        return bool(readable)
    finally:
        os.close(ended)


def _terminate(process: subprocess.Popen[bytes], grace_s: float) -> None:
    os.killpg(process.pid, signal.SIGTERM)
    _ends(process, grace_s)


def _copy(output: BinaryIO, file: BinaryIO, started_s: float) -> None:
    with output:
        for line in output:
            try:
                file.write(f"{time.monotonic() - started_s:8.1f}  ".encode() + line)
                file.flush()
            except ValueError:  # the file is closed: the step has ended, and this output comes from a daemon
                return


def _phases_of(step: Step, log: Path, seconds: float) -> tuple[Phase, ...]:
    if step.phases is not None and step.phases.exists():
        return read_phases(step.phases)
    return phases(log.read_text(errors="replace").splitlines(), seconds)


def read_phases(file: Path) -> tuple[Phase, ...]:
    """Reads the phases that `make lab` has recorded. The duration of each is from the start of its first host to the
    end of its last.
    """
    found: dict[str, tuple[float, float]] = {}
    for span in sorted(json.loads(file.read_text())["spans"], key=lambda span: span["from_s"]):
        first, last = found.get(span["phase"], (span["from_s"], 0.0))
        found[span["phase"]] = first, max(last, span["from_s"] + span["took_s"])
    return tuple(Phase(name, last - first) for name, (first, last) in found.items())


def phases(lines: Iterable[str], seconds: float) -> tuple[Phase, ...]:
    """Reads the duration of each role from a deployment's log, and the time before the first role (machines,
    artifacts).
    """
    begun: list[tuple[str, float]] = [("before the roles", 0.0)]
    for line in lines:
        if (found := LINE.match(line)) and found[2] != begun[-1][0]:
            begun.append((found[2], float(found[1])))
    ends = [at for _, at in begun[1:]] + [seconds]
    return tuple(Phase(name, end - at) for (name, at), end in zip(begun, ends, strict=True))


def read_junit(file: Path) -> tuple[Case, ...]:
    """Returns the test results, or nothing if pytest was ended before it had written them."""
    try:
        tree = ElementTree.parse(file)
    except (FileNotFoundError, ElementTree.ParseError):
        return ()
    cases = []
    for element in tree.iter("testcase"):
        bad = [child for child in element if child.tag in ("failure", "error")]
        skipped = element.find("skipped")
        outcome = "failed" if bad else "skipped" if skipped is not None else "passed"
        said = bad[0].text if bad else skipped.get("message") if skipped is not None else ""
        cases.append(
            Case(
                f"{element.get('classname')}.{element.get('name')}",
                outcome,
                float(element.get("time") or 0),
                said or "",
            )
        )
    return tuple(cases)


def _label(text: str) -> str:
    return "-".join("".join(letter if letter.isalnum() else " " for letter in text.lower()).split())
