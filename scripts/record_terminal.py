#!/usr/bin/env python3
"""Records the terminal session of the guide to `kfs up`: runs `kfs up` and some commands in a terminal, and saves them as an
animated SVG. Each line appears when it did in the session, with a pause for typing before each command.

.venv/bin/python scripts/record_terminal.py docs/images/session.svg

Record on an idle machine, because the picture shows how long the cluster needed to start.
"""

import io
import os
import pty
import re
import signal
import subprocess
import sys
import termios
import time
from pathlib import Path

from rich.console import Console
from rich.text import Text

BIN = Path(sys.executable).parent
COLUMNS, ROWS = 92, 50
TYPING_S = 1.2
UP = "kfs up"
COMMANDS = (
    "kubectl create deployment web --image=nginx --replicas=2",
    "kubectl rollout status deployment/web",
    "kubectl get pods",
)


def run_in_terminal(command: str, environment: dict[str, str]) -> str:
    """Returns what the command prints to a terminal, with its colors. Raises CalledProcessError if it fails."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (ROWS, COLUMNS))
    with subprocess.Popen(command, shell=True, stdin=theirs, stdout=theirs, stderr=theirs, env=environment) as process:
        os.close(theirs)
        printed = b""
        try:
            while part := os.read(ours, 4096):
                printed += part
        except OSError:  # Linux reports EIO when the last process closes the terminal.
            pass
        os.close(ours)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command, printed)
    return printed.decode().replace("\r\n", "\n")


class Recording:
    """The text of a session, and when each line appeared."""

    def __init__(self) -> None:
        self.text = Text()
        self.appeared_s: list[float] = []
        self._now_s = 0.0

    def show(self, text: str | Text, style: str = "", *, after_s: float = 0.0) -> None:
        """Adds lines that appear `after_s` later than those before."""
        self._now_s += after_s
        self.text.append_text(text if isinstance(text, Text) else Text(text, style)).append("\n")
        lines = self.text.plain.count("\n")
        self.appeared_s += [self._now_s] * (lines - len(self.appeared_s))

    def type(self, command: str) -> None:
        self.show(Text.assemble(("$ ", "bold green"), (command, "bold")), after_s=TYPING_S)

    def save(self, path: str) -> None:
        console = Console(record=True, width=COLUMNS, file=io.StringIO(), force_terminal=True)
        console.print(self.text, end="")
        assert max(map(len, self.text.plain.splitlines())) <= COLUMNS, "a wrapped line would shift all later ones"
        appear = "".join(
            f'\n    [clip-path="url(#session-line-{line})"] {{ animation: appear 1ms {second:.2f}s backwards }}'
            for line, second in enumerate(self.appeared_s)
        )
        svg = console.export_svg(title="k8sfromscratch", unique_id="session")
        hidden = "@keyframes appear { from { visibility: hidden } }"
        Path(path).write_text(svg.replace("</style>", f"{hidden}{appear}\n    </style>", 1))


def record() -> Recording:
    environment = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "TERM": "xterm-256color"}
    recording = Recording()
    recording.type(UP)
    started = time.monotonic()
    with subprocess.Popen(
        UP, shell=True, stdout=subprocess.PIPE, text=True, env=environment, start_new_session=True
    ) as cluster:
        assert cluster.stdout is not None
        try:
            printed = cluster.stdout.readline() + cluster.stdout.readline()
            exported = re.search(r"export KUBECONFIG=(\S+)", printed)
            if exported is None:
                raise RuntimeError(f"{UP} printed {printed!r}")
            environment["KUBECONFIG"] = exported[1]
            recording.show(printed.rstrip(), after_s=time.monotonic() - started)
            recording.show("\n# in a second terminal", "dim", after_s=TYPING_S)
            recording.type(exported[0])
            for command in COMMANDS:
                recording.type(command)
                started = time.monotonic()
                printed = run_in_terminal(command, environment)
                recording.show(Text.from_ansi(printed.rstrip()), after_s=time.monotonic() - started)
        finally:
            os.killpg(cluster.pid, signal.SIGINT)
    return recording


if __name__ == "__main__":
    record().save(sys.argv[1])
