"""Displays a running deployment: a live table on a terminal, otherwise a line for each phase that changes a machine.
Without a terminal, a line with the running operations also follows each 15 s of silence. Many machines in the
same state share a line.

All events are also written to the run's log, together with pyinfra's output. The summary shows for each failure
the host, operation, cause and remedy. `shows_timings` adds the duration of each phase.
"""

import json
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import IO

from rich.console import Console
from rich.live import Live
from rich.markup import escape
from rich.progress_bar import ProgressBar
from rich.spinner import Spinner
from rich.table import Table

from k8sfromscratch.provisioning import long_steps
from k8sfromscratch.provisioning.long_steps import Lines, LongStep
from k8sfromscratch.provisioning.plan import group_machines, join_machines
from k8sfromscratch.provisioning.runner.events import THIS_HOST, Event, Timings

REFRESHES_PER_S = 8
_FIRST_PHASES = {"Machine": "waiting for the machine", "Look": "reading its state"}
"""Words for the phases before the roles, which have no named steps."""


@dataclass
class Row:
    """State of a host in the live table."""

    phase: str = ""
    operation: str = ""
    place: int = 0
    of: int = 0
    state: str = "running"

    def describe(self) -> str:
        step = " | ".join(filter(None, (self.phase, self.operation)))
        return f"{step}, step {self.place + 1} of {self.of}" if self.place < self.of else step


