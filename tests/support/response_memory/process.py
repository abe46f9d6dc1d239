"""Measures the apiserver's process through /proc: the peak of its memory, and whether it has work."""

import os
import signal
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tests.support.slow_clients.servers import Apiserver

WITH_TRIM = """
import ctypes, runpy, signal
signal.signal(signal.SIGRTMIN, lambda *_: ctypes.CDLL(None).malloc_trim(0))
runpy.run_module("k8sfromscratch.components.apiserver", run_name="__main__")
"""
"""Runs an apiserver that returns its free memory to the kernel on a signal. Otherwise, a response could reuse memory
that earlier requests have freed, and the process would not grow.
"""


class Activity(NamedTuple):
    """The sums of all threads of some processes."""

    running_s: float
    queued_s: float
    """The time in which threads had work, and waited for a processor."""
    has_work: bool


def read_activity(*pids: int) -> Activity:
    running_ns = queued_ns = 0
    has_work = False
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
                running, queued, _ = (thread / "schedstat").read_text().split()
                running_ns += int(running)
                queued_ns += int(queued)
                has_work |= (thread / "stat").read_text().rpartition(")")[2].split()[0] in "RD"
    return Activity(running_ns / 1e9, queued_ns / 1e9, has_work)


def reset_peak(server: Apiserver) -> float:
    """Sets the peak of the apiserver's resident memory to what it uses now, and returns that in MB."""
    os.kill(server.pid, signal.SIGRTMIN)
    server.send("GET", "/version")  # Python runs the handler of the signal first
    Path(f"/proc/{server.pid}/clear_refs").write_text("5")
    return server.read_mb("VmRSS")
