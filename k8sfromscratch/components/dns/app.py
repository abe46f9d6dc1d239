"""DNS server of the cluster. It reads CoreDNS's configuration file, and answers with its records.

    ConfigMap coredns ── corefile_source ──► Configuration ──► server ──► listeners (UDP, TCP) ─► router ─► chain
    Services, EndpointSlices, namespaces ── cluster ──────────────────────────────────────────────────────────┘

The server opens its DNS port and becomes ready only after its caches are filled. Otherwise, a new replica could return
NXDOMAIN for an existing Service.

An invalid Corefile is not loaded. The server continues with the previous one, and reports the error in its log, in an
event of the ConfigMap, and in the metric `coredns_reload_failed_total`.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Mapping

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.client import Client, EventRecorder, Informer, Informers, client_for_addon
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.components.dns.cluster import ClusterCaches
from k8sfromscratch.components.dns.config import DnsFlags
from k8sfromscratch.components.dns.corefile_source import DIRECTORY, CorefileSource
from k8sfromscratch.components.dns.decisions.settings import RELOAD_LEAST_S
from k8sfromscratch.components.dns.server import DnsServer
from k8sfromscratch.core.protocols.dns.corefile import CorefileError

log = logging.getLogger(__name__)


async def run(flags: DnsFlags, env: Env) -> None:
    """Runs the process until canceled."""
    client = client_for_addon(flags.kubeconfig, user_agent="dns")
    try:
        await run_with_client(client, flags, env, CollectorRegistry())
    finally:
        await client.close()


async def run_with_client(client: Client, flags: DnsFlags, env: Env, registry: CollectorRegistry) -> None:
    """Runs the server until canceled."""
    informers = Informers(client, env)
    events = EventRecorder(client, "coredns", env, host=socket.gethostname())
    config_maps = {} if flags.conf else _watch_config_maps(informers, flags.config_map)
    source = CorefileSource(flags.conf, flags.cluster_domain, config_maps)

    def report(reason: str, message: str) -> None:
        for config_map in (found for informer in config_maps.values() for found in informer.store.list()):
            events.event(config_map, "Warning", reason, message)
            return

    caches = ClusterCaches(informers, lambda: server.forget_responses(), flags.node_ip)
    server = DnsServer(flags, env, registry, caches, source, report)
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(server.close)
        if config_maps:
            await server.open_endpoints()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(informers.run(), name="informers")
            tasks.create_task(events.run(), name="events")
            if flags.node_ip:
                tasks.create_task(run_supervised(env, "dns", caches.suspects.run), name="suspects")
            try:
                for informer in config_maps.values():
                    await informer.wait_synced()
                await _follow_corefile(server, source, config_maps, env, report)
            except asyncio.CancelledError:
                if flags.http_endpoints and server.problem is None:
                    # Clients learn that this replica ends, while it still answers.
                    server.problem = "the server ends"
                    await asyncio.sleep(server.configuration.lameduck_s)
                raise


def _watch_config_maps(informers: Informers, path: str) -> dict[str, Informer]:
    """Returns the informers of the ConfigMaps by the directory in which their keys appear."""
    namespace, _, name = path.partition("/")
    return {
        directory: informers.get(CONFIG_MAPS, namespace=namespace, field_selector=f"metadata.name={each}")
        for directory, each in ((DIRECTORY, name), (f"{DIRECTORY}/custom", f"{name}-custom"))
    }


async def _follow_corefile(
    server: DnsServer,
    source: CorefileSource,
    config_maps: Mapping[str, Informer],
    env: Env,
    report: Callable[[str, str], None],
) -> None:
    """Loads the Corefile, and loads it again after each change. Never returns."""
    changed, loaded, old_problem = asyncio.Event(), "", ""
    for informer in config_maps.values():
        informer.add_handler(lambda old, new: changed.set())
    while True:
        changed.clear()
        problem = ""
        try:
            configuration, digest = source.read()
            if digest != loaded:
                await server.apply(configuration)
                loaded, server.problem = digest, None
                server.metrics.reload_version.clear()
                server.metrics.reload_version.labels("sha512", digest).set(1)
                log.info("plugin/reload: Running configuration SHA512 = %s", digest)
        except (CorefileError, OSError) as error:
            problem = str(error)
            if problem != old_problem:
                rest = "the previous configuration stays in use" if loaded else "the server waits for a valid one"
                log.error("plugin/reload: Corefile changed but reload failed: %s; %s", problem, rest)
                server.metrics.reload_failures.inc()
                report("ReloadFailed", f"{problem}; {rest}")
        old_problem = problem
        if loaded and server.configuration.reload_s is None:
            await asyncio.get_running_loop().create_future()
        # Files have no watch. Changed ConfigMaps are applied at once.
        wait_s = (server.configuration.reload_s or RELOAD_LEAST_S) + env.rng.uniform(0, server.configuration.jitter_s)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(wait_s):
                await changed.wait()
