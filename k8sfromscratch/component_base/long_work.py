"""Keeps long work from blocking the event loop, and shares the processor between the owners of such work.

A component has one event loop, and serves nobody else while one step runs. Work that a client can make long therefore
takes one of two forms:

    many short steps    await collect(encode(entry) for entry in entries)     on the loop, in slices of SLICE_S
                        await map_sized(to_yaml, items, len)                  the same, but large items in a thread
                        if pace.is_due(): await pace.pause()
    one long call       await run_sized(len(body), decode, body)              in a thread, unless the input is small
                        await offload(search, log)

Each turn of the loop continues one paused task, however many there are. Each owner (`set_owner`) has at most one thread.
Owners take turns in both forms, so that the long work of one tenant mostly delays its own.

Other tasks run during each `await`. Iterate over copies of shared collections. A function in a thread may read only
its arguments and values that never change, and calls everything else through `call_on_loop`. Python interrupts the
thread whenever the loop has work, but not within one call of a C library.

On virtual time there are no threads, and a slice is a number of steps. A run then still depends only on its seed.
"""

import asyncio
import heapq
import itertools
import sys
import time
from collections.abc import Callable, Iterable
from contextvars import ContextVar, copy_context
from typing import ParamSpec, TypeVar
from weakref import WeakKeyDictionary

import orjson

from k8sfromscratch.component_base.virtual_time.loop import VirtualLoop

SLICE_S = 0.001
"""How long other tasks wait for long work. A GET needs about ten turns of the loop, and can wait in each of them."""
SLICE_STEPS = 100
"""The length of a slice on virtual time."""
INLINE_BYTES_MAX = 24 * 1024
"""The largest input that `run_sized` processes on the loop. The change to a thread and back costs 0.1 ms."""
THREADS_MAX = 3
"""More threads would not be faster, because one runs at a time. They keep short calls from waiting for long ones."""
PRIVILEGED = "\0"
"""Owners whose names begin with this can use one further thread, so that they never wait for the others."""

S = TypeVar("S")
T = TypeVar("T")
P = ParamSpec("P")

_numbers = itertools.count()
_job: ContextVar[tuple[str, int]] = ContextVar("job", default=("", 0))
"""The owner of the present task's work, and a number that orders the jobs by their start."""
_home: ContextVar[asyncio.AbstractEventLoop | None] = ContextVar("home", default=None)
"""In a thread of `offload`, the loop that has started it."""


def set_owner(owner: str) -> None:
    """Begins a job of the present task, such as a request. `owner` is usually a namespace.

    The oldest job of an owner gets the thread first, so that few jobs hold their intermediate results at a time.
    """
    _job.set((owner, next(_numbers)))


def has_long_work() -> bool:
    """Returns whether a task of the running loop has paused, or waits for a thread."""
    turns = _find_turns()
    return bool(turns.paused or turns.threads)


async def wait_for_turn(owner: str, rank: float) -> None:
    """Waits like `Pace.pause` before one expensive step. Among the tasks of `owner`, the lowest rank is the first."""
    await _find_turns().pause(owner, rank)


class Pace:
    """Divides a loop into slices. Create it when the work begins."""

    __slots__ = ("_end", "_read")

    def __init__(self) -> None:
        self._begin_slice()

    def is_due(self) -> bool:
        """Returns whether the slice is over. Call it after each step."""
        return self._read() >= self._end

    async def pause(self) -> None:
        """Lets other tasks run, and begins the next slice."""
        await _find_turns().pause(_job.get()[0])
        self._begin_slice()

    def _begin_slice(self) -> None:
        self._read: Callable[[], float]
        if isinstance(asyncio.get_running_loop(), VirtualLoop):
            self._read, self._end = itertools.count(1).__next__, float(SLICE_STEPS)
        else:
            self._read, self._end = time.perf_counter, time.perf_counter() + SLICE_S


async def collect(results: Iterable[T | None]) -> list[T]:
    """Returns the results of a lazy iterable, and pauses between them. A step without a result yields None."""
    pace = Pace()
    collected: list[T] = []
    for result in results:
        if result is not None:
            collected.append(result)
        if pace.is_due():
            await pace.pause()
    return collected


async def map_sized(function: Callable[[S], T], items: Iterable[S], measure: Callable[[S], int]) -> list[T]:
    """Applies a function to each item like `run_sized`, and pauses between the items. `measure` returns their bytes."""
    pace = Pace()
    results: list[T] = []
    for item in items:
        results.append(function(item) if measure(item) <= INLINE_BYTES_MAX else await offload(function, item))
        if pace.is_due():
            await pace.pause()
    return results


