"""Starts cri-dockerd: the CRI socket, the streaming server and the copies of the logs."""

import asyncio
import contextlib
import logging
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.grpc.server import Rejected, serve_socket
from k8sfromscratch.components.cri_dockerd.commands import Commands
from k8sfromscratch.components.cri_dockerd.config import DockerFlags
from k8sfromscratch.components.cri_dockerd.container_logs import ContainerLogs
from k8sfromscratch.components.cri_dockerd.containers import Containers
from k8sfromscratch.components.cri_dockerd.engine import Engine
from k8sfromscratch.components.cri_dockerd.images import Images
from k8sfromscratch.components.cri_dockerd.sandboxes import Sandboxes
from k8sfromscratch.node_interfaces.cri.cri_messages import CGROUP_DRIVERS, messages
from k8sfromscratch.node_interfaces.cri.cri_services import list_services
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.pod_network import PodNetwork
from k8sfromscratch.node_interfaces.cri.streaming import Streaming

log = logging.getLogger(__name__)

RETRY_S = 1.0


class Information:
    """CRI's methods for the runtime itself."""

    def __init__(self, engine: Engine, network: PodNetwork) -> None:
        self._engine, self._network = engine, network

    async def Version(self, request: Any) -> Any:
        found = await self._engine.call(lambda client: client.version())
        return messages.VersionResponse(
            version="0.1.0", runtime_name="docker", runtime_version=found["Version"], runtime_api_version="v1"
        )

    async def Status(self, request: Any) -> Any:
        runtime = {"type": "RuntimeReady", "status": True}
        network = {"type": "NetworkReady", "status": True}
        try:
            await self._engine.call(lambda client: client.ping())
        except Rejected as error:
            runtime = {"type": "RuntimeReady", "status": False, "reason": "DockerDaemonNotReady", "message": str(error)}
        if self._network.find_config() is None:
            message = "docker: network plugin is not ready: cni config uninitialized"
            network = {"type": "NetworkReady", "status": False, "reason": "NetworkPluginNotReady", "message": message}
        return messages.StatusResponse(status={"conditions": [runtime, network]})

    async def RuntimeConfig(self, request: Any) -> Any:
        driver = (await self._engine.call(lambda client: client.info()))["CgroupDriver"]
        return messages.RuntimeConfigResponse(
            linux={"cgroup_driver": CGROUP_DRIVERS["systemd" if driver == "systemd" else "cgroupfs"]}
        )

    async def UpdateRuntimeConfig(self, request: Any) -> Any:
        """Does nothing: flanneld writes the CNI configuration with the node's pod CIDR."""
        return messages.UpdateRuntimeConfigResponse()


async def run(flags: DockerFlags, env: Env) -> None:
    """Runs the process until canceled. Containers keep running."""
    engine = Engine(flags.docker_endpoint.removeprefix("unix://"))
    network = PodNetwork(Path(flags.cni_conf_dir), Path(flags.cni_bin_dir), Path(flags.cni_cache_dir))
    endpoint, images = Path(flags.container_runtime_endpoint.removeprefix("unix://")), Images(engine)
    image_mounts = ImageMounts(endpoint.with_name(f"{endpoint.stem}-image-mounts"), images.find_layers)
    sandboxes = Sandboxes(engine, network, image_mounts, flags.pod_infra_container_image)
    commands, logs = Commands(engine), ContainerLogs()
    containers, streaming = Containers(engine, logs, image_mounts), Streaming(commands, sandboxes.dial)
    parts = (Information(engine, network), sandboxes, containers, commands, streaming, images)
    async with contextlib.AsyncExitStack() as stack:
        stack.callback(engine.close)
        await streaming.start()
        stack.push_async_callback(streaming.close)
        await _follow_logs(containers)
        await stack.enter_async_context(serve_socket(endpoint, list_services(parts)))
        await logs.run()


async def _follow_logs(containers: Containers) -> None:
    """Waits for dockerd, which may start later."""
    while True:
        try:
            return await containers.follow_logs()
        except Rejected as error:
            log.warning("waiting for dockerd: %s", error)
            await asyncio.sleep(RETRY_S)
