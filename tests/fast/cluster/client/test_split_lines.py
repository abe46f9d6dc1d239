"""A backlog of watch events does not block the event loop."""

import asyncio
from collections.abc import AsyncIterator

from k8sfromscratch.client.answers import LINES_PER_TURN, split_lines


def test_other_tasks_run_within_a_large_chunk() -> None:
    sent, seen = [b"%d" % number for number in range(5000)], list[bytes]()

    async def send() -> AsyncIterator[bytes]:
        yield b"\n".join(sent) + b"\n"

    async def test() -> None:
        asyncio.get_running_loop().call_soon(seen.append, b"other")
        async for line in split_lines(send()):
            seen.append(line)

    asyncio.run(test())
    assert seen.index(b"other") <= LINES_PER_TURN and [line for line in seen if line != b"other"] == sent
