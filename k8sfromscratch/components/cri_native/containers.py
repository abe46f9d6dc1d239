"""CRI's methods for containers."""

import asyncio
import signal
from collections.abc import Sequence
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_native.container_config import DEFAULT_GROUP, build_container, build_limits
from k8sfromscratch.components.cri_native.launcher import Launcher, attach
from k8sfromscratch.components.cri_native.records import CONTAINERS, SANDBOXES, Records, RuntimeRecord, describe
from k8sfromscratch.linux.cgroup_usage import GroupReader
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.frames import REOPEN_LOG
from k8sfromscratch.native_runtime.images import ImageStore
from k8sfromscratch.native_runtime.specification import encode
from k8sfromscratch.native_runtime.tasks import CONFIG
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cdi_devices import add_cdi_devices
from k8sfromscratch.node_interfaces.cri.container_usage import read_usage
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.requests import check_container, describe_mounts, select

EXIT_POLL_S = 0.01
SIGNAL_CHARACTERS_MAX = 32
KILL_TIMEOUT_S = 60.0


class Containers:
    def __init__(
        self,
        records: Records,
        launcher: Launcher,
        store: ImageStore,
        image_mounts: ImageMounts,
        cdi_directories: Sequence[str],
    ) -> None:
        self._records, self._launcher, self._store = records, launcher, store
        self._image_mounts, self._cdi_directories = image_mounts, cdi_directories
        self._groups = GroupReader()

    async def CreateContainer(self, request: Any) -> Any:
        check_container(request.config)
        sandbox = self._records.get(SANDBOXES, request.pod_sandbox_id)
        await self._image_mounts.resolve(request.config, sandbox.id)
        record = await asyncio.to_thread(self._create, request.config, request.sandbox_config, sandbox)
        return messages.CreateContainerResponse(container_id=record.id)

    def _create(self, config: Any, pod: Any, sandbox: RuntimeRecord) -> RuntimeRecord:
        mounts = describe_mounts(config)  # without those of devices
        image = self._store.find(config.image.image)
        if image is None:
            raise Rejected(StatusCode.NOT_FOUND, f"image {config.image.image!r} not found")
        image = self._store.complete(image)
        target = self._find_target(config.linux.security_context.namespace_options, sandbox)
        with self._records.new_directory(CONTAINERS) as directory:
            group = f"{pod.linux.cgroup_parent or DEFAULT_GROUP}/{directory.name}"
            add_cdi_devices(config, self._cdi_directories)
            container = build_container(config, pod, sandbox, image, self._store, group, target)
            (directory / CONFIG).write_text(encode(container))
            return self._records.add(
                CONTAINERS,
                directory,
                describe(config),
                group=group,
                sandbox_id=sandbox.id,
                image=config.image.image,
                image_name=next(iter(image.names), config.image.image),
                image_ref=next(iter(image.digests), image.id),
                image_id=image.id,
                layers=image.layers,
                log=container.log,
                mounts=mounts,
                stop_signal=(image.config.get("StopSignal") or "SIGTERM")[:SIGNAL_CHARACTERS_MAX],
            )

    def _find_target(self, options: Any, sandbox: RuntimeRecord) -> ProcessId | None:
        """Returns the process whose process namespace the container joins."""
        if options.pid == cri.NAMESPACE_POD:
            return sandbox.require_process()
        if options.pid != cri.NAMESPACE_TARGET:
            return None
        return self._records.get(CONTAINERS, options.target_id).require_process()

    async def StartContainer(self, request: Any) -> Any:
        container = self._records.get(CONTAINERS, request.container_id)
        if container.read_state() != cri.CONTAINER_CREATED:
            raise Rejected(StatusCode.FAILED_PRECONDITION, f"container {container.id!r} was already started")
        (await self._launcher.start("container", container.directory)).close()
        return messages.StartContainerResponse()

    async def StopContainer(self, request: Any) -> Any:
        for container in self._records.find(CONTAINERS, request.container_id):
            await self.stop(container, request.timeout)
        return messages.StopContainerResponse()

    async def stop(self, container: RuntimeRecord, grace_s: float) -> None:
        """Sends the image's signal, and SIGKILL after the grace period. Returns after the end of the container."""
        if container.read_state() != cri.CONTAINER_RUNNING or container.running is None:
            return
        process = container.running.process
        if grace_s > 0:
            process.send_signal(_parse_signal(container.own["stop_signal"]))
            if await _has_ended(container, grace_s):
                return
        process.send_signal(signal.SIGKILL)
        if not await _has_ended(container, KILL_TIMEOUT_S):
            raise Rejected(StatusCode.DEADLINE_EXCEEDED, f"container {container.id!r} does not end after SIGKILL")

    async def RemoveContainer(self, request: Any) -> Any:
        for container in self._records.find(CONTAINERS, request.container_id):
            await self.remove(container)
        return messages.RemoveContainerResponse()

    async def remove(self, container: RuntimeRecord) -> None:
        await self.stop(container, 0)
        await asyncio.to_thread(self._records.delete, CONTAINERS, container.id)

    async def ListContainers(self, request: Any) -> Any:
        return messages.ListContainersResponse(containers=self._list(request.filter))

    def _list(self, wanted: Any) -> list[dict[str, Any]]:
        found = self._records.list(CONTAINERS, wanted.label_selector)
        return select(
            wanted,
            (
                {**_describe(c), "image": {"image": c.own["image"]}, "pod_sandbox_id": c.own["sandbox_id"]}
                for c in found
            ),
        )

    async def ContainerStatus(self, request: Any) -> Any:
        container = self._records.get(CONTAINERS, request.container_id)
        status = {**_describe(container), "log_path": container.own["log"], "mounts": container.own.get("mounts")}
        if container.running is not None:
            status["started_at"] = container.running.started_ns
        if end := container.exit:
            status |= {
                "finished_at": end.finished_ns,
                "exit_code": end.code,
                "reason": end.reason,
                "message": end.message,
            }
        return messages.ContainerStatusResponse(status=status)

    async def UpdateContainerResources(self, request: Any) -> Any:
        container = self._records.get(CONTAINERS, request.container_id)
        if container.read_state() != cri.CONTAINER_RUNNING:
            raise Rejected(StatusCode.FAILED_PRECONDITION, f"container {container.id!r} does not run")
        try:
            await asyncio.to_thread(ControlGroup(container.group).update, build_limits(request.linux))
        except OSError as error:
            raise Rejected(StatusCode.UNKNOWN, f"the limits were not changed: {error}") from error
        return messages.UpdateContainerResourcesResponse()

    async def ReopenContainerLog(self, request: Any) -> Any:
        container = self._records.get(CONTAINERS, request.container_id)
        if container.read_state() != cri.CONTAINER_RUNNING:
            raise Rejected(StatusCode.FAILED_PRECONDITION, f"container {container.id!r} is not running")
        try:
            connection = await attach(container.directory)
        except OSError as error:
            raise Rejected(StatusCode.UNKNOWN, f"the log was not reopened: {error}") from error
        try:
            await connection.send(REOPEN_LOG)
            async for kind, problem in connection.messages():
                if kind == REOPEN_LOG and problem:
                    raise Rejected(StatusCode.UNKNOWN, f"the log was not reopened: {problem.decode()}")
                if kind == REOPEN_LOG:
                    break
        finally:
            connection.close()
        return messages.ReopenContainerLogResponse()

    async def ContainerStats(self, request: Any) -> Any:
        container = self._records.get(CONTAINERS, request.container_id)
        return messages.ContainerStatsResponse(stats=await asyncio.to_thread(self._read_usage, container))

    async def ListContainerStats(self, request: Any) -> Any:
        listed = self._list(request.filter)
        running = [self._records.get(CONTAINERS, c["id"]) for c in listed if c["state"] == cri.CONTAINER_RUNNING]
        stats = await asyncio.to_thread(lambda: [self._read_usage(container) for container in running])
        return messages.ListContainerStatsResponse(stats=stats)

    def _read_usage(self, container: RuntimeRecord) -> dict[str, Any]:
        attributes = {"id": container.id, **container.shared}
        return read_usage(attributes, container.group, str(container.directory / "upper"), self._groups)


def _describe(container: RuntimeRecord) -> dict[str, Any]:
    """Returns the fields that the list and the status of containers share."""
    return {
        **container.shared,
        "id": container.id,
        "state": container.read_state(),
        "created_at": container.created_ns,
        "image": {"image": container.own["image_name"]},
        "image_ref": container.own["image_ref"],
        "image_id": container.own["image_id"],
    }


def _parse_signal(name: str) -> int:
    """Parses the signal of an image: `SIGQUIT`, `QUIT` or `3`. Returns SIGTERM for all other texts."""
    numbers = {str(number): number for number in range(1, signal.NSIG)}
    named = signal.Signals.__members__.get(f"SIG{name.upper().removeprefix('SIG')}")
    return numbers.get(name.lstrip("0")) or named or signal.SIGTERM


async def _has_ended(container: RuntimeRecord, timeout_s: float) -> bool:
    """Waits until the supervisor has recorded the exit code. Returns whether it did so in time."""
    try:
        async with asyncio.timeout(timeout_s):
            while container.read_state() == cri.CONTAINER_RUNNING:
                await asyncio.sleep(EXIT_POLL_S)
    except TimeoutError:
        return container.read_state() != cri.CONTAINER_RUNNING
    return True
