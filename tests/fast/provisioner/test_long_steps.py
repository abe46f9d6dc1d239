"""Long steps show what they do and how far they are, with and without a terminal."""

import io
import json
import threading
from dataclasses import asdict
from pathlib import Path

import pytest
from rich.console import Console

from k8sfromscratch.provisioning import long_steps
from k8sfromscratch.provisioning.long_steps import Lines, LongStep, track
from k8sfromscratch.provisioning.runner.events import THIS_HOST, Event
from k8sfromscratch.provisioning.runner.progress import Progress


class Screen(io.StringIO):
    """A stream for whose content a test can wait."""

    def __init__(self) -> None:
        super().__init__()
        self._changed = threading.Condition()

    def write(self, text: str) -> int:
        with self._changed:
            self._changed.notify_all()
            return super().write(text)

    def wait_for(self, text: str) -> None:
        with self._changed:
            assert self._changed.wait_for(lambda: text in self.getvalue(), 60), self.getvalue()


def test_a_step_has_a_line_after_3_s_and_then_every_15_s() -> None:
    lines: list[str] = []
    step = LongStep("Copying", 80 * 10**6, began_s=0)
    show = Lines(lines.append, clock=lambda: step.done_bytes / 10**6)
    for second in range(35):
        step.done_bytes = second * 10**6
        show(step)
    assert lines == [f"Copying ({second} of 80 MB, {second} s)" for second in (3, 18, 33)]


def test_a_short_step_prints_nothing(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(long_steps, "FIRST_LINE_S", 3600)
    with track("Copying"):
        pass
    assert capsys.readouterr().err == ""


def test_a_terminal_shows_the_bytes_of_this_process_and_of_pyinfra(tmp_path: Path) -> None:
    screen = Screen()
    with Progress(tmp_path / "log", Console(file=screen, force_terminal=True, width=120)) as progress:
        remote = LongStep("Uploading [a]", 9 * 10**6, 2 * 10**6)
        progress.handle(Event("long step", THIS_HOST, "", cause=json.dumps(asdict(remote))))
        with track("Downloading", 5 * 10**6) as step:
            step.done_bytes = 10**6
            for text in ("2 of 9 MB", "Uploading [a]", "1 of 5 MB"):
                screen.wait_for(text)
    assert (tmp_path / "log").read_text() == ""


def test_silence_ends_with_the_running_operation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(long_steps, "LINE_S", 0)
    screen = Screen()
    with Progress(tmp_path / "log", Console(file=screen, width=120)) as progress:
        for name in ("master-1", "worker-1"):
            progress.handle(Event("begin", name, "Members", place=4, of=9))
            progress.handle(Event("start", name, "Members", "Departed machines"))
        screen.wait_for(" s: master-1 (and 1 more): Members | Departed machines, step 5 of 9\n")


def test_the_files_of_another_program_are_the_progress(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    screen = Screen()
    monkeypatch.setattr(long_steps, "_displays", [lambda step: screen.write(step.describe_bytes())])
    (tmp_path / "a").mkdir()
    (tmp_path / "a/file").write_bytes(bytes(2 * 10**6))
    with track("Downloading", folder=tmp_path):
        screen.wait_for("2 MB")
