"""DNS messages in a stream, each after its length (RFC 1035 §4.2.2). The tunnel to the agent carries only streams."""

import asyncio
import contextlib
from collections.abc import Awaitable

from k8sfromscratch.tools.develop.agent.streams import Stream


async def exchange(dialing: Awaitable[Stream], packet: bytes, timeout_s: float) -> bytes:
    """Sends a query and returns the response. Raises OSError."""
    async with asyncio.timeout(timeout_s):
        with contextlib.closing(await dialing) as server:
            await write_packet(server, packet)
            if response := await read_packet(server, bytearray()):
                return response
    raise ConnectionResetError("the name server has closed the connection")


async def write_packet(stream: Stream, packet: bytes) -> None:
    await stream.write(len(packet).to_bytes(2) + packet)


async def read_packet(stream: Stream, received: bytearray) -> bytes:
    """Returns no bytes at the end of the stream. `received` keeps the start of the next packet."""
    while len(received) < (end := 2 + int.from_bytes(received[:2])):
        if not (data := await stream.read()):
            return b""
        received += data
    packet = bytes(received[2:end])
    del received[:end]
    return packet
