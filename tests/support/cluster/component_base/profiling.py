"""Helpers that several tests share. Subject: component base, profiling."""

import asyncio
from collections.abc import Awaitable, Callable

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.telemetry.profiling import Profiling
from k8sfromscratch.core.identity.access import LOOPBACK


async def ask(profiling: Profiling, path: str, *, method: str = "GET", **query: str) -> str:
    response = await profiling.paths[path](
        Request(method, path, {name: [value] for name, value in query.items()}, {}), LOOPBACK
    )
    assert isinstance(response, Response) and isinstance(response.body, bytes) and response.status == 200
    return response.body.decode()


def play(test: Callable[[Profiling], Awaitable[None]]) -> None:
    async def main() -> None:
        await test(Profiling())

    asyncio.run(main())
