"""Identifies processes so that a reused number never leads to another process.

The kernel uses the number of an ended process again. A number together with the time of the start is unique until the
machine restarts. To send a signal, this module opens a descriptor of the process first (pidfd), and compares the time
after that.
"""

import ctypes
import os
import signal
import time
from contextlib import suppress
from typing import NamedTuple

_START_FIELD, _STATE_FIELD = 19, 0
"""Positions in /proc/PID/stat, counted after the name of the program."""
_SYS_PIDFD_SEND_SIGNAL, _SYS_PIDFD_OPEN = 424, 434
"""The same on amd64 and arm64. conda-forge's Python is built without its own functions for these calls."""
_libc = ctypes.CDLL(None, use_errno=True)


class ProcessId(NamedTuple):
    """`started` is in clock ticks since the start of the machine."""

    pid: int
    started: int

    @classmethod
    def of(cls, pid: int) -> "ProcessId":
        """Raises ProcessLookupError if the process has ended."""
        fields = _read_stat(pid)
        if fields is None:
            raise ProcessLookupError(pid)
        return cls(pid, int(fields[_START_FIELD]))

    @property
    def is_alive(self) -> bool:
        """A process that has ended, but whose parent has not read its exit code, is not alive."""
        fields = _read_stat(self.pid)
        return fields is not None and int(fields[_START_FIELD]) == self.started and fields[_STATE_FIELD] not in "ZX"

    def open(self) -> int:
        """Returns a pidfd. Raises ProcessLookupError if the process has ended."""
        descriptor = open_pidfd(self.pid)
        if not self.is_alive:
            os.close(descriptor)
            raise ProcessLookupError(self.pid)
        return descriptor

    def send_signal(self, number: int) -> None:
        """Does nothing if the process has ended."""
        with suppress(ProcessLookupError):
            descriptor = self.open()
            try:
                _call(_SYS_PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)
            finally:
                os.close(descriptor)

    def kill(self, timeout_s: float) -> None:
        """Kills the process and waits for its end. Raises TimeoutError."""
        self.send_signal(signal.SIGKILL)
        deadline_s = time.monotonic() + timeout_s
        while self.is_alive:
            if time.monotonic() > deadline_s:
                raise TimeoutError(f"process {self.pid} did not end within {timeout_s} s")
            time.sleep(0.005)


def open_pidfd(pid: int) -> int:
    """Returns a descriptor that becomes readable when the process ends. Raises ProcessLookupError."""
    return _call(_SYS_PIDFD_OPEN, pid, 0)


def _call(*arguments: int) -> int:
    if (result := int(_libc.syscall(*map(ctypes.c_long, arguments)))) < 0:
        raise OSError(number := ctypes.get_errno(), os.strerror(number))
    return result


def _read_stat(pid: int) -> list[str] | None:
    try:
        with open(f"/proc/{pid}/stat", "rb") as stream:
            text = stream.read().decode(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return None
    return text.rpartition(")")[2].split()
