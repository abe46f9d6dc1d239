"""Ends programs with the process that has started them, also after `kill -9`, so that no deployment continues unseen.

    make ◄── `end_with_parent` ── kfs ── `guard` ──► pyinfra ── `guard` ──► helm, kubectl, …

macOS has no signal for the end of a parent. A process group would take the terminal from ssh's and sudo's prompts.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from k8sfromscratch.machine_tool.waiting import FOREVER, wait_until

PARENT_VARIABLE = "KFS_PARENT_PID"
"""Contains the ID of a parent without which `kfs cluster` must not continue. The Makefile sets it."""
POLL_S = 0.2
_GUARD = 'read -r _ || kill "$0"'
"""Reads a line if the guard is no longer needed. If its parent ends, it reads the end of the pipe instead."""


@contextmanager
def guard(pid: int) -> Iterator[None]:
    """Sends SIGTERM to the child `pid` if this process ends during the block."""
    words = ["/bin/sh", "-c", _GUARD, str(pid)]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as shell:
        try:
            yield
        finally:
            shell.communicate(b"\n")


def end_with_parent() -> None:
    """Sends SIGTERM to this process when the parent in `PARENT_VARIABLE` has ended. Without the variable, as after
    `nohup kfs …`, this process outlives its parent.
    """

    def wait(parent: str) -> None:
        wait_until(lambda: str(os.getppid()) != parent, FOREVER, POLL_S)
        os.kill(os.getpid(), signal.SIGTERM)

    if parent := os.environ.pop(PARENT_VARIABLE, ""):
        threading.Thread(target=wait, args=(parent,), name="parent", daemon=True).start()
