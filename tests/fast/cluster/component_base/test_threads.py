"""Calls in threads do not wait for each other."""

import asyncio
import threading

from k8sfromscratch.component_base.threads import allow_many_threads


def test_more_calls_run_at_once_than_asyncio_ever_allows() -> None:
    async def main() -> None:
        allow_many_threads()
        barrier = threading.Barrier(40)
        await asyncio.gather(*(asyncio.to_thread(barrier.wait, 120) for _ in range(barrier.parties)))

    asyncio.run(main())
