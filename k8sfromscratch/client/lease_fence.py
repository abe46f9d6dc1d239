"""Write fence of a leader: no write starts while another process may hold the leader's lease.

A process can be paused at any time (frozen cgroup, suspended machine) without noticing it. When it resumes, its
controllers continue with their writes, although another process may be the leader by then. Therefore all writes of a
leader pass this fence:

    lease renewed less than the renew deadline ago    the write starts
    renewed longer ago                                the write waits until the elector has read and renewed the lease
    leadership lost                                   the write fails with NotLeading

A write may then wait for a token or a connection, so the transport checks the lease again just before it sends.

Known limits:

- uvloop passes data to the kernel at the end of a turn. A write is late if the pause begins in the turn of its check.
- If a hypervisor stops a virtual machine together with all its clocks, the machine cannot detect the pause. The elector
  then finds the new holder at its next renewal, at most one retry period later.
"""

import asyncio
import math
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager

from k8sfromscratch.client.transport import Query, Reply, StreamReply, Transport, TransportError, send_check
from k8sfromscratch.component_base.clock import Clock

_READS = ("GET", "HEAD")


class NotLeading(TransportError):
    """The write was not sent, or was canceled, because this process may have lost its lease."""


class LeaseFence:
    """State of the fence. `LeaderElector` opens and closes it, and `FencedTransport` sends each write through it."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._held_until = -math.inf
        self._closed = True
        self._renewed = asyncio.Event()
        self._writes: set[asyncio.Timeout] = set()
        """Timeouts of the writes that are running."""

    @property
    def remaining_s(self) -> float:
        """Returns how long the lease is certainly held. The time in which the machine is suspended counts."""
        return self._held_until - self._clock.boottime()

    def open_until(self, boottime_s: float) -> None:
        self._held_until, self._closed = boottime_s, False
        self._renewed.set()

    def close(self) -> None:
        """Lets all waiting and later writes fail."""
        self._held_until, self._closed = -math.inf, True
        self._renewed.set()

    def cut_writes(self) -> None:
        """Cancels the running writes. After a pause, the rest of a large body would reach the server too late."""
        now = asyncio.get_running_loop().time()
        for write in self._writes:
            if not write.expired():
                write.reschedule(now)

    async def write(
        self,
        transport: Transport,
        method: str,
        path: str,
        query: Query,
        headers: Mapping[str, str] | None,
        body: bytes,
        timeout_s: float,
    ) -> Reply:
        """Sends a write, if necessary after the next renewal of the lease. Raises NotLeading or TransportError."""
        while self.remaining_s <= 0:
            if self._closed:
                raise NotLeading(f"{method} {path}: not sent, because this process does not lead any more")
            self._renewed.clear()
            await self._renewed.wait()
        under_way = asyncio.timeout(None)
        earlier_check = send_check.set(self._check_lease)
        try:
            async with under_way:
                self._writes.add(under_way)
                return await transport.request(
                    method, path, query=query, headers=headers, body=body, timeout_s=timeout_s
                )
        except TimeoutError as error:
            raise NotLeading(f"{method} {path}: canceled, because the lease was not renewed in time") from error
        finally:
            self._writes.discard(under_way)
            send_check.reset(earlier_check)

    def _check_lease(self) -> None:
        if self.remaining_s <= 0:
            raise NotLeading("not sent, because the lease was not renewed in time")


class FencedTransport:
    """Transport that sends reads immediately and writes through the fence."""

    def __init__(self, inner: Transport, fence: LeaseFence) -> None:
        self._inner, self._fence = inner, fence

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Query = (),
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        timeout_s: float = 60.0,
    ) -> Reply:
        if method in _READS:
            return await self._inner.request(method, path, query=query, headers=headers, body=body, timeout_s=timeout_s)
        return await self._fence.write(self._inner, method, path, query, headers, body, timeout_s)

    def stream(
        self, method: str, path: str, *, query: Query = (), headers: Mapping[str, str] | None = None, body: bytes = b""
    ) -> AbstractAsyncContextManager[StreamReply]:
        """Raises ValueError if the method is not a read."""
        if method not in _READS:
            raise ValueError(f"{method} {path}: only reads can be streamed")
        return self._inner.stream(method, path, query=query, headers=headers, body=body)

    async def close(self) -> None:
        await self._inner.close()
