"""Provisioner for local volumes: directories on the node of the pod that uses them.

`run` is the process of one node, or of one master for the shared volumes.
`run_simulated_provisioner` serves the nodes of a simulated cluster.
"""

import asyncio
import contextlib
import logging
from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry

from k8sfromscratch.api.volume_fields import LOCAL_PROVISIONER, SHARED_PROVISIONER
from k8sfromscratch.client import Client, client_for_addon
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.errors import StartError
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.telemetry.health import health_handler, task_check
from k8sfromscratch.components.local_volumes.backend import Directories, SimulatedDirectories
from k8sfromscratch.components.local_volumes.provisioner import Provisioner
from k8sfromscratch.volume_store import deleted, shared
from k8sfromscratch.volume_store.decisions.sizes import SHORT_BYTES
from k8sfromscratch.volume_store.store import VolumeStore, measure_room

if TYPE_CHECKING:
    from k8sfromscratch.components.local_volumes.config import ProvisionerFlags

log = logging.getLogger(__name__)

USER_AGENT = "local-path-provisioner"
ERASE_S = 10.0


async def run_simulated_provisioner(client: Client, env: Env, nodes: Collection[str]) -> None:
    """Serves the claims of simulated nodes until canceled. Its directories exist only by name."""
    await Provisioner(client, env, LOCAL_PROVISIONER, SimulatedDirectories(nodes), CollectorRegistry()).run()


async def run(flags: "ProvisionerFlags", env: Env) -> None:
    """Runs the process. Raises StartError."""
    client = client_for_addon(flags.kubeconfig, user_agent=USER_AGENT)
    registry = CollectorRegistry()
    is_shared = flags.provisioner_name == SHARED_PROVISIONER
    if is_shared:
        _require_shared(Path(flags.path))
    backend = Directories(Path(flags.path), flags.node_name)
    provisioner = Provisioner(client, env, flags.provisioner_name, backend, registry)
    checks = {"caches": lambda: None if provisioner.is_ready else "the caches are not filled yet"}
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(client.close)
        if flags.health_port:
            server = await serve(
                health_handler(registry, {**checks, **task_check(env)}), host=flags.bind_address, port=flags.health_port
            )
            stack.push_async_callback(server.close, 1.0)
        async with asyncio.TaskGroup() as tasks:
            if is_shared:
                tasks.create_task(_keep_shared(VolumeStore(Path(flags.path)), env))
            elif flags.erase_deleted:
                tasks.create_task(_erase_deleted(VolumeStore(Path(flags.path)), env))
            await provisioner.run()


def _require_shared(root: Path) -> None:
    """Ends the process, because only a new container gets a file system that was mounted again."""
    try:
        shared.probe(root)
    except OSError as error:
        raise StartError(f"the shared storage cannot be used: {error}") from error


async def _keep_shared(store: VolumeStore, env: Env) -> None:
    """Erases no volume before its time: other programs can fill this file system, and only its owner can judge that."""
    while True:
        await asyncio.to_thread(_require_shared, store.root)
        try:
            await asyncio.to_thread(deleted.erase_expired, store, env.clock.now().timestamp(), is_short=False)
        except OSError as error:
            log.warning("cannot erase a deleted volume: %s", error)
        await asyncio.sleep(ERASE_S)


async def _erase_deleted(store: VolumeStore, env: Env) -> None:
    """Does what our kubelet does on its nodes. The default thresholds decide whether the node is short of space."""
    while True:
        try:
            is_short = bool(deleted.list_deleted(store)) and measure_room(store.root) < SHORT_BYTES
            await asyncio.to_thread(deleted.erase_expired, store, env.clock.now().timestamp(), is_short=is_short)
        except OSError as error:
            log.warning("cannot erase a deleted volume: %s", error)
        await asyncio.sleep(ERASE_S)