class Progress:
    """Use it as a context manager around the deployment: `with Progress(log, console) as progress:
    progress.handle(event)`.
    """

    def __init__(
        self, log: Path, console: Console, *, began_s: float | None = None, shows_timings: bool = False
    ) -> None:
        self._shows_timings = shows_timings
        self._shown: set[tuple[str, str]] = set()
        self.log = log
        self.console = console
        self.began_s = time.monotonic() if began_s is None else began_s
        self.timings = Timings(self.began_s)
        self.failures: list[Event] = []
        self.changes: list[Event] = []
        self.messages: dict[str, dict[str, None]] = {"notice": {}, "removal": {}}
        """The texts of each kind in their order, without repetitions."""
        self._rows: dict[str, Row] = {}
        self._activity = ""
        self._rollout = (0, 0)
        """The numbers of the machines that a running rollout has done, and of all of them."""
        self._changed: dict[str, str] = {}
        """The phase of each host whose line is not printed yet. The results of an operation arrive together."""
        self._awaited: list[str] = []
        """The machine of each command that takes long."""
        self._spinner = Spinner("dots")
        self._live: Live | None = None
        self._stream: IO[str] | None = None
        self._long_steps: dict[float, LongStep] = {}
        self._lines = Lines(self._print_line)
        self._last_line_s = time.monotonic()
        self._ended = threading.Event()
        self._heartbeat = threading.Thread(target=self._break_silence, daemon=True)

    def __enter__(self) -> "Progress":
        self.log.parent.mkdir(parents=True, exist_ok=True)
        self._stream = self.log.open("a")
        if self.console.is_terminal:
            self._live = Live(
                get_renderable=self._build_table,
                console=self.console,
                refresh_per_second=REFRESHES_PER_S,
                transient=True,
            )
            self._live.start()
        else:
            self._heartbeat.start()
        long_steps.add_display(self._show_long_step)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._print_changed()
        long_steps.remove_display(self._show_long_step)
        self._ended.set()
        if self._live is not None:
            self._live.stop()
        else:
            self._heartbeat.join()
        if self._stream is not None:
            self._stream.close()

    def handle(self, event: Event) -> None:
        if event.what not in ("step", "failed"):
            self._print_changed()
        if event.what == "long step":
            self._show_long_step(LongStep(**json.loads(event.cause)))
            return
        if event.what == "start":
            self._rows.setdefault(event.host, Row()).operation = event.operation
            return
        self._write(event)
        if event.what in ("slow", "answered"):
            (self._awaited.append if event.what == "slow" else self._awaited.remove)(event.cause)
            return
        if event.what in self.messages:
            self.messages[event.what][event.cause] = None
            return
        self._activity = event.cause if event.what == "activity" else ""
        if event.of or not self._activity:
            self._rollout = (event.place, event.of) if self._activity else (0, 0)
        if self._activity:
            if self._live is None:
                self._print_line(self._activity)
            return
        row = self._rows.setdefault(event.host, Row())
        span = self.timings.handle(event)
        if self._live is None and not self._shows_timings:
            if event.changed and (event.host, event.phase) not in self._shown:
                self._shown.add((event.host, event.phase))
                self._changed[event.host] = event.phase
        elif span is not None and self._live is None:
            self._print_line(
                f"{event.at_s - self.began_s:7.1f} s  {span.host:<12} {span.phase:<16} {span.took_s:5.1f} s"
            )
        row.place = event.place or row.place
        row.of = event.of or row.of
        if event.what == "begin":
            row.phase = event.phase
            row.operation = ""
        elif event.what == "step":
            row.operation = event.operation
            if event.changed:
                self.changes.append(event)
        elif event.what == "wait":
            row.phase = ""
            row.operation = "waits for other machines"
        elif event.what == "done":
            row.state = "done"
            row.operation = ""
        else:
            row.state = event.what
            row.operation = event.operation
            # Each host may report the error that ends the whole run.
            if not any((finding.host, finding.cause) == (event.host, event.cause) for finding in self.failures):
                self.failures.append(event)

    def _print_changed(self) -> None:
        for names, phase in group_machines(self._changed):
            self._print_line(f"{join_machines(names)}: {phase}")
        self._changed.clear()

    def _print_line(self, line: str) -> None:
        self._last_line_s = time.monotonic()
        self.console.print(line, highlight=False, markup=False)

    def _show_long_step(self, step: LongStep) -> None:
        if self._live is None:
            self._lines(step)
        elif step.has_ended:
            self._long_steps.pop(step.began_s, None)
        else:
            self._long_steps[step.began_s] = step

    def _break_silence(self) -> None:
        while not self._ended.wait(long_steps.REPORT_S):
            now_s = time.monotonic()
            if now_s > self._last_line_s + long_steps.LINE_S + long_steps.REPORT_S:  # a long step's own line is first
                self._print_line(f"After {now_s - self.began_s:.0f} s: {self._describe_work()}")

    def _describe_work(self) -> str:
        busy = [(name, row) for name, row in list(self._rows.items()) if row.state == "running" and row.phase]
        if self._activity or not busy:
            return self._describe_activity() or "pyinfra starts"
        busy = [(name, row) for name, row in busy if name in self._awaited] or busy
        name, row = min(busy, key=lambda entry: entry[1].place)
        others = f" (and {len(busy) - 1} more)" if len(busy) > 1 else ""
        return f"{name}{others}: {_FIRST_PHASES.get(row.describe(), row.describe())}"

    def _describe_activity(self) -> str:
        names = list(dict.fromkeys(self._awaited))
        others = f" and {len(names) - 1} more" if len(names) > 1 else ""
        return " ".join(filter(None, (self._activity, f"(waiting for {names[0]}{others})" if names else "")))

    @property
    def is_complete(self) -> bool:
        """Whether each host has finished."""
        return self._rows.keys() - {THIS_HOST} != set() and all(row.state == "done" for row in self._rows.values())

    def list_unreachable(self) -> set[str]:
        return {event.host for event in self.failures if event.phase == "Machine"}

    @property
    def has_reached_hosts(self) -> bool:
        return bool(self._rows.keys() - self.list_unreachable() - {THIS_HOST})

    def excuse_unreachable(self) -> bool:
        """Turns failed connections into notices if all other hosts have finished. Returns whether that is the case."""
        unreachable = self.list_unreachable()
        others = {name: row for name, row in self._rows.items() if name not in unreachable}
        if not unreachable or not self.has_reached_hosts or any(row.state != "done" for row in others.values()):
            return False
        self.messages["notice"] |= {f"{event.host} was not reached: {event.cause}": None for event in self.failures}
        self._rows = others
        self.failures = []
        return True

    def _print_timings(self) -> None:
        table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0))
        for title in ("PHASE", "FROM", "TOOK"):
            table.add_column(title, justify="left" if title == "PHASE" else "right")
        for phase, (from_s, to_s) in self.timings.phases().items():
            table.add_row(phase, f"{from_s:.1f} s", f"{to_s - from_s:.1f} s")
        self.console.print(table)

    def summary(self) -> None:
        """Prints the messages of the roles, and the failures."""
        if self._shows_timings:
            self._print_timings()
        for text in self.messages["notice"]:
            self.console.print(text, highlight=False, markup=False)
        for names, event in self._group_failures():
            step = " | ".join(filter(None, (event.phase, event.operation)))
            self.console.print(f"[bold red]{escape(names)}: {escape(step)} failed[/]", highlight=False)
            for line in event.cause.splitlines():
                self.console.print(f"    {line}", highlight=False, markup=False)
            self.console.print(f"  What to do: {event.remedy}", highlight=False, markup=False)

    def _group_failures(self) -> list[tuple[str, Event]]:
        """Returns the first of the failures that differ only in the name of their machine."""
        events = {str(place): event for place, event in enumerate(self.failures)}
        kinds = {
            place: (event.phase, event.operation, event.cause.replace(event.host, ""), event.remedy)
            for place, event in events.items()
        }
        groups = ([events[place] for place in places] for places, _ in group_machines(kinds))
        return [(join_machines(event.host for event in group), group[0]) for group in groups]

    def _write(self, event: Event) -> None:
        if self._stream is not None:
            message = " ".join(filter(None, (event.phase, event.operation, event.cause.replace("\n", " / "))))
            self._stream.write(f"# {event.at_s - self.began_s:.3f} {event.host} {event.what} {message}\n")
            self._stream.flush()

    def _build_table(self) -> Table:
        table = Table.grid(padding=(0, 1))
        table.add_column(width=2)
        marks = {"done": "[green]✓[/]", "failed": "[red]✗[/]"}
        rows = dict(self._rows)
        for names, _ in group_machines({name: (row.state, row.phase, row.operation) for name, row in rows.items()}):
            row = rows[names[0]]
            name = f"{len(names)} machines" if len(names) > 1 else names[0]
            bar = ProgressBar(
                total=row.of or None, completed=row.place, width=24, pulse=not row.of and row.state == "running"
            )
            table.add_row(
                marks.get(row.state, self._spinner),
                f"[bold]{escape(name)}[/]",
                bar,
                row.phase,
                f"[dim]{escape(row.operation)}[/]",
            )
        for step in list(self._long_steps.values()):
            bar = ProgressBar(total=step.total_bytes or None, completed=step.done_bytes, width=24)
            table.add_row("", "", bar, step.describe_bytes(), escape(step.text))
        done, total = self._rollout
        rollout = ProgressBar(total=total, completed=done, width=24) if total > 1 else ""
        table.add_row("", f"{time.monotonic() - self.began_s:.0f} s", rollout, "", escape(self._describe_activity()))
        return table
