"""Stops a process between any two of its steps, for tests of what it leaves behind.

A step is a write to the API, or another call that `Killer.step` surrounds. A test kills a new process after its first step,
then one after its second step, until a process completes its work:

    for steps in range(1, 100):
        killer = Killer(steps)
        task = create_task(run(client.through(killer.transport)))
        await killer.killed.wait()  # or the end of the work
        task.cancel()
"""

import asyncio
from typing import Any

from k8sfromscratch.client.transport import Reply, Transport


class Killer:
    """Stops after a number of steps. Requests and their answers count separately."""

    def __init__(self, steps_max: int) -> None:
        self.left, self.killed = steps_max, asyncio.Event()

    async def step(self) -> None:
        self.left -= 1
        if self.left == 0:
            self.killed.set()
            await asyncio.Event().wait()

    def transport(self, inner: Transport) -> "KilledTransport":
        return KilledTransport(inner, self)


class KilledTransport:
    """Transport of the process. Events and reads are no steps."""

    def __init__(self, inner: Transport, killer: Killer) -> None:
        self._inner, self._killer, self.stream, self.close = inner, killer, inner.stream, inner.close

    async def request(self, method: str, path: str, **rest: Any) -> Reply:
        is_step = method != "GET" and "/events" not in path
        if is_step:
            await self._killer.step()
        reply = await self._inner.request(method, path, **rest)
        if is_step:
            await self._killer.step()
        return reply
