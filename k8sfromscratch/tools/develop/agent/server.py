"""The agent: connects developers' programs to the cluster, and divides a Service's traffic between them and its pods.

A command opens a tunnel to a port on the pod's loopback interface, which only port-forward reaches. Its requests are:

    join    adds routes, which last as long as the tunnel; the answer describes the cluster's DNS
    dial    connects the channel to an address of the cluster
    find    asks the cluster's DNS about a name or an address
    leave   removes the routes; the last developer restores the Service while the agent lets no other one join

The pods get all traffic that no living program accepts, so a lost tunnel needs no change in the API. When the last tunnel
is lost, the agent restores the Service and ends. If it lacks this permission, it continues to pass the traffic on.
"""

import asyncio
import contextlib
import json
import os
import signal
import sys
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import h11

from k8sfromscratch.tools.develop.agent.cluster import PodDns, ServiceAccess
from k8sfromscratch.tools.develop.agent.http_router import Dial, NotHttp, route_requests
from k8sfromscratch.tools.develop.agent.streams import (
    Stream,
    Tasks,
    Tcp,
    describe_failure,
    dial,
    listen,
    running,
    splice,
)
from k8sfromscratch.tools.develop.agent.tunnel import VERSION, Channel, Message, Tunnel

FIRST_JOIN_S = 60.0
"""A new agent waits this long for its command."""
DRAIN_MIN_S, DRAIN_MAX_S = 5.0, 30.0
"""After the Service is restored, the agent waits for the nodes' rules to change, and then for open connections."""
POLL_S = 0.25


@dataclass(frozen=True)
class Route:
    """Diverts the agent's port `port` to a developer. `header` is a name in lower case and a value, or None for all."""

    tunnel: Tunnel
    user: str
    port: int
    header: tuple[bytes, bytes] | None

    async def __call__(self) -> Stream:
        return await self.tunnel.open(port=self.port)


