"""Profiling endpoints of a running component, /debug/pprof, for authorized users.

    /debug/pprof/profile?seconds=5    use of processor time: samples of the event loop's thread as folded stacks
    /debug/pprof/goroutine            the current stack of each asyncio task

A timer of processor time (SIGPROF) takes the samples in the main thread. Another thread could not: it gets the
interpreter only when the event loop waits, so every sample would show a waiting loop.

The format is folded stacks (`a;b;c 42`), which flame graph programs read (speedscope, inferno, flamegraph.pl). The
binary format of pprof describes Go's runtime.
"""

import asyncio
import io
import signal
import threading
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from types import FrameType

from k8sfromscratch.api.errors import BadRequest, MethodNotAllowed, NotFound, ServiceUnavailable, TooManyRequests
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.core.identity.access import UserInfo

SAMPLE_EVERY_S = 0.005
"""Interval in processor time, so an idle process produces no samples."""
SECONDS_DEFAULT, SECONDS_MAX = 5, 30
"""A longer profile would exceed the time limit of a request."""

TEXT = "text/plain; charset=utf-8"

_INDEX = """/debug/pprof/

profile?seconds=5   folded stacks of the event loop's thread with their number of samples, one for each 5 ms of processor time
goroutine           the current stack of each task
"""

PathHandler = Callable[[Request, UserInfo], Awaitable[Response]]
ROOT = "/debug/pprof"


class Profiling:
    """Handlers of the profiling endpoints. Only one profile can run at a time."""

    def __init__(self) -> None:
        self._busy = False
        self._handlers = {
            ROOT: self._index,
            f"{ROOT}/": self._index,
            f"{ROOT}/profile": self._profile,
            f"{ROOT}/goroutine": self._tasks,
        }

    @property
    def paths(self) -> Mapping[str, PathHandler]:
        """The handlers for the apiserver, which also passes the user."""
        return dict.fromkeys(self._handlers, lambda request, _: self.handle(request))

    async def handle(self, request: Request) -> Response:
        """Answers an authorized request. Raises ApiError."""
        if request.path not in self._handlers:
            raise NotFound("the server could not find the requested resource")
        if request.method != "GET":
            raise MethodNotAllowed("the server does not allow this method on the requested resource")
        return await self._handlers[request.path](request)

    async def _index(self, request: Request) -> Response:
        return Response(200, _INDEX.encode(), TEXT)

    async def _tasks(self, request: Request) -> Response:
        tasks = sorted(asyncio.all_tasks(), key=lambda task: task.get_name())
        text = io.StringIO()
        text.write(f"{len(tasks)} tasks\n")
        for task in tasks:
            text.write("\n")
            task.print_stack(file=text)
        return Response(200, text.getvalue().encode(), TEXT)

    async def _profile(self, request: Request) -> Response:
        given = request.arg("seconds") or str(SECONDS_DEFAULT)
        if not given.isascii() or not given.isdigit() or len(given) > 4 or not 1 <= int(given) <= SECONDS_MAX:
            raise BadRequest(f"seconds: {given!r} is not a number from 1 to {SECONDS_MAX}")
        if self._busy:
            raise TooManyRequests("another profile is running", retry_after_s=SECONDS_DEFAULT)
        if threading.current_thread() is not threading.main_thread():
            raise ServiceUnavailable("profiles need an event loop that runs in the main thread of the process")
        self._busy = True
        try:
            stacks = await _sampled(float(given))
        finally:
            self._busy = False
        return Response(200, "".join(f"{stack} {count}\n" for stack, count in stacks.most_common()).encode(), TEXT)


async def _sampled(seconds: float) -> Counter[str]:
    stacks: Counter[str] = Counter()

    def look(number: int, frame: FrameType | None) -> None:
        if frame is not None:
            stacks[_folded(frame)] += 1

    signal.signal(signal.SIGPROF, look)
    signal.siginterrupt(signal.SIGPROF, False)
    signal.setitimer(signal.ITIMER_PROF, SAMPLE_EVERY_S, SAMPLE_EVERY_S)
    try:
        await asyncio.sleep(seconds)
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        # The default action would end the process if one more signal is pending.
        signal.signal(signal.SIGPROF, signal.SIG_IGN)
    return stacks


def _folded(innermost: FrameType) -> str:
    names: list[str] = []
    frame: FrameType | None = innermost
    while frame is not None:
        code = frame.f_code
        names.append(f"{code.co_qualname} ({code.co_filename.rpartition('/')[2]}:{frame.f_lineno})".replace(";", ","))
        frame = frame.f_back
    return ";".join(reversed(names))
