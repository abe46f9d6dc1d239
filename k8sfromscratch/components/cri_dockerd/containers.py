"""CRI's methods for containers."""

import asyncio
from pathlib import Path
from typing import Any

from k8sfromscratch.components.cri_dockerd.container_logs import ContainerLogs, open_target
from k8sfromscratch.components.cri_dockerd.docker_config import (
    CONTAINER_TYPE,
    LOG_PATH_LABEL,
    SANDBOX_ID_LABEL,
    TYPE_LABEL,
    build_container,
    build_name,
)
from k8sfromscratch.components.cri_dockerd.docker_state import convert_state, convert_status, describe
from k8sfromscratch.components.cri_dockerd.engine import Engine, ignored_if_missing
from k8sfromscratch.core.containers.cgroup_tree import is_slice, locate_slice
from k8sfromscratch.linux.cgroup_usage import GroupReader
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cdi_devices import add_cdi_devices
from k8sfromscratch.node_interfaces.cri.cdi_files import CDI_DIRECTORIES
from k8sfromscratch.node_interfaces.cri.container_usage import read_usage
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.requests import check_container, describe_mounts, select

DEFAULT_PARENT = "/docker"
"""Docker's cgroup for containers without another one."""


class Containers:
    def __init__(self, engine: Engine, logs: ContainerLogs, image_mounts: ImageMounts) -> None:
        self._engine, self._logs, self._groups = engine, logs, GroupReader()
        self._image_mounts = image_mounts

    async def follow_logs(self) -> None:
        """Continues to copy the logs of all containers, after a restart of this process."""
        listed = await self._engine.list({TYPE_LABEL: CONTAINER_TYPE})
        async for container in self._engine.inspect_all(listed):
            self._logs.follow(container["Id"], container["LogPath"], container["Config"]["Labels"][LOG_PATH_LABEL])
            if not container["State"]["Running"]:
                await self._logs.finish(container["Id"])

    async def CreateContainer(self, request: Any) -> Any:
        config, pod = request.config, request.sandbox_config.metadata
        check_container(config)
        sandbox = await self._engine.inspect(request.pod_sandbox_id)
        await self._image_mounts.resolve(config, sandbox["Id"])
        mounts = describe_mounts(config)  # without those of devices
        if config.CDI_devices and not await self._engine.supports_cdi():
            add_cdi_devices(config, CDI_DIRECTORIES)
        body = build_container(config, request.sandbox_config, sandbox, mounts)
        name = build_name(config.metadata.name, pod, config.metadata.attempt)
        created = await self._engine.call(lambda client: client.create_container_from_config(body, name))
        return messages.CreateContainerResponse(container_id=created["Id"])

    async def StartContainer(self, request: Any) -> Any:
        container_id = request.container_id
        await self._engine.call(lambda client: client.start(container_id))
        container = await self._engine.inspect(container_id)
        if target := container["Config"]["Labels"][LOG_PATH_LABEL]:
            open_target(Path(target))
        self._logs.follow(container_id, container["LogPath"], target)
        return messages.StartContainerResponse()

    async def StopContainer(self, request: Any) -> Any:
        with ignored_if_missing():
            await self._engine.call(lambda client: client.stop(request.container_id, timeout=request.timeout))
        return messages.StopContainerResponse()

    async def RemoveContainer(self, request: Any) -> Any:
        await self._logs.finish(request.container_id)
        await self._engine.remove(request.container_id)
        return messages.RemoveContainerResponse()

    async def ListContainers(self, request: Any) -> Any:
        return messages.ListContainersResponse(containers=await self._list(request.filter))

    async def _list(self, wanted: Any) -> list[dict[str, Any]]:
        found = [
            {
                **describe(container["Labels"]),
                "id": container["Id"],
                "pod_sandbox_id": container["Labels"][SANDBOX_ID_LABEL],
                "image": {"image": container["Image"]},
                "image_ref": container["ImageID"],
                "image_id": container["ImageID"],
                "state": await self._read_state(container),
                "created_at": container["Created"] * 10**9,
            }
            for container in await self._engine.list({TYPE_LABEL: CONTAINER_TYPE, **wanted.label_selector})
        ]
        return select(wanted, found)

    async def _read_state(self, listed: dict[str, Any]) -> int:
        """Docker's list does not contain whether a container failed to start."""
        state = convert_state(listed["State"])
        if state == cri.CONTAINER_CREATED:
            async for container in self._engine.inspect_all([listed]):
                state = convert_status(container, None)["state"]
        return state

    async def ContainerStatus(self, request: Any) -> Any:
        container = await self._engine.inspect(request.container_id)
        status = convert_status(container, await self._engine.find_image(container["Image"]))
        if status["state"] == cri.CONTAINER_EXITED:
            await self._logs.finish(container["Id"])  # the kubelet may read the log now
        return messages.ContainerStatusResponse(status=status)

    async def UpdateContainerResources(self, request: Any) -> Any:
        limits = request.linux
        wanted = {
            "cpu_shares": limits.cpu_shares,
            "cpu_quota": limits.cpu_quota,
            "cpu_period": limits.cpu_period,
            "cpuset_cpus": limits.cpuset_cpus,
            "cpuset_mems": limits.cpuset_mems,
            "mem_limit": limits.memory_limit_in_bytes,
            "memswap_limit": limits.memory_limit_in_bytes,
        }
        changed = {name: value for name, value in wanted.items() if value}
        await self._engine.call(lambda client: client.update_container(request.container_id, **changed))
        return messages.UpdateContainerResourcesResponse()

    async def ReopenContainerLog(self, request: Any) -> Any:
        container = await self._engine.inspect(request.container_id)
        open_target(Path(container["Config"]["Labels"][LOG_PATH_LABEL]))
        return messages.ReopenContainerLogResponse()

    async def ContainerStats(self, request: Any) -> Any:
        container = await self._engine.inspect(request.container_id)
        return messages.ContainerStatsResponse(stats=await asyncio.to_thread(self._read_usage, container))

    async def ListContainerStats(self, request: Any) -> Any:
        listed = [{"Id": c["id"]} for c in await self._list(request.filter) if c["state"] == cri.CONTAINER_RUNNING]
        running = [container async for container in self._engine.inspect_all(listed)]
        stats = await asyncio.to_thread(lambda: [self._read_usage(container) for container in running])
        return messages.ListContainerStatsResponse(stats=stats)

    def _read_usage(self, container: dict[str, Any]) -> dict[str, Any]:
        attributes = {"id": container["Id"], **describe(container["Config"]["Labels"])}
        group = _locate_group(container["HostConfig"]["CgroupParent"] or DEFAULT_PARENT, container["Id"])
        return read_usage(attributes, group, container["GraphDriver"]["Data"].get("UpperDir", ""), self._groups)


def _locate_group(parent: str, container_id: str) -> str:
    """Returns the container's cgroup. If systemd creates the groups, `parent` is the name of a slice."""
    if not is_slice(parent):
        return f"{parent}/{container_id}"
    path = locate_slice(parent.removesuffix(".slice").replace("-", "/"))
    return f"{path}/docker-{container_id}.scope"
