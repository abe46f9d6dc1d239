"""Runs all controllers, the scheduler, kube-proxy, flanneld and the caches of DNS on virtual time.

The programs and devices of the kernel accept everything and store nothing. No kubelet runs.
"""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.registry import CONFIG_MAPS, PODS
from k8sfromscratch.client import Client, DirectTransport, Informers
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.controller_manager.app import run_controllers
from k8sfromscratch.components.controller_manager.controllers.services import POOLS
from k8sfromscratch.components.controller_manager.decisions.nodes.node_ipam import Pool
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Monitoring
from k8sfromscratch.components.controller_manager.options import Options
from k8sfromscratch.components.controller_manager.runner import Runner
from k8sfromscratch.components.controller_manager.table import CONTROLLERS
from k8sfromscratch.components.dns.cluster import ClusterCaches
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.flannel import app as flannel
from k8sfromscratch.components.flannel import policies
from k8sfromscratch.components.flannel.config import FlannelFlags
from k8sfromscratch.components.proxy import packet_rules
from k8sfromscratch.components.proxy.app import Proxy
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.components.scheduler.app import run_scheduler
from k8sfromscratch.components.scheduler.loop import Scheduler
from k8sfromscratch.core.identity.access import LOOPBACK
from k8sfromscratch.linux import conntrack
from k8sfromscratch.linux.command import Result
from k8sfromscratch.linux.host_routes import Uplink
from tests.support.growth.applications import Application, format_name
from tests.support.growth.operations import UnmeasuredTransport, is_measured

STEP_S = 0.02
"""Virtual time after each request. The components need none for their work."""
LOCAL = 1
"""The number of the application on whose node kube-proxy and flanneld run."""
OPTIONS = Options(
    controllers=tuple(CONTROLLERS),
    monitoring=Monitoring(grace_period_s=1e6),
    pools=[Pool(ip_network("10.244.0.0/16"), 24)],
    root_ca="certificate",
)
ADDRESS_POOLS = {"address-pools": [{"name": "public", "addresses": ["100.64.0.0/23"]}]}


@dataclass
class World:
    client: Client
    """A client of the test, whose requests are not measured."""
    transport: UnmeasuredTransport
    components: list[object] = field(default_factory=list)

    async def add_application(self, number: int, step_s: float = 0.0) -> Application:
        application = Application(self.client, number)
        for _, request in application.list_creations():
            await request()
            await asyncio.sleep(step_s)
        return application


class _Device:
    """Replaces VxlanDevice and HostRoutes."""

    index = 2

    def __init__(self, *arguments: object) -> None:
        pass

    async def find_uplink(self, address: str) -> Uplink:
        return Uplink("eth0", 1500, ("192.0.2.0/24",))

    async def read(self, *arguments: object) -> dict[str, str]:
        return {}

    put = remove = read


class _Changes:
    """Replaces NetworkChanges, so that each check runs, whatever happens on this host."""

    def take(self, devices: object) -> bool:
        return True

    def close(self) -> None:
        pass


async def _succeed(*arguments: object, **options: object) -> Result:
    return Result(0, b'{"nftables": []}', b"")


def replace_kernel(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (flannel, policies, packet_rules, conntrack):
        monkeypatch.setattr(module, "run_command", _succeed)
    monkeypatch.setattr(flannel, "finish_change", _succeed)
    monkeypatch.setattr(flannel, "VxlanDevice", _Device)
    monkeypatch.setattr(flannel, "HostRoutes", _Device)
    monkeypatch.setattr(flannel, "NetworkChanges", _Changes)
    monkeypatch.setattr(policies, "read_generation", lambda: None)
    monkeypatch.setattr(policies, "watch_directory", lambda path, on_change: nullcontext())
    monkeypatch.setattr(policies, "BRIDGE_SETTINGS", ())


def _record_instances(monkeypatch: pytest.MonkeyPatch, component: Any, instances: list[object]) -> None:
    run = component.run

    def record_and_run(self: object) -> Any:
        instances.append(self)
        return run(self)

    monkeypatch.setattr(component, "run", record_and_run)


async def _run_node(world: World, client: Client, env: Env, folder: Path) -> None:
    name = format_name(LOCAL)
    uid = (await client.get(PODS, name, "default"))["metadata"]["uid"]
    result = {"cniArgs": [["K8S_POD_UID", uid]], "result": {"ips": [{"address": f"10.244.{LOCAL}.2/24"}]}}
    (folder / "results").mkdir()
    (folder / "results" / "pod").write_text(json.dumps(result))
    await run_network(client, env, folder, name, world.components)


async def run_network(client: Client, env: Env, folder: Path, name: str, components: list[object]) -> None:
    """Runs kube-proxy and flanneld of the node `name`, and the caches of DNS. Adds them to `components`."""
    informers, dns_informers = Informers(client, env), Informers(client, env)
    proxy_flags = ProxyFlags(
        kubeconfig="",
        hostname_override=name,
        nftables_min_sync_period=0,
        nftables_sync_period=8,  # so that the check of all Services is not due among the measured events
        conntrack_tcp_timeout_established=0,
        conntrack_tcp_timeout_close_wait=0,
    )
    flannel_flags = FlannelFlags(
        kubeconfig_file="",
        node_name=name,
        backend="host-gw",
        public_ip=f"192.0.2.{LOCAL}",
        cni_conf_file=str(folder / "cni"),
        subnet_file=str(folder / "subnet"),
        iptables_resync=30,
    )
    metrics = policies.PolicyMetrics(CollectorRegistry())
    running = (
        Proxy(client, env, proxy_flags, CollectorRegistry()),
        flannel.Flannel(informers, client, flannel_flags),
        policies.PolicyEnforcer(informers, env, metrics, node_name=name, resync_s=30, results=folder / "results"),
    )
    dns = ClusterCaches(dns_informers, lambda: None)
    components += (*running, dns)
    async with asyncio.TaskGroup() as tasks:
        for each in (informers, dns_informers, *running):
            tasks.create_task(each.run())
        await dns.wait_synced(has_pods=True)


@asynccontextmanager
async def run_world(env: Env, monkeypatch: pytest.MonkeyPatch, folder: Path) -> AsyncIterator[World]:
    """Yields a cluster with the application LOCAL, within the first two seconds."""
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
    await server.start()
    transport = DirectTransport(server.handle, LOOPBACK)
    world = World(Client(transport), UnmeasuredTransport(transport))
    replace_kernel(monkeypatch)
    for component in (Runner, Scheduler):
        _record_instances(monkeypatch, component, world.components)
    namespace, name, key = POOLS
    await world.client.create(
        CONFIG_MAPS, {"metadata": {"namespace": namespace, "name": name}, "data": {key: json.dumps(ADDRESS_POOLS)}}
    )
    client, started = Client(world.transport), []

    async def measure(work: Any) -> None:
        is_measured.set(True)
        await work

    try:
        async with asyncio.TaskGroup() as tasks:
            started += [
                tasks.create_task(measure(work))
                for work in (run_controllers(client, env, OPTIONS), run_scheduler(client, env))
            ]
            await asyncio.sleep(STEP_S)
            await world.add_application(LOCAL, STEP_S / 10)
            started.append(tasks.create_task(measure(_run_node(world, client, env, folder))))
            yield world
            for task in started:
                task.cancel()
    finally:
        await server.stop()
