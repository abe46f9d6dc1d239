"""Queue of keys for reconcilers, with the contract of client-go's work queue.

    fair            namespaces take turns; the keys of one namespace are processed in the order in which they were added
    deduplicated    a key that is added several times before it is processed is processed once
    exclusive       a key is never processed by two workers; if it is added meanwhile, it is queued again after `done`

The state of a key is stored in three places:

    queue           keys that are ready, in order, for each namespace
    dirty           keys that need processing: those in `queue`, and those added again while being processed
    processing      keys that a worker has and has not marked as done

    invariant: a key is in `queue` exactly if it is in `dirty` and not in `processing`.
"""

import asyncio
import heapq
import math
from collections import Counter, OrderedDict, deque
from collections.abc import Callable
from functools import partial

from k8sfromscratch.client.rate_limit import RateLimiter
from k8sfromscratch.component_base.clock import Env, Timer


class ShutDown(Exception):
    """The queue was shut down and is empty."""


def find_namespace(key: str) -> str:
    """Returns the namespace of a key that ends with `NAMESPACE/NAME`, together with the text that precedes it."""
    return key.rpartition("/")[0]


class WorkQueue:
    def __init__(
        self,
        env: Env,
        *,
        name: str = "",
        namespace_of: Callable[[str], str] = find_namespace,
        workers_per_namespace: float = math.inf,
    ) -> None:
        """If there are more workers than `workers_per_namespace`, the slow keys of one namespace cannot occupy all."""
        self.name = name
        self._env, self._namespace_of, self._workers_per_namespace = env, namespace_of, workers_per_namespace
        self._queue: OrderedDict[str, deque[str]] = OrderedDict()
        """The first namespace has the next turn."""
        self._length = 0
        self._dirty: set[str] = set()
        self._processing: dict[str, str] = {}
        """Key -> its namespace."""
        self._busy = Counter[str]()
        """Namespace -> the number of workers that have one of its keys."""
        self._limiter = RateLimiter(env.clock)
        self._delayed: list[tuple[float, int, str]] = []
        self._ready_at: dict[str, float] = {}
        self._sequence = 0
        self._waiters: deque[asyncio.Future[None]] = deque()
        self._timer: Timer | None = None
        self._shut_down = False

    def __len__(self) -> int:
        return self._length

    def add(self, key: str) -> None:
        if self._shut_down or key in self._dirty:
            return
        self._dirty.add(key)
        if key not in self._processing:
            self._append(key)

    def add_after(self, key: str, delay_s: float) -> None:
        """Adds the key after a delay. If the key has several delays, the earliest one counts."""
        if self._shut_down:
            return
        if delay_s <= 0:
            self.add(key)
            return
        at = self._env.clock.monotonic() + delay_s
        if self._ready_at.get(key, float("inf")) <= at:
            return
        self._ready_at[key] = at
        self._sequence += 1
        heapq.heappush(self._delayed, (at, self._sequence, key))
        if self._delayed[0][1] == self._sequence:
            self._set_timer()
        self._drop_stale_delays()

    def cancel_delay(self, key: str) -> None:
        """Reverts `add_after`, so that a deleted object leaves nothing in the queue."""
        if self._ready_at.pop(key, None) is not None:
            self._drop_stale_delays()

    def add_rate_limited(self, key: str) -> None:
        """Adds the key after its backoff, which grows with each call until `forget`."""
        self.add_after(key, self._limiter.delay_s(key, self._namespace_of(key)))

    def forget(self, key: str) -> None:
        self._limiter.forget(key)

    def retries(self, key: str) -> int:
        return self._limiter.retries(key)

    async def get(self) -> str:
        """Waits for the next key and returns it. Raises ShutDown.

        Other tasks run first even if a key is ready, so that a worker that never waits cannot stop the event loop.
        """
        if self._queue:
            await asyncio.sleep(0)
        while (namespace := self._find_turn()) is None:
            if self._shut_down and not self._queue:
                raise ShutDown(self.name)
            waiter = asyncio.get_running_loop().create_future()
            self._waiters.append(waiter)
            try:
                await waiter
            except asyncio.CancelledError:
                if waiter.done() and not waiter.cancelled():
                    self._wake()  # this worker was woken but is canceled: wake another one
                raise
            finally:
                if waiter in self._waiters:
                    self._waiters.remove(waiter)
        key = self._queue[namespace].popleft()
        if self._queue[namespace]:
            self._queue.move_to_end(namespace)
        else:
            del self._queue[namespace]
        self._length -= 1
        self._busy[namespace] += 1
        self._processing[key] = namespace
        self._dirty.discard(key)
        return key

    def done(self, key: str, *, pause_s: float = 0.0) -> None:
        """Ends the processing of a key. No worker receives it again during `pause_s`."""
        namespace = self._processing[key]
        if self._busy[namespace] == self._workers_per_namespace and namespace in self._queue:
            self._wake()
        self._busy[namespace] -= 1
        if not self._busy[namespace]:
            del self._busy[namespace]
        if pause_s:
            self._env.clock.call_later(pause_s, partial(self._unlock, key))
        else:
            self._unlock(key)

    def shut_down(self) -> None:
        """Rejects further keys. Workers still receive the keys in the queue."""
        self._shut_down = True
        self._delayed.clear()
        self._ready_at.clear()
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        while self._waiters:
            self._wake()

    def _unlock(self, key: str) -> None:
        del self._processing[key]
        if key in self._dirty:
            self._append(key)

    def _append(self, key: str) -> None:
        self._queue.setdefault(self._namespace_of(key), deque()).append(key)
        self._length += 1
        self._wake()

    def _find_turn(self) -> str | None:
        """Returns the first namespace that has a key and may use another worker."""
        for namespace in self._queue:
            if self._busy.get(namespace, 0) < self._workers_per_namespace:
                return namespace
        return None

    def _drop_stale_delays(self) -> None:
        """Rebuilds the heap if most of its entries were canceled or replaced."""
        if len(self._delayed) > 2 * len(self._ready_at):
            self._delayed = sorted(entry for entry in self._delayed if self._ready_at.get(entry[2]) == entry[0])
            self._set_timer()

    def _wake(self) -> None:
        while self._waiters:
            waiter = self._waiters.popleft()
            if not waiter.done():
                waiter.set_result(None)
                return

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._delayed:
            delay_s = max(self._delayed[0][0] - self._env.clock.monotonic(), 0.0)
            self._timer = self._env.clock.call_later(delay_s, self._release)

    def _release(self) -> None:
        self._timer = None
        now = self._env.clock.monotonic()
        while self._delayed and self._delayed[0][0] <= now:
            at, _, key = heapq.heappop(self._delayed)
            if self._ready_at.get(key) == at:
                del self._ready_at[key]
                self.add(key)
        self._set_timer()
