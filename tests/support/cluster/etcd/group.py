"""Helpers that several tests share. Subject: etcd, group."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from k8sfromscratch.storage.interface import Unavailable
from tests.support.faults.engine_group import EngineGroup, put


def run(scenario: Callable[[], Awaitable[None]]) -> None:
    async def main() -> None:
        async with asyncio.timeout(120):
            await scenario()

    asyncio.run(main())


async def put_somehow(group: EngineGroup, key: bytes, value: bytes) -> None:
    """Repeats a write until it is acknowledged."""
    while True:
        with suppress(Unavailable):
            leader = await group.leader()
            await put(leader, key, value)
            return
