"""Keeps an async context manager open in a task of its own.

A cluster is a group of tasks. If the user's block were inside that group, an exception in the block, for example a
failed assertion, would arrive as an ExceptionGroup.
"""

import asyncio
from contextlib import AbstractAsyncContextManager
from typing import Any, Generic, TypeVar

from k8sfromscratch.embedded.python_api.errors import ClusterEnded

T = TypeVar("T")


class Hosted(Generic[T]):
    def __init__(self, manager: AbstractAsyncContextManager[T]) -> None:
        self._manager = manager
        self._started: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._stop = asyncio.Event()
        self._task = asyncio.create_task(self._keep_open(), name="cluster")

    async def start(self) -> T:
        """Returns the manager's value. Raises what its entry raises."""
        try:
            futures: list[asyncio.Future[Any]] = [self._started, self._task]
            await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            self._task.cancel()
            await asyncio.wait([self._task])
            raise
        if not self._started.done():
            self._task.result()
        return self._started.result()

    async def stop(self) -> None:
        """Closes the manager. Raises ClusterEnded if it had failed before."""
        self._stop.set()
        await asyncio.wait([self._task])
        error = self._task.exception()
        if error is not None:
            raise ClusterEnded(f"the cluster failed while it ran: {error}") from error

    async def _keep_open(self) -> None:
        async with self._manager as value:
            self._started.set_result(value)
            await self._stop.wait()
