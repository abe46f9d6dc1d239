"""Limits the concurrent pulls of a node, so that no namespace waits for the slow registries of another one.

    one namespace, one registry    at most REGISTRY_PULLS_MAX
    one namespace                  OWN_PULLS start at once, whatever other namespaces do
    all namespaces together        SHARED_PULLS more

A node thus runs at most SHARED_PULLS, and OWN_PULLS for each namespace that pulls. A tenant cannot create namespaces.
With one fixed limit, registries that never answer could occupy all of it.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

REGISTRY_PULLS_MAX = 2
OWN_PULLS = 2
SHARED_PULLS = 4


class PullSlots:
    def __init__(self) -> None:
        self._registries: WeakValueDictionary[tuple[str, str], asyncio.Semaphore] = WeakValueDictionary()
        self._running = Counter[str]()
        """By namespace."""
        self._ended = asyncio.Event()

    @asynccontextmanager
    async def hold(self, namespace: str, registry: str) -> AsyncIterator[None]:
        """Waits until the pull may start."""
        async with self._registries.setdefault((namespace, registry), asyncio.Semaphore(REGISTRY_PULLS_MAX)):
            while self._running[namespace] >= OWN_PULLS and self._count_shared() >= SHARED_PULLS:
                await self._ended.wait()
            self._running[namespace] += 1
            try:
                yield
            finally:
                self._running -= Counter([namespace])  # also removes a namespace without pulls
                self._ended.set()
                self._ended.clear()

    def _count_shared(self) -> int:
        return sum(max(count - OWN_PULLS, 0) for count in self._running.values())
