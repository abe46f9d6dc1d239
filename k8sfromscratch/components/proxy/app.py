"""kube-proxy: updates this machine's packet rules when Services, EndpointSlices or ServiceCIDRs change.

    Services, EndpointSlices ──► core.network.service_ports ──► decisions.rules ──► nft transaction with the changes
                                                                                    └─► load_balancers

`packet_rules` writes the rules of each IP family. After each update, the proxy removes connections to endpoints that no
longer serve.

`peers` finds the nodes that do not answer, whose endpoints the rules then avoid.

An update reads only the Services that have changed. Once in each sync period, it checks the connections of all Services.
"""

import asyncio
import contextlib
import logging
import math

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from k8sfromscratch.api.nodes import node_addresses
from k8sfromscratch.api.objects import Object, key_of, labels_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, NODES, SERVICE_CIDRS, SERVICES
from k8sfromscratch.client import Client, Informers, KubeconfigError, client_from_kubeconfig, suspects
from k8sfromscratch.client.component_metrics import measure_requests, register_component
from k8sfromscratch.client.kubeconfig import transport_for
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls.contexts import TlsError
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.components.proxy.decisions.node_ports import PRIMARY, select_node_port_addresses
from k8sfromscratch.components.proxy.health import ProxyHealth
from k8sfromscratch.components.proxy.load_balancers import LoadBalancers
from k8sfromscratch.components.proxy.packet_rules import PacketRules
from k8sfromscratch.components.proxy.peers import Peers, shrink_node
from k8sfromscratch.components.proxy.programming_latency import ProgrammingLatency
from k8sfromscratch.core.network.families import get_version, parse_network, read_addresses, select_family
from k8sfromscratch.core.network.load_balancers.addresses import is_assigned
from k8sfromscratch.core.network.service_endpoints import find_service_keys
from k8sfromscratch.linux.command import CommandError
from k8sfromscratch.linux.conntrack import set_tcp_timeout
from k8sfromscratch.linux.interfaces import list_addresses

log = logging.getLogger(__name__)

RETRY_S = 2.0
ZONE_LABEL = "topology.kubernetes.io/zone"


