"""Writes the output of a container to the file that `kubectl logs` reads, in the format of CRI.

2026-01-02T03:04:05.678901234Z stdout F a complete line
2026-01-02T03:04:05.678912345Z stdout P the beginning of a long line
"""

import os
import time
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.native_runtime.frames import STDERR, STDOUT

LINE_BYTES_MAX = 16 * 1024
"""Longer lines are divided, as in containerd."""
_NAMES = {STDOUT: b"stdout", STDERR: b"stderr"}


class LogFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self._rests = {STDOUT: b"", STDERR: b""}
        self._descriptor = -1
        self.reopen()

    def reopen(self) -> None:
        """Continues in a new file after the kubelet has renamed the present one. Raises OSError, and keeps that."""
        self._path.parent.mkdir(parents=True, exist_ok=True, mode=0o755)
        fresh = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        if self._descriptor >= 0:
            os.close(self._descriptor)
        self._descriptor = fresh

    def write(self, stream: int, data: bytes) -> None:
        """Writes all complete lines, and keeps the rest until the line is complete."""
        head = _head(stream)
        *lines, rest = (self._rests[stream] + data).split(b"\n")
        output = [part for line in lines for part in _divide(head, line, b"F")]
        while len(rest) > LINE_BYTES_MAX:
            output += [head, b" P ", rest[:LINE_BYTES_MAX], b"\n"]
            rest = rest[LINE_BYTES_MAX:]
        self._rests[stream] = rest
        self._write(b"".join(output))

    def finish(self) -> None:
        for stream, rest in self._rests.items():
            if rest:
                self._write(b"".join(_divide(_head(stream), rest, b"P")))
        os.close(self._descriptor)

    def _write(self, data: bytes) -> None:
        """Drops output if the disk is full, because the container must continue."""
        with suppress(OSError):
            while data:
                data = data[os.write(self._descriptor, data) :]


def _head(stream: int) -> bytes:
    seconds, nanoseconds = divmod(time.time_ns(), 10**9)
    moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))
    return f"{moment}.{nanoseconds:09}Z ".encode() + _NAMES[stream]


def _divide(head: bytes, line: bytes, last: bytes) -> list[bytes]:
    parts = []
    while len(line) > LINE_BYTES_MAX:
        parts += [head, b" P ", line[:LINE_BYTES_MAX], b"\n"]
        line = line[LINE_BYTES_MAX:]
    return [*parts, head, b" ", last, b" ", line, b"\n"]
