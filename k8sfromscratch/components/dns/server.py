"""Runs the servers of a Corefile, and replaces them when a new one is loaded.

The sockets of unchanged addresses stay open, so that no query is lost. If a new socket cannot be opened, all servers keep
the old configuration.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from typing import Any

from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Handler, Request, Response
from k8sfromscratch.component_base.http.server import Server as HttpServer
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.health import TASKS, health_handler, task_check
from k8sfromscratch.components.dns.chain import Chain
from k8sfromscratch.components.dns.cluster import ClusterCaches
from k8sfromscratch.components.dns.config import DnsFlags
from k8sfromscratch.components.dns.corefile_source import CorefileSource
from k8sfromscratch.components.dns.decisions.settings import PORT, Address, Configuration, Server
from k8sfromscratch.components.dns.decisions.zone import Zone
from k8sfromscratch.components.dns.forward import ForwardError
from k8sfromscratch.components.dns.hosts_file import HostsFile
from k8sfromscratch.components.dns.listeners import Listener
from k8sfromscratch.components.dns.loop import LoopDetector
from k8sfromscratch.components.dns.metrics import DnsMetrics
from k8sfromscratch.components.dns.router import Router
from k8sfromscratch.core.protocols.dns.message import Query
from k8sfromscratch.core.protocols.dns.names import Name, format_name

log = logging.getLogger(__name__)

DEFAULTS = Configuration(health=Address("", 8080), ready=Address("", 8181), metrics=Address("", 9153))
"""Endpoints until the first valid Corefile. The kubelet must not restart the pod while the apiserver does not answer, or
while a user corrects the Corefile.
"""


class DnsServer:
    """All servers of the process."""

    def __init__(
        self,
        flags: DnsFlags,
        env: Env,
        registry: CollectorRegistry,
        caches: ClusterCaches,
        source: CorefileSource,
        report: Callable[[str, str], None],
    ) -> None:
        """`report` receives the reason and the message of an event."""
        self.metrics = DnsMetrics(registry)
        self.configuration = DEFAULTS
        self.problem: str | None = "no Corefile is loaded"
        """Why the server is not ready."""
        self._flags, self._env, self._registry, self._caches = flags, env, registry, caches
        self._source, self._report = source, report
        self._listeners: dict[tuple[str, int], Listener] = {}
        self._endpoints: dict[str, tuple[Address, HttpServer]] = {}
        self._chains: list[Chain] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._serial = int(env.clock.now().timestamp())
        self.metrics.before_read.append(self._count_caches)

    def forget_responses(self) -> None:
        """Forgets the stored responses, because data has changed."""
        for listener in self._listeners.values():
            listener.router.store.clear()

    async def apply(self, configuration: Configuration) -> None:
        """Replaces all servers. Raises OSError if an address is in use or a file cannot be read. The old servers then
        continue.
        """
        if any(server.kubernetes for server in configuration.servers):
            is_verified = any(s.kubernetes and s.kubernetes.pods == "verified" for s in configuration.servers)
            await self._caches.wait_synced(has_pods=is_verified)
        wanted: dict[tuple[str, int], dict[Name, Server]] = {}
        for server in configuration.servers:
            for zone, port in server.listeners:
                for address in server.addresses or (self._flags.bind_address,):
                    number = self._flags.port if port == PORT else port
                    wanted.setdefault((address, number), {})[zone] = server
        async with contextlib.AsyncExitStack() as undo:
            opened = await self._open_listeners(wanted, undo)
            jobs = list[Callable[[], Coroutine[Any, Any, None]]]()
            chains = {place: self._build_chains(opened[place].router, zones, jobs) for place, zones in wanted.items()}
            await self._open_endpoints(configuration)
            undo.pop_all()
        self._stop_tasks()
        for place, listener in self._listeners.items():
            if place not in wanted:
                _close(listener)
        self._listeners = opened
        for place, by_zone in chains.items():
            opened[place].router.chains = by_zone
            opened[place].router.store.clear()
        self._chains = list(dict.fromkeys(chain for by_zone in chains.values() for chain in by_zone.values()))
        for job in jobs:
            task = asyncio.create_task(job())
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        self.configuration = configuration
        self._count_plugins()

    async def open_endpoints(self) -> None:
        """Opens the endpoints of `DEFAULTS`. Raises OSError."""
        await self._open_endpoints(self.configuration)

    async def close(self) -> None:
        self._stop_tasks()
        for listener in self._listeners.values():
            _close(listener)
        for _, endpoint in self._endpoints.values():
            await endpoint.close(1.0)

    async def _open_listeners(
        self, wanted: Mapping[tuple[str, int], object], undo: contextlib.AsyncExitStack
    ) -> dict[tuple[str, int], Listener]:
        found = {}
        for address, port in wanted:
            listener = self._listeners.get((address, port))
            if listener is None:
                listener = Listener(Router(port, self._env, self.metrics), self._env)
                undo.callback(_close, listener)
                await listener.open(address, port)
            found[address, port] = listener
        return found

    def _build_chains(
        self, router: Router, zones: Mapping[Name, Server], jobs: list[Callable[[], Coroutine[Any, Any, None]]]
    ) -> dict[Name, Chain]:
        """Returns the chain of each zone. Zones of the same server block share one."""
        chains: dict[int, Chain] = {}
        for zone, server in zones.items():
            if id(server) in chains:
                continue
            hosts = None
            if server.hosts is not None:
                hosts = HostsFile(server.hosts, self._source.read_file, self.metrics)
                jobs.append(partial(hosts.follow, router.store.clear))
            loops = LoopDetector(self._env, zone, partial(self._report, "ForwardingLoop"))
            chain = chains[id(server)] = Chain(
                server,
                self._env,
                self.metrics,
                label=router.label,
                zone=Zone(server.kubernetes, self._caches.objects, self._serial) if server.kubernetes else None,
                hosts=hosts,
                loops=loops,
                resolve=router.resolve,
            )
            if server.has_loop and server.forwards:
                jobs.append(partial(_probe, loops, chain))
        return {zone: chains[id(server)] for zone, server in zones.items()}

    async def _open_endpoints(self, configuration: Configuration) -> None:
        """Opens new HTTP endpoints and closes old ones. Raises OSError."""
        handlers: dict[str, tuple[Address | None, Handler]] = {
            "health": (configuration.health, _plain_handler(task_check(self._env)[TASKS])),
            "ready": (configuration.ready, _plain_handler(lambda: self.problem)),
            "prometheus": (configuration.metrics, health_handler(self._registry, task_check(self._env))),
        }
        for name, (address, handler) in handlers.items():
            old = self._endpoints.get(name)
            if not self._flags.http_endpoints or (old is not None and old[0] == address):
                continue
            if old is not None and address is not None and address.port == old[0].port:
                await old[1].close(1.0)
                old = None
            if address is not None:
                opened = await serve(handler, host=address.host or self._flags.bind_address, port=address.port)
                self._endpoints[name] = (address, opened)
            else:
                self._endpoints.pop(name, None)
            if old is not None:
                await old[1].close(1.0)

    def _stop_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        for chain in self._chains:
            chain.close()

    def _count_caches(self) -> None:
        for chain in self._chains:
            chain.count()

    def _count_plugins(self) -> None:
        self.metrics.plugins.clear()
        for listener in self._listeners.values():
            for zone, chain in listener.router.chains.items():
                for name in chain.server.plugins:
                    self.metrics.plugins.labels(listener.router.label, format_name(zone), "", name).set(1)


async def _probe(loops: LoopDetector, chain: Chain) -> None:
    async def forward(query: Query) -> None:
        for forwarder in chain.forwarders:
            with contextlib.suppress(ForwardError):
                await forwarder.forward(query, tcp=False)

    await loops.probe(forward)


def _close(listener: Listener) -> None:
    listener.close()
    listener.router.close()


def _plain_handler(find_problem: Callable[[], str | None]) -> Handler:
    """Handles /health and /ready like CoreDNS: each has its own port, and the path is ignored."""

    async def handle(request: Request) -> Response:
        problem = find_problem()
        return Response(200, b"OK", "text/plain") if problem is None else Response(503, problem.encode(), "text/plain")

    return handle
