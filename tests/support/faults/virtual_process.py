"""Processes on virtual time that can be paused, as SIGSTOP or a frozen cgroup pauses a real process.

    async def main(env):
        manager = VirtualProcess()
        task = manager.start(run(Client(NetworkTransport(transport, env)), env))
        manager.pause()         none of its code runs; the clock, the server and the other processes continue
        manager.resume()        first runs what arrived from outside, then the expired timers in the order of their times

    run_virtual(main, seed, new_event_loop=ProcessLoop)

Each callback of the event loop belongs to the process whose task scheduled it. A context variable contains the process.
`NetworkTransport` separates processes: the server's code runs outside of the client's process, so the server also
executes a request while its client is paused.
"""

import asyncio
import contextvars
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, TypeVar

from k8sfromscratch.client.transport import Reply, StreamReply, Transport, TransportError
from k8sfromscratch.component_base.clock import Env
from tests.support.faults.virtual import VirtualLoop

T = TypeVar("T")

LATENCY_MAX_S = 0.02
"""Maximum latency in each direction between a process and the server."""

_process: contextvars.ContextVar["VirtualProcess | None"] = contextvars.ContextVar("process", default=None)


class VirtualProcess:
    def __init__(self) -> None:
        self.paused = False
        self._arrived: list[_Callback] = []
        self._expired: list[_Callback] = []

    def start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        context = contextvars.copy_context()
        context.run(_process.set, self)
        return asyncio.get_running_loop().create_task(work, context=context)

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        self.paused = False
        held = [*self._arrived, *self._expired]
        self._arrived, self._expired = [], []
        for callback in held:
            callback.schedule_again()

    def hold(self, callback: "_Callback") -> None:
        (self._expired if isinstance(callback.handle, asyncio.TimerHandle) else self._arrived).append(callback)


class _Callback:
    """A scheduled callback of a process. `handle` is the handle that the scheduling code can cancel."""

    def __init__(
        self,
        process: VirtualProcess,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        context: contextvars.Context,
    ) -> None:
        self._process, self._callback, self._args, self._context = process, callback, args, context
        self.handle: asyncio.Handle | None = None

    def __call__(self) -> None:
        if self.handle is not None and self.handle.cancelled():
            return
        if self._process.paused:
            self._process.hold(self)
        else:
            self._callback(*self._args)

    def schedule_again(self) -> None:
        VirtualLoop.call_soon(asyncio.get_running_loop(), self, context=self._context)  # type: ignore[arg-type]


class ProcessLoop(VirtualLoop):
    """Event loop that assigns each callback to its process."""

    def call_soon(self, callback: Any, *args: Any, context: contextvars.Context | None = None) -> asyncio.Handle:  # type: ignore[override]
        context = context if context is not None else contextvars.copy_context()
        process = context.get(_process)
        if process is None:
            return super().call_soon(callback, *args, context=context)
        ours = _Callback(process, callback, args, context)
        ours.handle = super().call_soon(ours, context=context)
        return ours.handle

    def call_at(  # type: ignore[override]
        self, when: float, callback: Any, *args: Any, context: contextvars.Context | None = None
    ) -> asyncio.TimerHandle:
        context = context if context is not None else contextvars.copy_context()
        process = context.get(_process)
        if process is None:
            return super().call_at(when, callback, *args, context=context)
        ours = _Callback(process, callback, args, context)
        ours.handle = timer = super().call_at(when, ours, context=context)
        return timer


class NetworkTransport:
    """Sends a process's requests to `inner`, whose code runs outside of the process, with a random latency in each
    direction.

    `sent` contains the method and path of each request, in order.
    """

    def __init__(self, inner: Transport, env: Env) -> None:
        self._inner, self._env = inner, env
        self.sent: list[tuple[str, str]] = []

    async def request(self, method: str, path: str, **rest: Any) -> Reply:
        self.sent.append((method, path))

        async def carried() -> Reply:
            await self._travel()
            reply = await self._inner.request(method, path, **rest)
            await self._travel()
            return reply

        return await _outside(carried())

    @asynccontextmanager
    async def stream(self, method: str, path: str, **rest: Any) -> AsyncIterator[StreamReply]:
        self.sent.append((method, path))
        opened: asyncio.Future[StreamReply] = asyncio.get_running_loop().create_future()
        arriving: asyncio.Queue[bytes | TransportError | None] = asyncio.Queue()

        async def carried() -> None:
            try:
                await self._travel()
                async with self._inner.stream(method, path, **rest) as reply:
                    opened.set_result(StreamReply(reply.status, reply.headers, _received(arriving)))
                    async for chunk in reply.chunks:
                        arriving.put_nowait(chunk)
                arriving.put_nowait(None)
            except TransportError as error:
                if opened.done():
                    arriving.put_nowait(error)
                else:
                    opened.set_exception(error)

        carrying = _outside(carried())
        try:
            yield await opened
        finally:
            carrying.cancel()
            await asyncio.wait([carrying])

    async def close(self) -> None:
        await self._inner.close()

    async def _travel(self) -> None:
        await asyncio.sleep(self._env.rng.random() * LATENCY_MAX_S)


async def _received(arriving: "asyncio.Queue[bytes | TransportError | None]") -> AsyncIterator[bytes]:
    while (chunk := await arriving.get()) is not None:
        if isinstance(chunk, TransportError):
            raise chunk
        yield chunk


def _outside(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Starts a task that belongs to no process."""
    context = contextvars.copy_context()
    context.run(_process.set, None)
    return asyncio.get_running_loop().create_task(work, context=context)
