"""Ends programs with the process that has started them, also after `kill -9`, so that no deployment continues unseen.

    make ◄── `end_with_parent` ── kfs ── `guard` ──► pyinfra ── `guard` ──► helm, kubectl, …

macOS has no signal for the end of a parent. A process group would take the terminal from ssh's and sudo's prompts.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from k8sfromscratch.machine_tool.waiting import FOREVER, wait_until

PARENT_VARIABLE = "KFS_PARENT_PID"
"""Contains the ID of a parent without which `kfs cluster` must not continue. The Makefile sets it."""
POLL_S = 0.2
_REPORT = 'echo $$ >"$0" && exec "$@"'
_GUARD = 'read -r pid <"$0" && ! read -r _ && kill "$pid"'
"""Reads the child's ID, and then a line when the guard is no longer needed. If its parent ends, it reads the end of the
pipe instead."""


@contextmanager
def guard(words: Sequence[str]) -> Iterator[tuple[list[str], int]]:
    """Yields the command for `Popen`, and a descriptor for its `pass_fds`. The program gets SIGTERM if this process ends
    during the block.

    The guard starts first, and the child reports its own ID before it becomes the program. In any other order, a kill
    between the two starts would leave the program running. Python code in the child would need a full fork, which can
    abort with grpcio.
    """
    reader, writer = os.pipe()
    quiet = subprocess.DEVNULL
    with (
        open(reader, "rb"),
        open(writer, "wb") as report,
        subprocess.Popen(
            ["/bin/sh", "-c", _GUARD, f"/dev/fd/{reader}"],
            stdin=subprocess.PIPE,
            stdout=quiet,
            stderr=quiet,
            pass_fds=[reader],
        ) as shell,
    ):
        try:
            yield ["/bin/sh", "-c", _REPORT, f"/dev/fd/{writer}", *words], writer
        finally:
            report.close()  # the child may never have started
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
