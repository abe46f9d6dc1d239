"""The limit for the concurrent requests of a client, and the connections that it needs."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve


def test_requests_are_sent_while_hundreds_of_watches_are_open() -> None:
    """The garbage collector has a watch for each CustomResourceDefinition, and some operators install hundreds."""

    async def wait_forever() -> AsyncIterator[bytes]:
        yield b""
        await asyncio.Event().wait()

    async def handle(request: Request) -> Response:
        return Response(200, wait_forever() if request.path == "/watch" else b"{}")

    async def main() -> None:
        server = await serve(handle, host="127.0.0.1", port=0)
        transport = HttpsTransport(f"http://127.0.0.1:{server.port}")
        async with asyncio.timeout(30), AsyncExitStack() as watches:
            watches.push_async_callback(server.close, 0.1)
            watches.push_async_callback(transport.close)
            for _ in range(300):
                await watches.enter_async_context(transport.stream("GET", "/watch"))
            assert (await transport.request("PUT", "/lease")).status == 200

    asyncio.run(main())
