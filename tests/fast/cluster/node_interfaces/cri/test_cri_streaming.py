"""Streams between a runtime's streaming server and a container, with real sockets."""

import asyncio
import socket
import struct

import pytest

from k8sfromscratch.node_interfaces.cri.streaming import write_stream


def test_the_end_of_a_stream_is_dropped_if_the_container_has_reset_the_connection():
    async def main() -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            reader, writer = await asyncio.open_connection(*listener.getsockname())
            with listener.accept()[0] as container:
                container.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            await write_stream(writer, b"", is_last=True)  # the event loop has not noticed the reset yet
            with pytest.raises(ConnectionResetError):
                await reader.read()
            writer.close()

    asyncio.run(main())
