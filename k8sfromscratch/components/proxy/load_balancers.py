"""Announces the load balancer addresses that this node may serve, and answers on health check node ports.

kube-proxy calls `update` after it has written the rules. So an address is never announced before its packets reach an
endpoint. An event of the Service names the node that announces its address.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

import orjson
from prometheus_client import CollectorRegistry, Gauge

from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import Server, serve
from k8sfromscratch.components.proxy.speaker import Speaker
from k8sfromscratch.core.network.load_balancers.addresses import HealthCheck, find_announceable, find_health_checks
from k8sfromscratch.core.network.service_ports import ServicePort
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.linux.interfaces import find_interface

log = logging.getLogger(__name__)

RETRY_S = 1.0
CLOSE_GRACE_S = 1.0


class LoadBalancers:
    """The load balancer addresses and health checks of one node."""

    def __init__(
        self, client: Client, env: Env, registry: CollectorRegistry, node_name: str, is_healthy: Callable[[], bool]
    ) -> None:
        """`is_healthy` returns whether the packet rules are up to date."""
        self._node_name, self._is_healthy = node_name, is_healthy
        self._recorder = EventRecorder(client, "kube-proxy", env, host=node_name)
        self._announceable: dict[str, Object] = {}
        self._node_ip = ""
        self._has_address = asyncio.Event()
        self._speaker: Speaker | None = None
        self._held: set[str] = set()
        self._servers: dict[tuple[str, int], Server] = {}
        self._checks: dict[int, HealthCheck] = {}
        announced = Gauge(
            "load_balancer_announced_addresses", "Load balancer addresses that this node announces", registry=registry
        )
        announced.set_function(lambda: len(self._held))

    async def run(self) -> None:
        """Runs until canceled. Other nodes then take the addresses."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._recorder.run(), name="events")
                tasks.create_task(self._speak(), name="speaker")
        finally:
            for server in self._servers.values():
                await server.close(CLOSE_GRACE_S)
            self._servers = {}

    async def update(
        self,
        services: Sequence[Object],
        ports: Mapping[int, Mapping[str, ServicePort]],
        node: Object | None,
        node_ips: Sequence[str],
    ) -> None:
        """Applies the Services with a load balancer. `ports` contains theirs for each IP family, 4 and 6. `node_ips` are the
        addresses for node ports, the first one for heartbeats.
        """
        self._announceable = find_announceable(services, ports, node)
        if node_ips:
            self._node_ip = node_ips[0]
            self._has_address.set()
        if self._speaker is not None:
            self._speaker.set_eligible(self._announceable.keys())
        self._checks = find_health_checks(services, ports)
        await self._update_servers(services, {(ip, port) for ip in node_ips for port in self._checks})

    async def _speak(self) -> None:
        while True:
            await self._has_address.wait()
            try:
                self._speaker = Speaker(self._node_name, await find_interface(self._node_ip), self._on_change)
                self._speaker.set_eligible(self._announceable.keys())
                await self._speaker.run()
            except (CommandError, OSError) as error:
                log.warning("cannot announce load balancer addresses: %s; retrying", error)
            finally:
                self._speaker = None
                self._held.clear()
            await asyncio.sleep(RETRY_S)

    def _on_change(self, taken: Iterable[str], lost: Iterable[str]) -> None:
        for address in lost:
            self._held.discard(address)
            log.info("stopped announcing %s", address)
        for address in taken:
            self._held.add(address)
            log.info("announcing %s", address)
            if (service := self._announceable.get(address)) is not None:
                message = f'announcing from node "{self._node_name}" with protocol "layer2"'
                self._recorder.event(service, "Normal", "nodeAssigned", message)

    async def _update_servers(self, services: Iterable[Object], wanted: set[tuple[str, int]]) -> None:
        for key in self._servers.keys() - wanted:
            await self._servers.pop(key).close(CLOSE_GRACE_S)
        for ip, port in sorted(wanted - self._servers.keys()):
            try:
                self._servers[ip, port] = await serve(partial(self._answer, port), host=ip, port=port)
            except OSError as error:
                reason = f"node {self._node_name} failed to start healthcheck on port {port}: {error}"
                log.warning("%s", reason)
                for service in services:
                    if service["spec"].get("healthCheckNodePort") == port:
                        self._recorder.event(service, "Warning", "FailedToStartServiceHealthcheck", reason)

    async def _answer(self, port: int, request: Request) -> Response:
        check, is_healthy = self._checks[port], self._is_healthy()
        body = {
            "service": {"namespace": check.namespace, "name": check.name},
            "localEndpoints": check.local_endpoints,
            "serviceProxyHealthy": is_healthy,
        }
        headers = {
            "X-Content-Type-Options": "nosniff",
            "X-Load-Balancing-Endpoint-Weight": str(check.local_endpoints),
        }
        status = 200 if check.local_endpoints and is_healthy else 503
        return Response(status, orjson.dumps(body), "application/json", headers)