class ProxyMetrics:
    """Metrics. They have upstream's names if upstream has them."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.sync = Histogram(
            "kubeproxy_sync_proxy_rules_duration_seconds", "Time of one sync of the rules", registry=registry
        )
        self.full = Counter("kubeproxy_sync_full_proxy_rules", "Syncs that wrote the whole table", registry=registry)
        self.failures = Counter(
            "kubeproxy_sync_proxy_rules_nftables_sync_failures", "Transactions that nft rejected", registry=registry
        )
        self.last = Gauge(
            "kubeproxy_sync_proxy_rules_last_timestamp_seconds",
            "Time of the last successful update of the rules",
            registry=registry,
        )
        self.services = Gauge("kubeproxy_sync_proxy_rules_service_ports", "Service ports served", registry=registry)
        self.rejected = Gauge(
            "kubeproxy_sync_proxy_rules_rejected_services", "Services whose rules nft rejects", registry=registry
        )


class Proxy:
    """Writes the packet rules of one machine."""

    def __init__(
        self, client: Client, env: Env, flags: ProxyFlags, registry: CollectorRegistry, writer: Client | None = None
    ) -> None:
        """`writer` has the kubelet's identity. Without it, the proxy suspects no node."""
        self._env, self._flags, self._metrics = env, flags, ProxyMetrics(registry)
        self._informers = Informers(client, env)
        self._services = self._informers.get(SERVICES)
        self._slices = self._informers.get(ENDPOINT_SLICES)
        self._nodes = self._informers.get(NODES, field_selector=f"metadata.name={flags.hostname_override}")
        self._service_cidrs = self._informers.get(SERVICE_CIDRS)
        self._changed = asyncio.Event()
        for informer in (self._services, self._slices, self._nodes, self._service_cidrs):
            informer.add_handler(lambda old, new: self._changed.set())
        self._balanced: dict[str, Object] = {}
        """The Services with a load balancer address or a health check, by key."""
        self._has_balancer_changes = True
        self._ranges: dict[int, list[str]] | None = None
        """The ranges of all ServiceCIDRs by IP family, or None after a change."""
        self._node_ips: list[str] = []
        self._complete_at_s = -math.inf
        """When an update last checked all Services. An update that fails resets it."""
        self._services.add_handler(self._on_service)
        self._slices.add_handler(self._on_slice)
        self._nodes.add_handler(self._on_node)
        self._service_cidrs.add_handler(self._on_service_cidr)
        self._latency = ProgrammingLatency(registry, env.clock)
        self._slices.add_handler(self._latency.record_change)
        self._rules = [PacketRules(cidr, flags, self._services, self._slices) for cidr in flags.cluster_cidr]
        name = flags.hostname_override
        self.health = ProxyHealth(env, (rules.version for rules in self._rules), lambda: self._nodes.store.get(name))
        self._load_balancers = LoadBalancers(client, env, registry, name, lambda: self.health.is_up_to_date)
        self._peers = None
        if writer is not None:
            nodes = self._informers.get(NODES, transform=shrink_node)
            self._peers = Peers(name, nodes, writer, env, registry, self._on_suspects)

    async def handle(self, request: Request) -> Response:
        """Answers on the port of /healthz."""
        return await (self._peers if self._peers and request.path == suspects.PATH else self.health).handle(request)

    async def run(self) -> None:
        """Updates the rules until canceled.

        The rules stay afterwards, so that Services work while the proxy restarts.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._informers.run(), name="informers")
            tasks.create_task(self._load_balancers.run(), name="load balancers")
            if self._peers is not None:
                tasks.create_task(self._peers.run(), name="peers")
            # Services do not depend on the ServiceCIDRs.
            for informer in (self._services, self._slices, self._nodes):
                await informer.wait_synced()
            while True:
                self._changed.clear()
                delay_s = self._flags.nftables_sync_period
                started, changes = self._env.clock.monotonic(), self._latency.take()
                try:
                    await self._sync()
                    self._latency.observe(changes)
                    if self.health.updated_at is None:  # the first rules load the module that has these settings
                        self._set_timeouts()
                    self.health.is_up_to_date, self.health.updated_at = True, self._env.clock.now()
                    self._metrics.last.set(self.health.updated_at.timestamp())
                except CommandError as error:
                    log.warning("cannot write the rules: %s; the next attempt writes the whole table", error)
                    self._metrics.failures.inc()
                    self.health.is_up_to_date, delay_s = False, RETRY_S
                    self._latency.restore(changes)
                self._metrics.sync.observe(self._env.clock.monotonic() - started)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(delay_s):
                        await self._changed.wait()
                    await asyncio.sleep(started + self._flags.nftables_min_sync_period - self._env.clock.monotonic())

    def _on_service(self, old: Object | None, new: Object | None) -> None:
        key = key_of(new or old or {})
        self._has_balancer_changes |= self._balanced.pop(key, None) is not None
        if new is not None and (is_assigned(new) or new["spec"].get("healthCheckNodePort")):
            self._balanced[key], self._has_balancer_changes = new, True

    def _on_slice(self, old: Object | None, new: Object | None) -> None:
        keys = (key for each in (old, new) if each is not None for key in find_service_keys(each))
        self._has_balancer_changes |= any(key in self._balanced for key in keys)

    def _on_node(self, old: Object | None, new: Object | None) -> None:
        self._has_balancer_changes = True

    def _on_suspects(self, found: frozenset[str]) -> None:
        for rules in self._rules:
            rules.set_suspects(found)
        self._changed.set()

    def _on_service_cidr(self, old: Object | None, new: Object | None) -> None:
        self._ranges = None

    def _set_timeouts(self) -> None:
        """A machine that is a container may not change them. Services work with the kernel's values too."""
        for state, timeout_s in (
            ("established", self._flags.conntrack_tcp_timeout_established),
            ("close_wait", self._flags.conntrack_tcp_timeout_close_wait),
        ):
            try:
                if timeout_s:
                    set_tcp_timeout(state, timeout_s)
            except OSError as error:
                log.warning("the timeout of connections in the state %s keeps the kernel's value: %s", state, error)

    async def _sync(self) -> None:
        node = self._nodes.store.get(self._flags.hostname_override)
        node_ips = await self._find_node_ips(node)
        zone = labels_of(node or {}).get(ZONE_LABEL, "")
        now_s, complete_at_s, self._complete_at_s = self._env.clock.monotonic(), self._complete_at_s, -math.inf
        is_complete = now_s >= complete_at_s + self._flags.nftables_sync_period or node_ips != self._node_ips
        has_balancer_changes, self._has_balancer_changes, self._node_ips = self._has_balancer_changes, False, node_ips
        cidrs = self._list_ranges()
        for rules in self._rules:
            addresses = select_family(node_ips, rules.version)
            if await rules.update(addresses, zone, cidrs[rules.version], is_complete=is_complete):
                self._metrics.full.inc()
                is_complete = True
        self._metrics.services.set(sum(len(rules.ports) for rules in self._rules))
        self._metrics.rejected.set(len({key for rules in self._rules for key in rules.rejected}))
        if has_balancer_changes or is_complete:
            ports = {rules.version: rules.find_ports(self._balanced) for rules in self._rules}
            await self._load_balancers.update([*self._balanced.values()], ports, node, node_ips)
        for rules in self._rules:
            await rules.remove_stale_flows(node_ips, is_complete=is_complete)
        self._complete_at_s = now_s if is_complete else complete_at_s

    def _list_ranges(self) -> dict[int, list[str]]:
        if self._ranges is None:
            stated = (cidr for each in self._service_cidrs.store.list() for cidr in each["spec"]["cidrs"])
            cidrs = sorted({str(parse_network(cidr, strict=False)) for cidr in stated})
            self._ranges = {rules.version: select_family(cidrs, rules.version) for rules in self._rules}
        return self._ranges

    async def _find_node_ips(self, node: Object | None) -> list[str]:
        """Returns the addresses on which node ports are open, with those of the cluster's first family first."""
        versions = [rules.version for rules in self._rules]
        found = [*read_addresses(node_addresses(node or {}).get("InternalIP", ()))]
        if (wanted := self._flags.nodeport_addresses) not in ([], [PRIMARY]):
            found = select_node_port_addresses(wanted, await list_addresses())
        return sorted(
            (a for a in found if get_version(a) in versions), key=lambda a: (versions.index(get_version(a)), a)
        )


async def run(flags: ProxyFlags, env: Env) -> None:
    """Runs the process: the proxy, /healthz and /metrics."""
    registry = CollectorRegistry()
    register_component(registry)
    connect = measure_requests(registry, transport_for)
    try:
        client = client_from_kubeconfig(flags.kubeconfig, user_agent="kube-proxy", connect=connect)
        writer = (
            client_from_kubeconfig(flags.node_kubeconfig, user_agent="kube-proxy") if flags.node_kubeconfig else None
        )
    except (KubeconfigError, TlsError) as error:
        raise StartError(str(error)) from error
    proxy = Proxy(client, env, flags, registry, writer)
    servers = []
    try:
        for address, handler in (
            (flags.healthz_bind_address, proxy.handle),
            (flags.metrics_bind_address, proxy.health.build_metrics_handler(registry, flags.proxy_mode)),
        ):
            if address:
                host, _, port = address.rpartition(":")
                servers.append(await serve(handler, host=host, port=int(port)))
        await proxy.run()
    finally:
        for server in servers:
            await server.close(1.0)
        await client.close()
        if writer is not None:
            await writer.close()
