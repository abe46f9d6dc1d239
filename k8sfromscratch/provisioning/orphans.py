"""Ends programs with the process that has started them, also after `kill -9`, so that no deployment continues unseen.

    make ◄── `end_with_parent` ── kfs ── `guard` ──► pyinfra ── `guard` ──► helm, kubectl, …

macOS has no signal for the end of a parent. A process group would take the terminal from ssh's and sudo's prompts.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from k8sfromscratch.machine_tool.waiting import FOREVER, wait_until

PARENT_VARIABLE = "KFS_PARENT_PID"
"""Contains the ID of a parent without which `kfs cluster` must not continue. The Makefile sets it."""
POLL_S = 0.2
_GUARD = 'read -r pid && [ "$pid" ] && ! read -r _ && kill "$pid"'
"""Reads the child's ID, and then an empty line when the guard is no longer needed. If its parent ends, it reads the end
of the pipe instead."""


@contextmanager
def guard() -> Iterator[Callable[[], object]]:
    """Yields the `preexec_fn` for one `Popen`, whose child gets SIGTERM if this process ends during the block.

    The guard starts first, and the child reports its own ID before its program runs. In any other order, a kill between
    the two starts would leave the program running.
    """
    quiet = subprocess.DEVNULL
    with subprocess.Popen(["/bin/sh", "-c", _GUARD], stdin=subprocess.PIPE, stdout=quiet, stderr=quiet) as shell:
        assert shell.stdin is not None
        pipe = shell.stdin.fileno()
        try:
            yield lambda: os.write(pipe, b"%d\n" % os.getpid())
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
