"""apiserver-balancer: forwards the connections of a machine's components to an apiserver that is ready.

    kubelet ────┐                          ┌─► master-1:6443
    kube-proxy ─┼─► 127.0.0.1:6444 ── TCP ─┼─► master-2:6443      GET /readyz on each, every two seconds
    flannel ────┘                          └─► master-3:6443

The balancer does not decrypt TLS: client and apiserver check each other's certificates. `core.network.apiserver_balancer`
evaluates the checks and selects the apiserver. This module connects, forwards and runs the checks.
"""

import asyncio
import logging
from collections.abc import Sequence
from ssl import SSLContext

from prometheus_client import CollectorRegistry, Counter, Gauge

from k8sfromscratch.client.https import HttpsTransport
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.listening import Listener, create_server
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.health import health_handler
from k8sfromscratch.component_base.tls.contexts import TlsError, client_context
from k8sfromscratch.components.balancer.config import BalancerFlags
from k8sfromscratch.components.balancer.relay import RelayEnd, join
from k8sfromscratch.core.network.apiserver_balancer import (
    Backend,
    CheckResult,
    State,
    find_lost_backends,
    order_backends,
    record_check,
    record_failed_connection,
)

log = logging.getLogger(__name__)

CONNECTIONS_MAX = 4096
"""Maximum number of connections from one machine. A kubelet needs a few dozen. If there are more, a client does not
close its connections.
"""