def measure_json(*values: object) -> int:
    """Returns the bytes of decoded JSON, for `run_sized`. Encoding takes much less time than a walk in Python."""
    try:
        return len(orjson.dumps(values))
    except orjson.JSONEncodeError:  # nested too deeply
        return INLINE_BYTES_MAX + 1


async def run_sized(size_bytes: int, function: Callable[P, T], /, *arguments: P.args, **named: P.kwargs) -> T:
    """Calls a function whose time grows with `size_bytes`: immediately if that is small, otherwise with `offload`."""
    if size_bytes <= INLINE_BYTES_MAX:
        return function(*arguments, **named)
    return await offload(function, *arguments, **named)


async def offload(function: Callable[P, T], /, *arguments: P.args, **named: P.kwargs) -> T:
    """Calls a function in a thread when its owner has the turn. If the task is canceled, a started call still ends."""
    loop, turns = asyncio.get_running_loop(), _find_turns()
    if isinstance(loop, VirtualLoop):
        await turns.pause(_job.get()[0])
        return function(*arguments, **named)

    def call() -> T:
        _home.set(loop)
        return function(*arguments, **named)

    def end(ended: "asyncio.Future[T]") -> None:
        if not ended.cancelled():
            ended.exception()  # avoids a warning of asyncio if the task was canceled
        # The task continues two turns later. Its next call must wait in the queue before a newer job is chosen.
        loop.call_soon(loop.call_soon, turns.release_thread, owner)

    owner, number = _job.get()
    await turns.acquire_thread(owner, number)
    sys.setswitchinterval(SLICE_S)
    running = loop.run_in_executor(None, copy_context().run, call)
    running.add_done_callback(end)
    try:
        return await asyncio.shield(running)
    finally:
        del running  # with an exception, it forms a cycle that keeps the input until a garbage collection


def call_on_loop(function: Callable[P, T], /, *arguments: P.args, **named: P.kwargs) -> T:
    """Calls a function that uses the state of the loop's tasks. In a thread of `offload`, waits until the loop has done so."""
    loop = _home.get()
    if loop is None:
        return function(*arguments, **named)

    async def call() -> T:
        _home.set(None)
        return function(*arguments, **named)

    return asyncio.run_coroutine_threadsafe(call(), loop).result()


class _Waiters(dict[str, list[tuple[float, int, "asyncio.Future[None]"]]]):
    """The waiting tasks of each owner, as a heap. The owner that has waited longest is the first key."""

    def add(self, owner: str, rank: float) -> "asyncio.Future[None]":
        woken: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self.setdefault(owner, []), (rank, next(_numbers), woken))
        return woken

    def wake(self, owner: str) -> bool:
        """Wakes the first task of an owner, and makes the owner the last. Returns false if all its tasks were canceled."""
        waiting, has_woken = self.pop(owner), False
        while waiting and not has_woken:
            woken = heapq.heappop(waiting)[2]
            if has_woken := not woken.done():
                woken.set_result(None)
        if waiting:
            self[owner] = waiting
        return has_woken


class _Turns:
    """Decides which long work of one event loop continues next."""

    def __init__(self) -> None:
        self.paused = _Waiters()
        """While it is not empty, a call of `_continue_one` is scheduled."""
        self.threads: set[str] = set()
        """The owners that have a thread."""
        self._queued = _Waiters()

    async def pause(self, owner: str, rank: float = 0) -> None:
        if not self.paused:
            asyncio.get_running_loop().call_soon(self._continue_one)
        await self.paused.add(owner, rank)

    def _continue_one(self) -> None:
        self.paused.wake(next(iter(self.paused)))
        if self.paused:
            asyncio.get_running_loop().call_soon(self._continue_one)

    async def acquire_thread(self, owner: str, rank: int) -> None:
        granted = self._queued.add(owner, rank)
        self._grant_threads()
        try:
            await granted
        except asyncio.CancelledError:
            if not granted.cancelled():  # it was granted and canceled in the same turn of the event loop
                self.release_thread(owner)
            raise

    def release_thread(self, owner: str) -> None:
        self.threads.remove(owner)
        if owner in self._queued:
            self._queued[owner] = self._queued.pop(owner)
        self._grant_threads()

    def _grant_threads(self) -> None:
        for owner in list(self._queued):
            threads_max = THREADS_MAX + 1 if owner.startswith(PRIVILEGED) else THREADS_MAX
            if len(self.threads) < threads_max and owner not in self.threads and self._queued.wake(owner):
                self.threads.add(owner)


_turns: "WeakKeyDictionary[asyncio.AbstractEventLoop, _Turns]" = WeakKeyDictionary()


def _find_turns() -> _Turns:
    loop = asyncio.get_running_loop()
    turns = _turns.get(loop)
    if turns is None:
        turns = _turns[loop] = _Turns()
    return turns