class Agent:
    """`settings` are those of `agent_objects.build_program`. Without `access`, the agent intercepts nothing."""

    def __init__(self, settings: Message, dns: PodDns, access: ServiceAccess | None) -> None:
        self._settings, self._dns, self._access = settings, dns, access
        self._pods: dict[int, Dial] = {
            port: partial(dial, settings["pods_address"], service_port) for port, service_port in settings["ports"]
        }
        self._routes: dict[Tunnel, list[Route]] = {}
        """The routes of each developer that has joined."""
        self._clients = Tasks()
        self._membership = asyncio.Lock()
        """Held while a developer joins, and while the Service is restored."""
        self._restore_at_s = self._now_s() + FIRST_JOIN_S
        self._restored_at_s: float | None = None

    async def run(self) -> None:
        """Returns when the Service no longer needs the agent."""
        async with Tasks() as tunnels, self._clients:
            with contextlib.ExitStack() as servers:
                for port in self._pods:
                    server = await listen(self._clients, partial(self.serve_client, port), port=port)
                    servers.callback(server.close)
                server = await listen(tunnels, self.serve_tunnel, host="127.0.0.1", port=self._settings["tunnel_port"])
                servers.callback(server.close)
                await self.wait_until_finished()

    async def wait_until_finished(self) -> None:
        while not await self._is_finished():
            await asyncio.sleep(POLL_S)

    async def restore(self) -> None:
        try:
            if self._access is not None:
                await asyncio.to_thread(self._access.restore)
            self._restored_at_s = self._now_s()
        except OSError as error:
            print(f"cannot restore the Service, so its traffic continues to pass through this pod: {error}", flush=True)
            self._restore_at_s = self._now_s() + (3600 if isinstance(error, PermissionError) else 1)

    async def _is_finished(self) -> bool:
        async with self._membership:
            if self._routes:
                return False
            if self._restored_at_s is not None:
                return self._now_s() - self._restored_at_s > (DRAIN_MAX_S if self._clients else DRAIN_MIN_S)
            if self._now_s() >= self._restore_at_s:
                await self.restore()
            return False

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time()

    # Clients of the Service

    async def serve_client(self, port: int, client: Tcp) -> None:
        pods = self._pods[port]

        def choose(request: h11.Request) -> tuple[bytes, list[Dial]]:
            headers, routes = set(request.headers), self._find_routes(port)
            found = [route for route in routes if route.header in headers] or [r for r in routes if r.header is None]
            return request.target, [*found[:1], pods]

        received = b""
        if any(route.header for route in self._find_routes(port)):
            try:
                return await route_requests(client, choose)
            except NotHttp as error:
                received = error.received
        for route in self._find_routes(port):
            if route.header is None:
                try:
                    program = await route()
                except OSError:
                    break
                return await splice(client, program, received)
        await splice(client, await pods(), received)

    def _find_routes(self, port: int) -> list[Route]:
        return [route for routes in self._routes.values() for route in routes if route.port == port]

    # Requests of the commands

    async def serve_tunnel(self, connection: Tcp) -> None:
        async def serve(request: Message, channel: Channel) -> None:
            handlers = {"join": self._join, "dial": self._dial, "find": self._find, "leave": self._leave}
            await handlers[request["action"]](tunnel, request, channel)

        tunnel = Tunnel(serve, is_agent=True)
        try:
            await tunnel.run(connection.read, connection.write)
        finally:
            self._routes.pop(tunnel, None)

    async def _join(self, tunnel: Tunnel, request: Message, channel: Channel) -> None:
        if request["version"] != VERSION:
            return channel.refuse("another version of kfs has started the agent")
        header = (request["header"][0].encode(), request["header"][1].encode()) if request["header"] else None
        can_restore = self._access is not None and await asyncio.to_thread(self._access.is_allowed)
        async with self._membership:
            for other in (route for port in request["ports"] for route in self._find_routes(port)):
                if other.header == header:
                    return channel.refuse(f"{other.user} receives these requests already; choose another --header")
            self._routes[tunnel] = [Route(tunnel, request["user"], port, header) for port in request["ports"]]
            self._restore_at_s, self._restored_at_s = 0.0, None
        channel.accept(
            can_restore=can_restore,
            name_server=self._dns.server,
            searches=self._dns.searches,
            variables={name: value for name, value in os.environ.items() if name.startswith("KUBERNETES_")},
        )

    async def _leave(self, tunnel: Tunnel, request: Message, channel: Channel) -> None:
        async with self._membership:
            self._routes.pop(tunnel, None)
            channel.accept(is_last=not self._routes)
            if not self._routes and await channel.read() == b"restored":
                self._restored_at_s = self._now_s()

    async def _dial(self, tunnel: Tunnel, request: Message, channel: Channel) -> None:
        try:
            server = await dial(request["address"], request["port"])
        except OSError as error:
            return channel.refuse(describe_failure(error))
        channel.accept()
        await splice(channel, server)

    async def _find(self, tunnel: Tunnel, request: Message, channel: Channel) -> None:
        if "name" in request:
            channel.accept(address=await asyncio.to_thread(self._dns.find_address, request["name"]))
        else:
            channel.accept(has_name=await asyncio.to_thread(self._dns.has_name, request["address"]))


async def _run(settings: Message) -> int:
    access = ServiceAccess(settings["namespace"], settings["service"], settings["name"])
    agent = Agent(settings, PodDns.read(), access if settings["service"] else None)
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    async with running(agent.run(), stopped.wait()) as (serving, stopping):
        await asyncio.wait((serving, stopping), return_when=asyncio.FIRST_COMPLETED)
        if serving.done():
            serving.result()
            return 0
        # The pod is evicted. The exit code makes the Job replace it, in case the Service still selects it.
        await agent.restore()
        await asyncio.wait((serving,), timeout=DRAIN_MIN_S)
        return 1


def main() -> None:
    settings = json.loads(Path(sys.argv[1]).read_text())
    # Only some images have this faster event loop.
    loops = import_module("uvloop") if find_spec("uvloop") else asyncio
    sys.exit(loops.run(_run(settings)))