class Balancer:
    """Forwards connections to several apiservers."""

    def __init__(
        self,
        backends: Sequence[str],
        tls: SSLContext,
        *,
        check_interval_s: float,
        check_timeout_s: float,
        first: int = 0,
    ) -> None:
        """`first` is the index of the apiserver for the first connection."""
        self.backends = [Backend(address) for address in backends]
        self.registry = CollectorRegistry()
        self.changed = asyncio.Event()
        """Set when the state of an apiserver changes."""
        self._tls, self._interval_s, self._timeout_s = tls, check_interval_s, check_timeout_s
        self._ends: dict[str, set[RelayEnd]] = {address: set() for address in backends}
        """Address → the connections to this apiserver."""
        self._dialling: set[asyncio.Task[None]] = set()
        self._clients: set[RelayEnd] = set()
        self._turn = first
        self._listener: Listener | None = None
        self._checks: list[asyncio.Task[None]] = []
        up = Gauge(
            "apiserver_balancer_backend_up", "Whether the apiserver is ready.", ["backend"], registry=self.registry
        )
        used = Gauge(
            "apiserver_balancer_connections", "Connections to the apiserver.", ["backend"], registry=self.registry
        )
        for backend in self.backends:
            up.labels(backend.address).set_function(lambda backend=backend: backend.state is State.READY)  # type: ignore[misc]
            used.labels(backend.address).set_function(lambda backend=backend: backend.connections)  # type: ignore[misc]
        self._failed = Counter(
            "apiserver_balancer_failed_dials",
            "Connections to an apiserver that failed.",
            ["backend"],
            registry=self.registry,
        )

    @property
    def port(self) -> int:
        assert self._listener is not None
        return int(self._listener.sockets[0].getsockname()[1])

    async def start(self, host: str, port: int) -> None:
        """Starts to listen. Raises OSError if the address is not available."""
        self._listener = await create_server(self._accepted, host, port)
        self._checks = [
            asyncio.create_task(self._check(backend), name=f"check {backend.address}") for backend in self.backends
        ]

    async def close(self) -> None:
        """Stops and closes all connections. Clients then connect again."""
        assert self._listener is not None
        self._listener.close()
        await self._listener.wait_closed()
        tasks = [*self._checks, *self._dialling]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for end in [*self._clients, *(end for ends in self._ends.values() for end in ends)]:
            end.abort()

    def problem(self) -> str | None:
        """Returns the problem for /healthz, or None."""
        return None if any(backend.state is State.READY for backend in self.backends) else "no apiserver is ready"

    # -- connections

    def _accepted(self) -> RelayEnd:
        def made() -> None:
            self._clients.add(client)
            task = asyncio.get_running_loop().create_task(self._serve(client))
            self._dialling.add(task)
            task.add_done_callback(self._dialling.discard)

        client = RelayEnd(made, lambda: self._clients.discard(client))
        return client

    async def _serve(self, client: RelayEnd) -> None:
        if len(self._clients) > CONNECTIONS_MAX:
            log.warning("rejected a connection: %d are already open", CONNECTIONS_MAX)
            client.abort()
            return
        candidates = order_backends(self.backends, self._turn)
        self._turn += 1
        for backend in candidates:
            server = await self._dial(backend)
            if server is not None:
                join(client, server)
                return
            if not client.open:
                return
        log.warning("cannot connect to any apiserver")
        client.abort()

    async def _dial(self, backend: Backend) -> RelayEnd | None:
        """Connects to the apiserver.

        Returns None if this fails. The connection counts for the apiserver until it ends.
        """
        ends = self._ends[backend.address]

        def ended() -> None:
            if end in ends:
                ends.remove(end)
                backend.connections -= 1

        end = RelayEnd(lambda: None, ended)
        # Counted before it is established, so that concurrent connections are distributed evenly.
        ends.add(end)
        backend.connections += 1
        host, _, port = backend.address.rpartition(":")
        try:
            async with asyncio.timeout(self._timeout_s):
                await asyncio.get_running_loop().create_connection(lambda: end, host.strip("[]"), int(port))
        except (OSError, TimeoutError) as error:
            end.abort()
            ended()
            self._failed.labels(backend.address).inc()
            self._note(backend, record_failed_connection(backend), str(error) or "request timed out")
            return None
        except asyncio.CancelledError:
            end.abort()
            ended()
            raise
        return end

    # -- checks

    async def _check(self, backend: Backend) -> None:
        """Checks one apiserver periodically until canceled."""
        transport = HttpsTransport(f"https://{backend.address}", tls=self._tls)
        try:
            while True:
                answer, problem = await self._ask(transport)
                self._note(backend, record_check(backend, answer), problem)
                for lost in find_lost_backends(self.backends):
                    log.info("closing %d connections to %s", lost.connections, lost.address)
                    for end in list(self._ends[lost.address]):
                        end.abort()
                await asyncio.sleep(self._interval_s)
        finally:
            await transport.close()

    async def _ask(self, transport: HttpsTransport) -> tuple[CheckResult, str]:
        try:
            reply = await transport.request("GET", "/readyz", timeout_s=self._timeout_s)
        except TransportError as error:
            return CheckResult.NONE, str(error)
        return (
            (CheckResult.READY, "")
            if reply.status == 200
            else (CheckResult.NOT_READY, f"/readyz returns {reply.status}")
        )

    def _note(self, backend: Backend, changed: bool, problem: str) -> None:
        if changed:
            log.info("%s is %s%s", backend.address, backend.state.value, f": {problem}" if problem else "")
            self.changed.set()


async def run(flags: BalancerFlags, env: Env) -> None:
    """Runs the process: the balancer, /healthz and /metrics."""
    try:
        tls = client_context(ca_file=flags.certificate_authority)
    except TlsError as error:
        raise StartError(str(error)) from error
    # Each machine starts with a random apiserver, so that the load is distributed.
    first = env.rng.randrange(len(flags.backends))
    balancer = Balancer(
        flags.backends, tls, check_interval_s=flags.check_interval, check_timeout_s=flags.check_timeout, first=first
    )
    handler = health_handler(balancer.registry, {"apiservers": balancer.problem})
    server = (
        await serve(handler, host=flags.healthz_bind_address, port=flags.healthz_port) if flags.healthz_port else None
    )
    try:
        await balancer.start(flags.bind_address, flags.port)
        try:
            log.info("forwarding %s:%d to %s", flags.bind_address, balancer.port, ", ".join(flags.backends))
            await asyncio.get_running_loop().create_future()
        finally:
            await balancer.close()
    finally:
        if server is not None:
            await server.close(1.0)
