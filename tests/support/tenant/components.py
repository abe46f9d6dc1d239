"""Runs one component of the hostile tenant's cluster with a `meter`.

The control plane has the flags of the roles, including the audit log and encryption, but no TLS, and a store in memory.
The nodes are simulated. kube-proxy, flanneld's NetworkPolicies, DNS and the
Ingress controller make all decisions, but change no kernel and start no nginx.
"""

import asyncio
import json
import os
import socket
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, TypeVar
from unittest.mock import patch

import uvloop
from cryptography.hazmat.primitives.serialization import Encoding
from prometheus_client import CollectorRegistry

from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.registry import PODS, SERVICES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, Informer, Informers, client_from_kubeconfig, rate_limit
from k8sfromscratch.component_base import logs, memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response, Upgrade
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.leader_flags import LeaderFlags
from k8sfromscratch.component_base.long_work import has_long_work
from k8sfromscratch.component_base.supervision import run_until_first
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles, client_context
from k8sfromscratch.components.apiserver.app import build_options
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.apiserver.identity import security_flags
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.server import ApiServer
from k8sfromscratch.components.apiserver.store import compaction
from k8sfromscratch.components.controller_manager import app as controller_manager
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.dns.cluster import ClusterCaches
from k8sfromscratch.components.dns.decisions.zone import Zone, ZoneSettings
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.flannel import policies
from k8sfromscratch.components.ingress import controller as ingress
from k8sfromscratch.components.ingress.config import IngressFlags
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import NginxSettings
from k8sfromscratch.components.ingress.decisions.ingresses.routes import Routing
from k8sfromscratch.components.ingress.nginx import Nginx
from k8sfromscratch.components.kubelet.simulated.decisions.addresses import find_pod_network
from k8sfromscratch.components.kubelet.simulated.http_api import SimulatedKubelet
from k8sfromscratch.components.kubelet.simulated.kubelet import run_simulated_nodes
from k8sfromscratch.components.local_volumes.app import run_simulated_provisioner
from k8sfromscratch.components.proxy import load_balancers, packet_rules
from k8sfromscratch.components.proxy.app import Proxy
from k8sfromscratch.components.proxy.config import ProxyFlags
from k8sfromscratch.components.scheduler import app as scheduler
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.core.identity.access import LOOPBACK, UserInfo
from k8sfromscratch.core.protocols.dns.message import Query
from k8sfromscratch.core.protocols.dns.records import SRV, A
from k8sfromscratch.core.protocols.etcd.types import Compare, Op, PutOp, TxnResult
from k8sfromscratch.core.telemetry.metrics.objects import GROUP, VERSIONS
from k8sfromscratch.embedded.activity import Activity
from k8sfromscratch.embedded.ports import KubeletPort
from k8sfromscratch.linux import conntrack
from k8sfromscratch.linux.command import Result
from k8sfromscratch.storage.interface import TooLarge
from tests.support.programs.installed import Master
from tests.support.tenant.meter import Command, Meter
from tests.support.tenant.namespace import NEIGHBOR, NODE, TENANT
from tests.support.tenant.neighbor import Neighbor

F = TypeVar("F", bound=LeaderFlags)

HOST = "127.0.0.1"
USERS: Mapping[str, UserInfo] = {
    "admin": LOOPBACK,
    "tenant": TENANT,
    "neighbor": NEIGHBOR,
    **{
        name: UserInfo(f"system:kube-{name}", ("system:authenticated",)) for name in ("controller-manager", "scheduler")
    },
}
"""The users by their tokens. The folder of the cluster has a kubeconfig with the name of each token."""
COMPACTION_S = 15.0
"""The store is in memory, and the tenant writes several gigabytes in the usual five minutes."""
RETRY_FIRST_S = 10.0
"""With the usual 5 ms, a slower step would contain more retries, and its cost would seem to grow faster."""
_UNRELATED = tuple(f"/namespaces/{name}/" for name in (NEIGHBOR.name, "kube-node-lease", "kube-system"))
"""The parts of paths for which requests never stop: those for the second tenant and for leases."""


