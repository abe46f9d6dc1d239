"""A transport whose watches lag behind its requests, as after a pause of the apiserver."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

from k8sfromscratch.client import Transport
from k8sfromscratch.client.transport import Reply, StreamReply


class LateWatches:
    """Delivers each watch event `delay_s` after the server has sent it. `writes` has the paths of all writes."""

    def __init__(self, inner: Transport, delay_s: float, writes: list[str]) -> None:
        self._inner, self._delay_s, self._writes = inner, delay_s, writes

    async def request(self, method: str, path: str, **options: Any) -> Reply:
        if method != "GET":
            self._writes.append(path)
        return await self._inner.request(method, path, **options)

    @asynccontextmanager
    async def stream(self, *arguments: Any, **options: Any) -> AsyncIterator[StreamReply]:
        loop, waiting = asyncio.get_running_loop(), asyncio.Queue[bytes | None]()

        async def receive(chunks: AsyncIterator[bytes]) -> None:
            try:
                async for chunk in chunks:
                    due.put_nowait(loop.time() + self._delay_s)
                    waiting.put_nowait(chunk)
            finally:
                waiting.put_nowait(None)

        async def deliver() -> AsyncIterator[bytes]:
            while (chunk := await waiting.get()) is not None:
                await asyncio.sleep(due.get_nowait() - loop.time())
                yield chunk

        due = asyncio.Queue[float]()
        async with self._inner.stream(*arguments, **options) as reply:
            receiving = asyncio.create_task(receive(reply.chunks))
            try:
                yield replace(reply, chunks=deliver())
            finally:
                receiving.cancel()
                await asyncio.wait([receiving])

    async def close(self) -> None:
        await self._inner.close()
