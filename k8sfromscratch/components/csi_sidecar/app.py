"""Sidecar for CSI drivers: one process with the jobs of upstream's sidecars, for clusters without them.

node-driver-registrar     registers the driver at the kubelet
external-provisioner      `provisioner`
external-attacher         `attacher`
external-resizer          `resizer`, `modifier`
external-snapshotter      `snapshotter`, including the snapshot-controller
"""

import asyncio
import contextlib
import socket
from pathlib import Path

from prometheus_client import CollectorRegistry

from k8sfromscratch.client import (
    Client,
    EventRecorder,
    Informers,
    LeaderElector,
    client_for_addon,
)
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.supervision import run_supervised
from k8sfromscratch.component_base.telemetry.health import health_handler, task_check
from k8sfromscratch.components.csi_sidecar.attacher import Attacher
from k8sfromscratch.components.csi_sidecar.capacity import CapacityReporter
from k8sfromscratch.components.csi_sidecar.config import SidecarFlags
from k8sfromscratch.components.csi_sidecar.context import Context, Features, read_features
from k8sfromscratch.components.csi_sidecar.modifier import Modifier
from k8sfromscratch.components.csi_sidecar.provisioner import Provisioner
from k8sfromscratch.components.csi_sidecar.resizer import Resizer
from k8sfromscratch.components.csi_sidecar.snapshotter import Snapshotter
from k8sfromscratch.node_interfaces.csi.driver import Driver
from k8sfromscratch.node_interfaces.csi.server import serve_registration

USER_AGENT = "csi-sidecar"


async def run(flags: SidecarFlags, env: Env) -> None:
    """Runs the process. Raises StartError."""
    async with contextlib.AsyncExitStack() as stack:
        driver = Driver(flags.csi_address)
        stack.push_async_callback(driver.close)
        if flags.health_port:
            server = await serve(
                health_handler(CollectorRegistry(), task_check(env)), host=flags.bind_address, port=flags.health_port
            )
            stack.push_async_callback(server.close, 1.0)
        features = await read_features(driver)
        if flags.kubelet_registration_path:
            path = Path(flags.plugin_registration_path, f"{features.name}-reg.sock")
            endpoint = Path(flags.kubelet_registration_path)
            await stack.enter_async_context(serve_registration(path, features.name, endpoint))
        if flags.controller and features.has_controller:
            client = client_for_addon(flags.kubeconfig, user_agent=USER_AGENT)
            stack.push_async_callback(client.close)
            await _run_elected(client, env, driver, features, flags)
        else:
            await asyncio.Event().wait()


async def _run_elected(client: Client, env: Env, driver: Driver, features: Features, flags: SidecarFlags) -> None:
    async def work(elected: Client) -> None:
        namespace = flags.capacity_namespace if flags.enable_capacity else ""
        await run_jobs(elected, env, driver, features, flags.node_name if flags.node_deployment else "", namespace)

    if not flags.leader_elect:
        await work(client)
        return
    lease = f"csi-sidecar-{features.name.replace('.', '-')}".lower()
    identity = f"{socket.gethostname()}_{env.uid()}"
    namespace = flags.leader_elect_resource_namespace
    await LeaderElector(client, env, lease, identity=identity, namespace=namespace).run(work)


async def run_jobs(
    client: Client, env: Env, driver: Driver, features: Features, node_name: str, capacity_namespace: str
) -> None:
    """Manages the driver's volumes until canceled.

    With `node_name`, manages only those of one node. With `capacity_namespace`, reports the free space there.
    """
    informers, events = Informers(client, env), EventRecorder(client, features.name, env)
    context = Context(client, env, informers, events, driver, features, node_name)
    jobs: list[Provisioner | Attacher | Resizer | Snapshotter | Modifier | CapacityReporter] = [
        Provisioner(context),
        Attacher(context),
        Resizer(context),
    ]
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(events.run())
        tasks.create_task(informers.run())
        await informers.wait_synced()
        if features.can("CREATE_DELETE_SNAPSHOT"):
            jobs.append(Snapshotter(context))
        if features.can("MODIFY_VOLUME"):
            jobs.append(Modifier(context))
        if capacity_namespace and features.can("GET_CAPACITY"):
            jobs.append(CapacityReporter(context, capacity_namespace))
        await run_supervised(env, features.name, *(job.run for job in jobs))