@dataclass
class Process:
    folder: Path
    api_port: int
    kubelet_port: int
    timeout_factor: float
    """The factor for the times after which leaders and nodes lose their leases, and for the second tenant's periods."""
    pids: Mapping[str, int]
    """The components that have started before this one."""
    env: Env = field(default_factory=Env)
    meter: Meter = field(default_factory=Meter)
    commands: dict[str, Command] = field(default_factory=dict)
    """Further commands of the meter. A component must add them before its first `await`."""

    @property
    def master(self) -> Master:
        return Master(self.folder / "master")

    def connect(self, user: str = "admin") -> Client:
        return client_from_kubeconfig(self.folder / user)

    def relax(self, flags: F, *more: str) -> F:
        """Returns the flags with `timeout_factor` times the duration of the lease, and of the flags in `more`."""
        names = ("leader_elect_lease_duration", "leader_elect_renew_deadline", "leader_elect_retry_period", *more)
        return replace(flags, **{name: getattr(flags, name) * self.timeout_factor for name in names})

    def find_certificate(self, name: str) -> TlsFiles:
        """Returns files that `embedded.keys.Keys` has created."""
        return TlsFiles(str(self.folder / f"{name}.crt"), str(self.folder / f"{name}.key"))


class _LimitedStorage(LocalStorage):
    """Rejects the values that the installed etcd rejects."""

    async def txn(self, compare: Sequence[Compare], success: Sequence[Op], failure: Sequence[Op] = ()) -> TxnResult:
        size_bytes = sum(len(op.value) for op in success if isinstance(op, PutOp))
        if size_bytes > EtcdFlags.max_request_bytes:
            raise TooLarge("etcdserver: request is too large")
        return await super().txn(compare, success, failure)


async def _run_apiserver(process: Process) -> None:
    env, storage, usage = process.env, _LimitedStorage.memory(process.env), KubeletPort(process.env, b"")
    ca, own = process.find_certificate("ca"), process.find_certificate("apiserver-kubelet-client")
    flags = ApiServerFlags.parse(process.master.argv("kube-apiserver"))
    guard = security_flags.from_flags(flags, env, address=f"{HOST}:{process.api_port}")
    guard.authenticator.static_tokens = USERS
    kubelets = Kubelets(client_context(ca_file=ca.cert_file, files=own), through=(HOST, process.kubelet_port))
    options = build_options(flags, env, guard, kubelets)
    options.simulated_pods, options.advertise = find_pod_network(1), (HOST, process.api_port)
    options.extensions = lambda _: {f"{version}.{GROUP}": usage.answer_metrics for version in VERSIONS}
    server = ApiServer(storage, env, options)
    usage.handler, caches, started, requests = server.handle, server.catalog.caches, asyncio.Event(), 0
    activity = Activity(lambda: has_long_work() or any(cache.listeners.is_waking for cache in caches.values()))

    async def handle(request: Request) -> Response | Upgrade:
        nonlocal requests
        if any(part in request.path for part in _UNRELATED):
            return await server.handle(request)
        requests += 1
        return await activity.counting(server.handle)(request)

    async def count_requests() -> int:
        await started.wait()
        await server.feed.caught_up()
        await activity.wait_quiet()
        return requests

    process.meter.count_requests = count_requests
    await server.start()
    await serve(handle, host=HOST, port=process.api_port)
    started.set()
    await compaction.run(storage, env.clock, COMPACTION_S)


async def _run_controller_manager(process: Process) -> None:
    kubeconfig = process.folder / "controller-manager"
    flags = ControllerManagerFlags.parse(
        process.master.argv("kube-controller-manager", kubeconfig=kubeconfig, secure_port=0)
    )
    with patch.object(rate_limit, "BACKOFF_FIRST_S", RETRY_FIRST_S):
        await controller_manager.run(process.relax(flags, "node_monitor_grace_period"), process.env)


async def _run_scheduler(process: Process) -> None:
    flags = SchedulerFlags.parse(
        process.master.argv("kube-scheduler", kubeconfig=process.folder / "scheduler", secure_port=0)
    )
    await scheduler.run(process.relax(flags), process.env)


async def _run_kubelet(process: Process) -> None:
    client, env, ca = process.connect(), process.env, process.find_certificate("ca")
    apiserver = pki.read_certificates(Path(process.find_certificate("apiserver-kubelet-client").cert_file))[0]
    kubelet = SimulatedKubelet(client, env, apiserver.public_bytes(Encoding.DER))
    files = process.find_certificate("apiserver")
    await serve(kubelet.handle, host=HOST, port=process.kubelet_port, tls=files, client_ca_file=ca.cert_file)
    await run_until_first(run_simulated_nodes(client, env, count=1), run_simulated_provisioner(client, env, [NODE]))


async def _succeed(*arguments: object, **options: object) -> Result:
    return Result(0, b'{"nftables": []}', b"")


