"""Starts and stops the parts of an embedded cluster in their order."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from k8sfromscratch.client import Client, DirectTransport
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.http.server import HTTP2_STREAMS_MAX, Server, serve
from k8sfromscratch.component_base.long_work import has_long_work
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import client_context
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.apiserver.nodes.kubelet import Kubelets
from k8sfromscratch.components.apiserver.verbs.component_statuses import SAME_PROCESS
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.components.kubelet.pods.disconnected import DisconnectedNodes
from k8sfromscratch.components.kubelet.simulated.decisions.addresses import find_pod_network
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.core.telemetry.metrics.objects import GROUP, VERSIONS
from k8sfromscratch.embedded.activity import Activity
from k8sfromscratch.embedded.control_api import ControlApi
from k8sfromscratch.embedded.injector import FaultInjector
from k8sfromscratch.embedded.keys import KUBECONFIG, Keys, kubeconfig_text, read_previous_access
from k8sfromscratch.embedded.late_imports import import_workers
from k8sfromscratch.embedded.ports import ApiPort, KubeletPort
from k8sfromscratch.embedded.running import Running
from k8sfromscratch.embedded.system_workloads import create_system_workloads
from k8sfromscratch.embedded.workers import direct_client, run_workers
from k8sfromscratch.storage.interface import Storage

if TYPE_CHECKING:
    from k8sfromscratch.components.scheduler.loop import SchedulerOptions

log = logging.getLogger(__name__)

ADMIN = UserInfo("kubernetes-admin", ("system:masters", "system:authenticated"))
LOCALHOST = "127.0.0.1"
ALL_ADDRESSES = ("0.0.0.0", "::")
CLOSE_GRACE_S = 1.0


@record
class Settings:
    """The settings of an embedded cluster.

    `data_dir` contains the kubeconfig and the certificates. If `durable` is true, it also contains the cluster's data.
    With `containers`, the directory of the native runtime, the cluster has one node with real pods instead of `nodes`
    simulated ones. `scheduler` contains profiles if the default one is not enough.

    With port 0, the cluster uses the port of the previous start with the same data, or a free one. The file
    `authentication_config` names the OIDC issuers of users. `context` is the name in the kubeconfig; by default, each
    cluster has another one.
    """

    data_dir: Path
    token: str
    durable: bool = False
    host: str = "127.0.0.1"
    port: int = 0
    nodes: int = 1
    containers: Path | None = None
    scheduler: "SchedulerOptions | None" = None
    authentication_config: str = ""
    context: str = ""
    adopts_nodes: bool = False
    """Also simulates the Nodes that clients create."""


@asynccontextmanager
async def cluster(settings: Settings, env: Env) -> AsyncIterator[Running]:
    """Runs a cluster while the block runs. The block starts when the apiserver is ready. Raises OSError. If the store
    fails, raises WalError or StorageError, in an exception group if the cluster was already running. Raises StartError
    if this machine cannot run containers, or if `authentication_config` is invalid.
    """
    if settings.containers is not None:
        if find_spec("grpc") is None:
            raise StartError(
                "containers need the Python package grpcio: install the extra `node`, or run `make venv` in a checkout"
            )
        from k8sfromscratch.embedded.native_node import ADDRESS, pod_network

        async with pod_network(settings.containers), _cluster(replace(settings, host=ADDRESS, nodes=0), env) as running:
            yield running
    else:
        async with _cluster(settings, env) as running:
            yield running


@asynccontextmanager
async def _cluster(settings: Settings, env: Env) -> AsyncIterator[Running]:
    settings.data_dir.mkdir(parents=True, exist_ok=True)
    reachable = LOCALHOST if settings.host in ALL_ADDRESSES else settings.host
    keys = Keys.ensure(settings.data_dir / "pki", reachable, durable=settings.durable)
    async with _storage(settings, env) as storage:
        api_port = ApiPort()
        listener = await _listen(api_port, settings, keys)
        disconnected = DisconnectedNodes(env.clock)
        kubelet_port = KubeletPort(env, keys.kubelet_client_der, disconnected)
        kubelet_listener = await serve(
            kubelet_port.handle, host=LOCALHOST, port=0, tls=keys.server, client_ca_file=keys.ca_files.cert_file
        )
        is_simulated = settings.containers is None
        metrics = {f"{version}.{GROUP}": kubelet_port.answer_metrics for version in VERSIONS}
        apiserver = embedded(
            storage,
            env,
            signing_key=keys.service_accounts,
            tokens={settings.token: ADMIN},
            address=reachable,
            port=listener.port,
            client_cas=pki.read_certificates(Path(keys.ca_files.cert_file)),
            authentication_config=settings.authentication_config,
            simulated_pods=find_pod_network(settings.nodes) if is_simulated else None,
            components=SAME_PROCESS,
            extensions=metrics if is_simulated else None,
            kubelets=Kubelets(
                client_context(ca_file=keys.ca_files.cert_file, files=keys.kubelet_client),
                through=(LOCALHOST, kubelet_listener.port) if is_simulated else None,
            ),
        )
        caches = apiserver.catalog.caches
        activity = Activity(lambda: has_long_work() or any(cache.listeners.is_waking for cache in caches.values()))
        handle = activity.counting(apiserver.handle)
        injector = FaultInjector(storage, apiserver.catalog)
        address = f"https://{format_host(reachable, listener.port)}"
        kubeconfig = settings.data_dir / KUBECONFIG
        client = Client(DirectTransport(handle, ADMIN))
        running = Running(address, kubeconfig, client, storage, env.clock, activity, disconnected, injector)
        api_port.handler = ControlApi(running, settings.token, injector.disturbing(handle)).handle
        kubelet_port.handler = handle
        try:
            content = kubeconfig_text(address, keys.ca, settings.token, settings.context).encode()
            pki.write(kubeconfig, content, pki.KEY_MODE, durable=settings.durable)
            await apiserver.start()
            async with asyncio.TaskGroup() as tasks:
                workers = tasks.create_task(
                    _workers(handle, env, keys, settings, disconnected, activity), name="workers"
                )
                try:
                    yield running
                finally:
                    workers.cancel()
        finally:
            await apiserver.stop()
            await listener.close(CLOSE_GRACE_S)
            await kubelet_listener.close(0)


async def _listen(api_port: ApiPort, settings: Settings, keys: Keys) -> Server:
    """Serves on the port of the settings. Without one, uses that of the cluster's previous start, or a free one."""
    start = partial(
        serve,
        api_port.handle,
        host=settings.host,
        tls=keys.server,
        client_ca_file=keys.ca_files.cert_file,
        http2_streams_max=HTTP2_STREAMS_MAX,
    )
    previous = read_previous_access(settings.data_dir) if settings.durable and not settings.port else None
    if previous is not None:
        try:
            return await start(port=urlsplit(previous.server).port or 0)
        except OSError as error:
            log.warning("the cluster gets a new port, because %s cannot be used: %s", previous.server, error)
    return await start(port=settings.port)


