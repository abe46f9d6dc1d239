"""The server's half-close after a rejected request, with real sockets."""

import asyncio
import logging
import socket

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve

INVALID = b"NONSENSE\r\n\r\n"


def test_a_client_that_leaves_before_its_rejection_causes_no_error(caplog):
    async def handle(request: Request) -> Response:
        return Response(200, b"")

    async def main() -> bytes:
        server = await serve(handle, host="127.0.0.1", port=0)
        with socket.create_connection(("127.0.0.1", server.port)) as impatient:
            impatient.sendall(INVALID)
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(INVALID)
        answer = await reader.read()  # the server answers the first client before this one
        writer.close()
        await server.close(grace_s=0)
        return answer

    assert asyncio.run(main()).startswith(b"HTTP/1.1 400")
    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]
