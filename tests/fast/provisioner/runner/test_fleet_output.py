"""The output for many machines groups equal ones, names the machine that it waits for, and shows a rollout's progress."""

import io
import logging
from collections.abc import Sequence
from pathlib import Path

import pytest
from rich.console import Console

from k8sfromscratch.provisioning import notices
from k8sfromscratch.provisioning.plan import Change, Plan, join_machines
from k8sfromscratch.provisioning.runner.callbacks import LogReader, Reporter
from k8sfromscratch.provisioning.runner.events import THIS_HOST, Event, EventWriter
from k8sfromscratch.provisioning.runner.progress import Progress

WORKERS = [f"worker-{number}" for number in range(1, 501)]
STARTS = [Event(what, name, "Base", "Kernel", of=9) for name in WORKERS for what in ("begin", "start")]


def follow(tmp_path: Path, events: Sequence[Event]) -> tuple[Progress, io.StringIO]:
    stream = io.StringIO()
    with Progress(tmp_path / "up.log", Console(file=stream, width=160)) as progress:
        for event in events:
            progress.handle(event)
    return progress, stream


def draw(progress: Progress) -> list[str]:
    stream = io.StringIO()
    Console(file=stream, width=160).print(progress._build_table())
    return stream.getvalue().splitlines()


@pytest.mark.parametrize(
    ("names", "text"),
    [
        (["w-10", "w-9", "w-8", "w-7", "w-2", "db"], "db, w-2, w-7 to w-10"),
        (["w-1", "w-2", "w-3"], "w-1, w-2, w-3"),
        (["n08", "n09", "n10", "n11"], "n08 to n11"),
        (["n1", "n02", "n3", "n4", "n5"], "n1, n02, n3, n4, n5"),
    ],
)
def test_consecutive_names_become_a_range(names: list[str], text: str) -> None:
    assert join_machines(names) == text


def test_a_plan_lists_equal_machines_once() -> None:
    changes = [Change(name, "restart", "kubelet.service") for name in WORKERS]
    lines = list(Plan((*changes, Change("worker-7", "delete", "own.conf"))).format_lines())
    assert lines == [
        "Plan: 501 changes. Nothing was changed yet.",
        "  worker-1 to worker-6, worker-8 to worker-500: restart kubelet.service",
        "  worker-7: delete own.conf, restart kubelet.service",
        "",
        "worker-1 to worker-6, worker-8 to worker-500",
        "  ~ restart kubelet.service",
        "worker-7",
        "  ~ restart kubelet.service",
        "  - delete own.conf",
    ]


def test_a_phase_and_an_equal_failure_of_many_machines_are_printed_once(tmp_path: Path) -> None:
    steps = [Event("step", name, "Base", "Kernel", True, 1, 9) for name in WORKERS]
    failures = [
        Event("failed", name, "Node", "Files", cause=f"{name}: disk full", remedy="free it") for name in WORKERS
    ]
    progress, stream = follow(tmp_path, [*STARTS, *steps, *failures[10:]])
    progress.summary()
    assert stream.getvalue().splitlines() == [
        "worker-1 to worker-500: Base",
        "worker-11 to worker-500: Node | Files failed",
        "    worker-11: disk full",
        "  What to do: free it",
    ]


def test_the_table_has_a_row_for_each_state_and_a_bar_for_the_rollout(tmp_path: Path) -> None:
    events = io.StringIO()
    reader = LogReader(Reporter(EventWriter(events)))
    level = notices.logger.level
    notices.logger.setLevel(logging.INFO)
    notices.logger.addHandler(reader)
    try:
        notices.report_progress("Restarting", WORKERS[250:300], 250, 500)
    finally:
        notices.logger.removeHandler(reader)
        notices.logger.setLevel(level)
    sent = map(Event.from_line, events.getvalue().splitlines())
    progress, _ = follow(tmp_path, [*STARTS, Event("failed", "worker-3", "Base", "Kernel"), *sent])
    running, failed, rollout = draw(progress)
    assert "499 machines" in running and "worker-3" in failed
    assert "━" * 12 in rollout and "worker-251" in rollout and "250 of 500 machines are done" in rollout


def test_the_progress_names_the_machine_that_it_waits_for(tmp_path: Path) -> None:
    slow = [Event("slow", THIS_HOST, "", cause=name) for name in ("worker-8", "worker-9")]
    progress, _ = follow(tmp_path, [*STARTS, *slow, Event("answered", THIS_HOST, "", cause="worker-8")])
    assert progress._describe_work().startswith("worker-9: Base | Kernel")
    assert "waiting for worker-9" in draw(progress)[-1]