async def _workers(
    handler: Handler, env: Env, keys: Keys, settings: Settings, disconnected: DisconnectedNodes, activity: Activity
) -> None:
    """Runs the components that are clients of the apiserver."""
    with activity.working():  # a test can advance the clock before the controllers run
        await import_workers()
    workers = run_workers(
        handler,
        env,
        root_ca=keys.ca.decode(),
        signing_ca=keys.ca_files,
        nodes=settings.nodes,
        is_simulated=settings.containers is None,
        adopts_nodes=settings.adopts_nodes,
        disconnected=disconnected,
        scheduler=settings.scheduler,
    )
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(workers, name="workers")
        if settings.containers is not None:
            from k8sfromscratch.embedded.native_node import create_native_objects, run_native_node

            await create_native_objects(direct_client(handler, "kfs"))
            node = run_native_node(handler, env, keys, settings.data_dir, settings.containers)
            tasks.create_task(node, name="node")
        elif settings.nodes:
            from k8sfromscratch.embedded.ingress import run_ingress_on_demand

            await create_system_workloads(direct_client(handler, "kfs"))
            tasks.create_task(run_ingress_on_demand(direct_client(handler, "ingress"), env), name="ingress")


@asynccontextmanager
async def _storage(settings: Settings, env: Env) -> AsyncIterator[Storage]:
    if not settings.durable:
        storage = LocalStorage.memory(env)
        try:
            yield storage
        finally:
            await storage.close()
        return
    from k8sfromscratch.components.etcd.in_process.durable import DurableStorage

    durable = await DurableStorage.open(settings.data_dir / "etcd", env)
    try:
        async with asyncio.TaskGroup() as tasks:  # if the store fails, the task group cancels the block
            committing = tasks.create_task(durable.run(), name="store")
            try:
                yield durable
            finally:
                committing.cancel()
    finally:
        await durable.close()
