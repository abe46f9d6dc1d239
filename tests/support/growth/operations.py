"""Counts how often each line of the package runs in the tasks of the measured components."""

import sys
from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from pathlib import Path
from types import CodeType, FrameType
from typing import Any

import k8sfromscratch
from k8sfromscratch.client import Reply, StreamReply, Transport

PACKAGE = f"{Path(k8sfromscratch.__file__).parent}/"
CACHE = "common/bounded_cache.py"
"""The contents of these caches depend on the tests that ran before."""
STORE = "client/store.py"
PAUSES = "component_base/long_work.py"
"""A slice ends after a number of steps, so a pause belongs to all earlier events, and not to the one that meets it."""

is_measured = ContextVar("is_measured", default=False)
Operations = Counter[tuple[str, int]]
"""Function, as `file:name`, and line -> count."""


@contextmanager
def count_operations(ignored: Collection[str] = ()) -> Iterator[Operations]:
    """Counts the executed lines. Each object in a list that a Store returns counts for the line that has called it.

    Nothing counts while one of the `ignored` functions runs.
    """
    counts, names = Operations(), dict[CodeType, str]()
    is_muted = False

    def find_name(code: CodeType) -> str:
        if code not in names:
            is_ours = code.co_filename.startswith(PACKAGE)
            names[code] = f"{code.co_filename.removeprefix(PACKAGE)}:{code.co_qualname}" if is_ours else ""
        return names[code]

    def trace_call(frame: FrameType, event: str, argument: Any) -> Any:
        nonlocal is_muted
        frame.f_trace = None  # a coroutine that continues still has the function of an earlier measurement
        if is_muted or not is_measured.get() or not (name := find_name(frame.f_code)) or name.startswith(PAUSES):
            return None
        is_muted = name in ignored or name.startswith(CACHE)
        return trace_muted if is_muted else trace_line

    def trace_muted(frame: FrameType, event: str, argument: Any) -> Any:
        nonlocal is_muted
        is_muted = event != "return"
        return trace_muted

    def trace_line(frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line":
            counts[names[frame.f_code], frame.f_lineno] += 1
        elif event == "return" and type(argument) is list and names[frame.f_code].startswith(STORE) and frame.f_back:
            counts[find_name(frame.f_back.f_code), frame.f_back.f_lineno] += len(argument)
        return trace_line

    previous = sys.gettrace()
    sys.settrace(trace_call)
    try:
        yield counts
    finally:
        sys.settrace(previous)


@contextmanager
def _unmeasured() -> Iterator[None]:
    token = is_measured.set(False)
    try:
        yield
    finally:
        is_measured.reset(token)


class UnmeasuredTransport:
    """Excludes the apiserver, which runs in the task of its client. Records the watched resources."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self.watched: set[str] = set()
        """The plurals of the resources of which a client has watched more than the metadata."""

    async def request(self, method: str, path: str, **rest: Any) -> Reply:
        with _unmeasured():
            return await self._inner.request(method, path, **rest)

    @asynccontextmanager
    async def stream(self, method: str, path: str, **rest: Any) -> AsyncIterator[StreamReply]:
        if "PartialObjectMetadata" not in rest["headers"]["Accept"]:
            self.watched.add(path.rpartition("/")[2])
        was_measured = is_measured.get()
        is_measured.set(False)
        async with self._inner.stream(method, path, **rest) as reply:
            is_measured.set(was_measured)
            yield StreamReply(reply.status, reply.headers, self._read(reply.chunks))

    async def close(self) -> None:
        await self._inner.close()

    async def _read(self, chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        while True:
            with _unmeasured():
                chunk = await anext(chunks, None)
            if chunk is None:
                return
            yield chunk
