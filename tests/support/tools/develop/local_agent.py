"""A real agent on this machine, with web servers as its pods and as the developers' programs."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

from aiohttp import web

from k8sfromscratch.tools.develop.agent.cluster import PodDns
from k8sfromscratch.tools.develop.agent.server import Agent
from k8sfromscratch.tools.develop.agent.streams import Tasks, Tcp, dial, listen
from k8sfromscratch.tools.develop.session import Session

HOST = "127.0.0.1"
PORT = 8080
"""The intercepted port. No socket has this number."""


class ShopDns(PodDns):
    def find_address(self, name: str) -> str:
        return HOST if name == "web.shop" else ""

    def has_name(self, address: str) -> bool:
        return address == "172.31.0.9"


DNS = ShopDns("10.96.0.10", ["shop.svc.cluster.local", "svc.cluster.local", "cluster.local"])


class LocalAgent:
    """Clients of the Service connect to `port`. `paths` has the path of each request, by the name of its server."""

    def __init__(self, stack: AsyncExitStack, tasks: Tasks) -> None:
        self.stack, self.tasks = stack, tasks
        self.paths: dict[str, list[str]] = {}
        self.connections: dict[Session, Tcp] = {}

    async def start(self, access) -> None:
        self.pods_port = await self.serve_web("pod")
        self.agent = Agent({"pods_address": HOST, "ports": [[PORT, self.pods_port]]}, DNS, access)
        self.port = await self.listen(partial(self.agent.serve_client, PORT))
        self._tunnel_port = await self.listen(self.agent.serve_tunnel)

    async def listen(self, serve) -> int:
        server = await listen(self.tasks, serve, host=HOST, port=0)
        self.stack.callback(server.close)
        return server.sockets[0].getsockname()[1]

    async def serve_web(self, name: str) -> int:
        """Starts a server that answers with its name and the request's body, or with the same for each message."""

        async def answer(request: web.BaseRequest) -> web.StreamResponse:
            self.paths[name].append(request.raw_path)
            if "Upgrade" not in request.headers:
                if "Expect" in request.headers:
                    await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
                return web.Response(body=name.encode() + await request.content.read())
            websocket = web.WebSocketResponse()
            await websocket.prepare(request)
            async for message in websocket:
                await websocket.send_str(name + message.data)
            return websocket

        self.paths[name] = []
        runner = web.ServerRunner(web.Server(answer), shutdown_timeout=0.01)
        await runner.setup()
        self.stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, HOST, 0).start()
        return runner.addresses[0][1]

    async def join(self, user: str, header: str = "", *, port: int | None = None, kind=Session) -> Session:
        """Joins with the header `x-dev`. Without `port`, the program is a new web server."""
        session = kind({PORT: port or await self.serve_web(user)}, ["10.244.1.5", "2001:db8::5"], [])
        session.dial_program = partial(dial, HOST)
        connection = self.connections[session] = await dial(HOST, self._tunnel_port)
        self.tasks.start(session.tunnel.run(connection.read, connection.write), connection)
        await session.join(user, ("x-dev", header) if header else None)
        return session


@asynccontextmanager
async def run_agent(access=None) -> AsyncIterator[LocalAgent]:
    async with asyncio.timeout(120), AsyncExitStack() as stack, Tasks() as tasks:
        local = LocalAgent(stack, tasks)
        await local.start(access)
        yield local


async def wait_until(holds: Callable[[], object]) -> None:
    while not holds():
        await asyncio.sleep(0.01)


async def exchange(port: int, data: bytes) -> bytes:
    """Sends bytes, and returns all that the server sends until it closes the connection."""
    reader, writer = await asyncio.open_connection(HOST, port)
    try:
        writer.write(data)
        return await reader.read()
    finally:
        writer.close()
