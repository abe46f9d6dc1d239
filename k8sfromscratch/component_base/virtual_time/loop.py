"""Event loop with virtual time: an hour of a cluster takes a second, and the same seed results in the same run.

If no callback is ready, the time jumps to the next timer. Sockets, threads and subprocesses are rejected, because a
seed cannot control when they respond. If no callback is ready and no timer is set, nothing can ever happen again. The
loop then raises Deadlock.
"""

import asyncio
import selectors
from collections.abc import Callable, Mapping
from typing import Any, cast

TURNS_MAX = 50_000_000
"""Maximum number of iterations before a run counts as endless."""
TASKS_SHOWN_MAX = 20


class Deadlock(RuntimeError):
    """No callback is ready, no timer is set, and the main coroutine has not ended."""


class _NoSelector(selectors.BaseSelector):
    """Selector that never waits. It advances the loop's clock by the timeout instead."""

    def __init__(self) -> None:
        self._keys: dict[int, selectors.SelectorKey] = {}
        self.advance: Callable[[float | None], None] = lambda timeout: None
        self.sealed = False
        """True after the loop has registered its wake-up pipe. Further registrations are rejected."""

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        if self.sealed:
            raise _refused("a socket or a pipe")
        fd = fileobj if isinstance(fileobj, int) else fileobj.fileno()
        key = self._keys[fd] = selectors.SelectorKey(fileobj, fd, events, data)
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        return self._keys.pop(fileobj if isinstance(fileobj, int) else fileobj.fileno())

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self.advance(timeout)
        return []

    def get_map(self) -> Mapping[Any, selectors.SelectorKey]:
        return self._keys

    def close(self) -> None:
        self._keys.clear()


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        selector = _NoSelector()
        super().__init__(selector)
        selector.advance, selector.sealed = self._advance, True
        self._virtual_now = 0.0
        self._turns = 0

    def time(self) -> float:
        return self._virtual_now

    def _advance(self, timeout: float | None) -> None:
        self._turns += 1
        if self._turns > TURNS_MAX:
            raise RuntimeError(
                f"more than {TURNS_MAX} iterations at virtual time {self._virtual_now:.3f} s: a task never waits"
            )
        if timeout is None:
            raise Deadlock(
                f"at virtual time {self._virtual_now:.3f} s nothing is ready and no timer is set; waiting:"
                f" {_waiting(self)}"
            )
        if timeout > 0:
            # The loop runs timers up to now plus its clock's resolution. The small addition prevents rounding errors
            # from delaying the next one.
            self._virtual_now += timeout + 1e-9

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        raise _refused(f"a thread ({func!r})")

    async def create_connection(self, *args: Any, **kwargs: Any) -> Any:
        raise _refused("a connection")

    async def create_server(self, *args: Any, **kwargs: Any) -> Any:
        raise _refused("a server")

    async def create_datagram_endpoint(self, *args: Any, **kwargs: Any) -> Any:
        raise _refused("a datagram socket")

    async def subprocess_exec(self, *args: Any, **kwargs: Any) -> Any:
        raise _refused("a subprocess")

    async def subprocess_shell(self, *args: Any, **kwargs: Any) -> Any:
        raise _refused("a subprocess")


def _refused(what: str) -> RuntimeError:
    return RuntimeError(f"{what} is not supported on virtual time")


def _waiting(loop: asyncio.AbstractEventLoop) -> str:
    """Returns the innermost line at which each task waits."""
    places = []
    for task in asyncio.all_tasks(loop):
        place, coroutine = "its start", cast("Any", task.get_coro())
        while (frame := getattr(coroutine, "cr_frame", None)) is not None:
            place = f"{frame.f_code.co_qualname} ({frame.f_code.co_filename}:{frame.f_lineno})"
            coroutine = getattr(coroutine, "cr_await", None)
        places.append(f"{task.get_name()} at {place}")
    return ", ".join(sorted(places)[:TASKS_SHOWN_MAX])