async def _run_proxy(process: Process) -> None:
    flags = ProxyFlags(
        kubeconfig="",
        hostname_override=NODE,
        nftables_min_sync_period=0,
        conntrack_tcp_timeout_established=0,
        conntrack_tcp_timeout_close_wait=0,
    )
    with (
        patch.object(packet_rules, "run_command", _succeed),
        patch.object(conntrack, "run_command", _succeed),
        patch.object(load_balancers, "find_interface", lambda address: asyncio.Event().wait()),  # announces nothing
    ):
        await Proxy(process.connect(), process.env, flags, CollectorRegistry()).run()


class _WithoutNeighbor(Informers):
    """Omits the second tenant's pods. Each of them costs as much as the node's policies, so a longer step would seem to
    grow faster.
    """

    def get(self, res: Resource, **options: Any) -> Informer:
        if res is PODS:
            options["field_selector"] = f"metadata.namespace!={NEIGHBOR.name}"
        return super().get(res, **options)


async def _run_policies(process: Process) -> None:
    informers, results = _WithoutNeighbor(process.connect(), process.env), process.folder / "results"
    metrics = policies.PolicyMetrics(CollectorRegistry())
    enforcer = policies.PolicyEnforcer(informers, process.env, metrics, node_name=NODE, resync_s=30, results=results)

    def store_result(old: Object | None, new: Object | None) -> None:
        """Writes the file that the CNI plugin would write."""
        uid = (new or old or {})["metadata"]["uid"]
        if new is None:
            (results / uid).unlink(missing_ok=True)
        elif (address := status_of(new).get("podIP")) and not (results / uid).exists():
            result = {"cniArgs": [["K8S_POD_UID", uid]], "result": {"ips": [{"address": f"{address}/24"}]}}
            (results / uid).write_text(json.dumps(result))

    results.mkdir()
    informers.get(PODS).add_handler(store_result)
    with patch.multiple(policies, run_command=_succeed, BRIDGE_SETTINGS=()):
        await run_until_first(informers.run(), enforcer.run())


async def _run_dns(process: Process) -> None:
    informers, domain = Informers(process.connect(), process.env), ("cluster", "local")
    caches = ClusterCaches(informers, lambda: None)
    zone = Zone(ZoneSettings((domain,)), caches.objects)

    def resolve(old: Object | None, new: Object | None) -> None:
        """Answers the queries that a tenant's pod could send for a changed Service."""
        namespace, _, name = key_of(new or old or {}).partition("/")
        for record_type in (A, SRV):
            zone.answer(Query(0, (name, namespace, "svc", *domain), b"", record_type, 1, True, 512, False))

    informers.get(SERVICES).add_handler(resolve)
    await informers.run()


class _NoNginx(Nginx):
    """Builds the configuration, and accepts it."""

    @property
    def is_running(self) -> bool:
        return True

    async def check(self, routing: Routing) -> None:
        await self.build_files(routing)

    async def load(self, routing: Routing) -> bool:
        await self.build_files(routing)
        return True


async def _run_ingress(process: Process) -> None:
    nginx = _NoNginx("nginx", process.folder, NginxSettings(80, 443))
    controller = ingress.IngressController(process.connect(), process.env, IngressFlags(), nginx, CollectorRegistry())
    with patch.object(ingress, "COLLECT_S", 0):  # the meter does not wait for timers
        await controller.run()


async def _run_neighbor(process: Process) -> None:
    neighbor = Neighbor(process.connect("neighbor"), process.pids)
    process.commands["waits"] = neighbor.take_waits
    await neighbor.run(process.timeout_factor)


COMPONENTS: Mapping[str, Callable[[Process], Coroutine[None, None, None]]] = {
    "apiserver": _run_apiserver,
    "controller-manager": _run_controller_manager,
    "scheduler": _run_scheduler,
    "kubelet": _run_kubelet,
    "proxy": _run_proxy,
    "policies": _run_policies,
    "dns": _run_dns,
    "ingress": _run_ingress,
    "neighbor": _run_neighbor,
}


def run_component(name: str, process: Process, parent: socket.socket) -> None:
    """Runs in a new process until the component or the parent has ended. Logs to NAME.log in the folder."""

    async def run() -> None:
        await run_until_first(COMPONENTS[name](process), process.meter.run(parent, process.commands))

    with (process.folder / f"{name}.log").open("wb") as log:
        os.dup2(log.fileno(), sys.stderr.fileno())
    logs.setup("WARNING")
    memory.tune(collects=False)
    uvloop.run(run())
