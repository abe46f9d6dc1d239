"""Measures the process in which it runs, and answers the commands of the parent.

settle     waits until the process has no work, and returns a Reading
weigh      returns the bytes that malloc has given out, and stops the garbage collector, so that reference cycles count
heap       returns these bytes too, and starts the garbage collector again
blocks     returns the number of Python's objects after a garbage collection
"""

import asyncio
import ctypes
import gc
import logging
import signal
import socket
import sys
import time
import traceback
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from types import FrameType
from typing import NamedTuple

import orjson

from k8sfromscratch.component_base.long_work import has_long_work

Command = Callable[[], Awaitable[object]]

BEAT_S = 0.01
"""The processor time after which the event loop gets a signal. A turn appears longer by at most this time."""
SAMPLED_AFTER_S = 0.03
QUIET_TURNS = 10
QUIET_S = 0.001
"""The process has no work if QUIET_TURNS turns of its loop need less processor time."""


class Reading(NamedTuple):
    """`turn_s`, `place` and `error` are those since the previous reading."""

    processor_s: float
    turn_s: float
    """The longest time for which the event loop served nobody else, in processor time."""
    place: str
    """The functions in which this turn spent most of its time, if it was long."""
    error: str
    """A logged exception, which shows a bug."""
    requests: int
    """The number of requests that the tenant has caused in the apiserver. It is 0 in other processes."""


class _MallocInfo(ctypes.Structure):
    """glibc's `struct mallinfo2`."""

    _fields_ = tuple(
        (name, ctypes.c_size_t)
        for name in [
            "arena",
            "ordblks",
            "smblks",
            "hblks",
            "hblkhd",
            "usmblks",
            "fsmblks",
            "uordblks",
            "fordblks",
            "keepcost",
        ]
    )


async def _read_heap_bytes(switch_collector: Callable[[], None]) -> int:
    read = ctypes.CDLL(None).mallinfo2
    read.restype = _MallocInfo
    info = read()
    switch_collector()
    return int(info.uordblks + info.hblkhd)


def _describe(frame: FrameType | None) -> str:
    """Returns the project's functions in a stack, from the outermost to the innermost."""
    codes = [each.f_code for each, _ in traceback.walk_stack(frame)] if frame is not None else []
    ours = [code for code in reversed(codes) if "/k8sfromscratch/" in code.co_filename]
    return " > ".join(f"{Path(code.co_filename).stem}.{code.co_name}" for code in ours)


class Meter(logging.Handler):
    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.count_requests: Callable[[], Awaitable[int]] | None = None
        """Waits until no request runs, and returns their number."""
        self._beat_s, self._turn_s, self._error = time.process_time(), 0.0, ""
        self._place, self._places = "", Counter[str]()
        """The most frequent stack of the longest turn, and the stacks of the present turn."""

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info:
            self._error = f"{record.getMessage()[:200]}: {record.exc_info[1]!r:.200}"

    async def run(self, parent: socket.socket, more: Mapping[str, Command]) -> None:
        """Answers commands, also those in `more`, until the parent closes the connection."""
        logging.getLogger().addHandler(self)
        commands: dict[str, Command] = {
            "settle": self._settle,
            "weigh": partial(_read_heap_bytes, gc.disable),
            "heap": partial(_read_heap_bytes, gc.enable),
            "blocks": self._count_blocks,
            **more,
        }
        lines, answers = await asyncio.open_unix_connection(sock=parent)
        asyncio.get_running_loop().add_signal_handler(signal.SIGPROF, self._note_turn)
        wake_loop = signal.getsignal(signal.SIGPROF)

        def sample(number: int, frame: FrameType | None) -> None:
            if time.process_time() - self._beat_s > SAMPLED_AFTER_S:
                self._places[_describe(frame)] += 1
            if callable(wake_loop):
                wake_loop(number, frame)

        signal.signal(signal.SIGPROF, sample)
        signal.siginterrupt(signal.SIGPROF, False)
        signal.setitimer(signal.ITIMER_PROF, BEAT_S, BEAT_S)
        try:
            async for line in lines:
                answers.write(orjson.dumps(await commands[line.decode().strip()]()) + b"\n")
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)

    def _note_turn(self) -> None:
        now_s = time.process_time()
        if now_s - self._beat_s > self._turn_s:
            self._turn_s, self._place = now_s - self._beat_s, "".join(dict(self._places.most_common(1)))
        self._beat_s = now_s
        self._places.clear()

    async def _settle(self) -> tuple[object, ...]:
        while True:
            requests = await self.count_requests() if self.count_requests else 0
            started_s = time.process_time()
            for _ in range(QUIET_TURNS):
                await asyncio.sleep(0)
            if time.process_time() - started_s < QUIET_S and not has_long_work():
                break
            await asyncio.sleep(QUIET_S)
        self._note_turn()
        reading = Reading(self._beat_s, self._turn_s, self._place, self._error, requests)
        self._turn_s, self._error = 0.0, ""
        return tuple(reading)

    async def _count_blocks(self) -> int:
        gc.collect()
        self._beat_s = time.process_time()
        return sys.getallocatedblocks()
