"""Starts cri-native: the CRI socket and the streaming server."""

import asyncio
import contextlib
from pathlib import Path
from typing import Any

from k8sfromscratch import __version__
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.grpc.server import serve_socket
from k8sfromscratch.component_base.threads import allow_many_threads
from k8sfromscratch.components.cri_native.commands import Commands
from k8sfromscratch.components.cri_native.config import NativeFlags
from k8sfromscratch.components.cri_native.containers import Containers
from k8sfromscratch.components.cri_native.images import Images
from k8sfromscratch.components.cri_native.launcher import Launcher
from k8sfromscratch.components.cri_native.records import Records
from k8sfromscratch.components.cri_native.sandboxes import Sandboxes
from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.node_interfaces.cri.cri_messages import CGROUP_DRIVERS, messages
from k8sfromscratch.node_interfaces.cri.cri_services import list_services
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.pod_network import PodNetwork
from k8sfromscratch.node_interfaces.cri.streaming import Streaming


class Information:
    """CRI's methods for the runtime itself."""

    def __init__(self, network: PodNetwork) -> None:
        self._network = network

    async def Version(self, request: Any) -> Any:
        return messages.VersionResponse(
            version="0.1.0", runtime_name="native", runtime_version=__version__, runtime_api_version="v1"
        )

    async def Status(self, request: Any) -> Any:
        network = {"type": "NetworkReady", "status": True}
        if self._network.find_config() is None:
            message = "native: network plugin is not ready: cni config uninitialized"
            network = {"type": "NetworkReady", "status": False, "reason": "NetworkPluginNotReady", "message": message}
        return messages.StatusResponse(status={"conditions": [{"type": "RuntimeReady", "status": True}, network]})

    async def RuntimeConfig(self, request: Any) -> Any:
        return messages.RuntimeConfigResponse(linux={"cgroup_driver": CGROUP_DRIVERS["cgroupfs"]})

    async def UpdateRuntimeConfig(self, request: Any) -> Any:
        """Does nothing: flanneld writes the CNI configuration with the node's pod CIDR."""
        return messages.UpdateRuntimeConfigResponse()


async def run(flags: NativeFlags, env: Env) -> None:
    """Runs the process until canceled. Containers keep running."""
    allow_many_threads()
    root = Path(flags.root_dir)
    store = ImageStore(root)
    network = PodNetwork(Path(flags.cni_conf_dir), Path(flags.cni_bin_dir), Path(flags.cni_cache_dir))
    async with contextlib.AsyncExitStack() as stack:
        launcher = Launcher()
        stack.callback(launcher.close)
        records = await asyncio.to_thread(Records, root)
        images = Images(store, root)
        image_mounts = ImageMounts(root / "image-mounts", images.find_layers)
        containers = Containers(records, launcher, store, image_mounts, flags.cdi_spec_dirs)
        sandboxes = Sandboxes(records, launcher, network, containers, image_mounts)
        commands = Commands(records, launcher)
        streaming = Streaming(commands, sandboxes.dial)
        parts = (Information(network), sandboxes, containers, commands, streaming, images)
        await streaming.start()
        stack.push_async_callback(streaming.close)
        endpoint = Path(flags.container_runtime_endpoint.removeprefix("unix://"))
        await stack.enter_async_context(serve_socket(endpoint, list_services(parts)))
        await asyncio.get_running_loop().create_future()
