"""CRI's methods for pod sandboxes."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from k8sfromscratch.components.cri_dockerd.docker_config import (
    DEFAULT_RUNTIME,
    SANDBOX_ID_LABEL,
    SANDBOX_TYPE,
    TYPE_LABEL,
    build_name,
    build_sandbox,
)
from k8sfromscratch.components.cri_dockerd.docker_state import describe, parse_time
from k8sfromscratch.components.cri_dockerd.engine import Engine, ignored_if_missing
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.pod_network import PodNetwork, build_resolv_conf, dial
from k8sfromscratch.node_interfaces.cri.requests import select


class Sandboxes:
    def __init__(self, engine: Engine, network: PodNetwork, image_mounts: ImageMounts, image: str) -> None:
        self._engine, self._network, self._image = engine, network, image
        self._image_mounts = image_mounts

    async def RunPodSandbox(self, request: Any) -> Any:
        config = request.config
        body = build_sandbox(config, self._image, request.runtime_handler)
        name = build_name("POD", config.metadata, config.metadata.attempt)
        created = await self._engine.call(lambda client: client.create_container_from_config(body, name))
        sandbox_id = created["Id"]
        try:
            await self._engine.call(lambda client: client.start(sandbox_id))
            sandbox = await self._engine.inspect(sandbox_id)
            if config.HasField("dns_config"):
                Path(sandbox["ResolvConfPath"]).write_text(build_resolv_conf(config.dns_config))
            if sandbox["HostConfig"]["NetworkMode"] != "host":
                await self._network.connect(sandbox_id, _network_namespace(sandbox), config)
        except BaseException:
            await asyncio.shield(self._remove(sandbox_id))
            raise
        return messages.RunPodSandboxResponse(pod_sandbox_id=sandbox_id)

    async def StopPodSandbox(self, request: Any) -> Any:
        with ignored_if_missing():
            await self._stop(request.pod_sandbox_id)
        return messages.StopPodSandboxResponse()

    async def _stop(self, sandbox_id: str) -> None:
        sandbox = await self._engine.inspect(sandbox_id)
        members = await self._engine.list({SANDBOX_ID_LABEL: sandbox_id})
        running = [member["Id"] for member in members if member["State"] == "running"]
        await asyncio.gather(*(self._end(container_id) for container_id in running))
        # The plugins need the network namespace, which ends with the sandbox's process.
        await self._network.remove(sandbox_id, _network_namespace(sandbox))
        await self._end(sandbox_id)

    async def _end(self, container_id: str) -> None:
        """Ends a container without a grace period, which the kubelet has already given."""
        with ignored_if_missing():
            await self._engine.call(lambda client: client.stop(container_id, timeout=0))

    async def RemovePodSandbox(self, request: Any) -> Any:
        with ignored_if_missing():
            await self._stop(request.pod_sandbox_id)
        await self._remove(request.pod_sandbox_id)
        return messages.RemovePodSandboxResponse()

    async def _remove(self, sandbox_id: str) -> None:
        """Removes the sandbox and its containers."""
        await self._network.remove(sandbox_id, "")
        members = await self._engine.list({SANDBOX_ID_LABEL: sandbox_id})
        for container_id in (*(member["Id"] for member in members), sandbox_id):
            await self._engine.remove(container_id)
        await self._image_mounts.release(sandbox_id)

    async def ListPodSandbox(self, request: Any) -> Any:
        labels = {TYPE_LABEL: SANDBOX_TYPE, **request.filter.label_selector}
        found = await self._engine.list(labels)
        items = (
            {
                **describe(sandbox["Labels"]),
                "id": sandbox["Id"],
                "state": self._state(sandbox["Id"], sandbox["State"], sandbox["HostConfig"]["NetworkMode"]),
                "created_at": sandbox["Created"] * 10**9,
            }
            for sandbox in found
        )
        return messages.ListPodSandboxResponse(items=select(request.filter, items))

    async def PodSandboxStatus(self, request: Any) -> Any:
        sandbox = await self._engine.inspect(request.pod_sandbox_id)
        handler = sandbox["HostConfig"]["Runtime"]
        first, *others = self._network.addresses(sandbox["Id"]) or [""]
        status = {
            **describe(sandbox["Config"]["Labels"]),
            "id": sandbox["Id"],
            "state": self._state(sandbox["Id"], sandbox["State"]["Status"], sandbox["HostConfig"]["NetworkMode"]),
            "created_at": parse_time(sandbox["Created"]),
            "network": {"ip": first, "additional_ips": [{"ip": address} for address in others]},
            "runtime_handler": "" if handler == DEFAULT_RUNTIME else handler,
        }
        return messages.PodSandboxStatusResponse(status=status)

    def _state(self, sandbox_id: str, state: str, network: str) -> int:
        """A sandbox without a network is not ready: the process that created it was killed."""
        is_ready = state == "running" and (network == "host" or bool(self._network.addresses(sandbox_id)))
        return cri.SANDBOX_READY if is_ready else cri.SANDBOX_READY + 1

    async def dial(self, sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a port on the sandbox's own address 127.0.0.1 or ::1. Raises OSError."""
        namespace = _network_namespace(await self._engine.inspect(sandbox_id))
        return await dial(namespace, port)


def _network_namespace(sandbox: Mapping[str, Any]) -> str:
    """Returns its path, or an empty string if the sandbox has no process."""
    pid = sandbox["State"]["Pid"]
    return f"/proc/{pid}/ns/net" if pid else ""
