"""Wakes the watchers of one resource after changes. If changes are frequent, a watcher gets several of them at once.

    change ─► notice ─► the listeners with its term join those without a term ─► wake_soon ─► pause ─► wake

A *term* is a field with a value, such as `spec.nodeName=worker-1`. Its listener sleeps during the changes of other objects.
The cost of a pod's change thus does not depend on the number of kubelets.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable

PAUSE_PER_WATCHER_S = 50e-6
"""The pause after watchers were woken, for each of them. It is twice the time that a write to one watcher takes.

Watches therefore use at most half of the processor.
"""
_PAUSE_S_MAX = 0.025
BUSY_EVENTS = 100
"""A resource with this number of events within a second is busy."""
BUSY_PAUSE_S = 0.01
"""The shortest pause after watchers of a busy resource got several events at once. Each write wakes another process.

A client that waits for the event of each change before it makes the next one gets single events, and no such pause.
"""
_WOKEN_PER_TURN = 64
"""The number of watchers that are woken in one turn of the event loop. Requests run between these turns."""

Term = tuple[str, str]


class Listeners:
    def __init__(self, pause_min_s: float = 0.0) -> None:
        """`pause_min_s` is the pause between two writes to watchers while the resource is busy, also after single events."""
        self._pause_min_s = pause_min_s
        self._next: dict[Listener, None] = {}
        """The listeners that the next `wake` wakes."""
        self._by_term: dict[str, dict[str, dict[Listener, None]]] = {}
        """The other listeners, by the field and the value of their terms."""
        self._wake_timer: asyncio.TimerHandle | None = None
        self._unwoken: deque[Listener] = deque()
        """While it is not empty, a call of `_wake_some` is scheduled."""
        self._pause_end_s = 0.0
        self._changes = self._changes_at_wake = 0
        self._is_busy = False
        self._counted_since = (0.0, 0)
        """The time and the value of `_changes` when the count for `_is_busy` began."""

    def __len__(self) -> int:
        return len(self._next) + len(self._list_with_terms())

    @property
    def is_waking(self) -> bool:
        """Whether listeners will be woken after the current pause, or in the next turns."""
        return self._wake_timer is not None or bool(self._unwoken)

    def notice(self, read_values: Callable[[str], Iterable[str] | None]) -> None:
        """Notes a change, before the log contains it.

        `read_values` returns the values of a field before and after the change, or None if they are unknown.
        """
        self._changes += 1
        for field, by_value in [*self._by_term.items()]:
            values = read_values(field)
            for value in [*by_value] if values is None else values:
                self._prepare(by_value.get(value, ()))

    def wake_soon(self) -> None:
        """Wakes the listeners that the noted changes concern, but not before the pause after the previous time has ended.

        The feed calls this after each batch of events. If events are frequent, each watcher therefore sends several of
        them in one write, which takes little more time than to send one.
        """
        if self._wake_timer is not None:
            return
        loop = asyncio.get_running_loop()
        left_s = self._pause_end_s - loop.time()
        if left_s <= 0:
            self._wake()
        else:
            self._wake_timer = loop.call_later(left_s, self._wake)

    def wake_all(self) -> None:
        """Wakes all listeners without a pause."""
        self._prepare(self._list_with_terms())
        self._wake()

    def add(self, listener: "Listener") -> None:
        if listener.term is None:
            self._next[listener] = None
        else:
            field, value = listener.term
            self._by_term.setdefault(field, {}).setdefault(value, {})[listener] = None

    def discard(self, listener: "Listener") -> None:
        if self._next.pop(listener, True) is None or listener.term is None:
            return
        field, value = listener.term
        by_value = self._by_term.get(field, {})
        if listener in by_value.get(value, ()):
            listener.skip()
            del by_value[value][listener]
            if not by_value[value]:
                del by_value[value]
            if not by_value:
                del self._by_term[field]

    def _list_with_terms(self) -> "list[Listener]":
        return [each for by_value in self._by_term.values() for listeners in by_value.values() for each in listeners]

    def _prepare(self, listeners: "Iterable[Listener]") -> None:
        for listener in [*listeners]:
            self.discard(listener)
            self._next[listener] = None

    def _wake(self) -> None:
        if self._wake_timer is not None:
            self._wake_timer.cancel()
            self._wake_timer = None
        listeners, self._next = self._next, {}
        pause_s = min(len(listeners) * PAUSE_PER_WATCHER_S, _PAUSE_S_MAX)
        now_s = asyncio.get_running_loop().time()
        if self._measure_load(now_s):
            are_several = self._changes - self._changes_at_wake > 1
            pause_s = max(pause_s, self._pause_min_s, BUSY_PAUSE_S if are_several else 0.0)
        self._pause_end_s, self._changes_at_wake = now_s + pause_s, self._changes
        is_scheduled = bool(self._unwoken)
        self._unwoken.extend(listeners)
        if not is_scheduled:
            self._wake_some()

    def _wake_some(self) -> None:
        for _ in range(min(len(self._unwoken), _WOKEN_PER_TURN)):
            self._unwoken.popleft().wake()
        if self._unwoken:
            asyncio.get_running_loop().call_soon(self._wake_some)

    def _measure_load(self, now_s: float) -> bool:
        """Returns whether the resource is busy."""
        since_s, changes = self._counted_since
        if now_s - since_s > 1 or self._changes - changes >= BUSY_EVENTS:
            self._is_busy, self._counted_since = now_s - since_s <= 1, (now_s, self._changes)
        return self._is_busy


class Listener:
    """Waits for changes of a cache, repeatedly. Consecutive waits with the same deadline share one timer."""

    __slots__ = ("_listeners", "_timer", "_until_s", "_woken", "skip", "term")

    def __init__(self, listeners: Listeners, term: Term | None = None, skip: Callable[[], None] = lambda: None) -> None:
        """`skip` is called at a moment when no change since the start of `wait` had the `term`."""
        self._listeners, self.term, self.skip = listeners, term, skip
        self._woken: asyncio.Future[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._until_s = 0.0

    async def wait(self, until_s: float) -> None:
        """Returns after the next change, or at the time `until_s` of the event loop."""
        loop = asyncio.get_running_loop()
        if self._timer is None or self._until_s != until_s:
            if self._timer is not None:
                self._timer.cancel()
            self._until_s = until_s
            self._timer = loop.call_at(until_s, self._due)
        self._woken = loop.create_future()
        self._listeners.add(self)
        await self._woken

    def wake(self) -> None:
        self._listeners.discard(self)
        if self._woken is not None and not self._woken.done():
            self._woken.set_result(None)

    def close(self) -> None:
        self._listeners.discard(self)
        if self._timer is not None:
            self._timer.cancel()

    def _due(self) -> None:
        self._timer = None
        self.wake()
