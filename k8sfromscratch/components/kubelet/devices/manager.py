"""Allocates the devices of device plugins to containers.

    plugin ─► Register ─► ListAndWatch ─► DeviceTable ─► capacity and allocatable resources of the node
    admission of a pod ─► GetPreferredAllocation, Allocate ─► DeviceTable ─► checkpoint file
    start of a container ─► PreStartContainer ─► devices, mounts, variables and annotations for the runtime

`core.containers.device_allocations` selects the devices. Their containers keep them if the plugin or the kubelet
restarts. After a restart of the machine, a container starts only when the plugin reports its devices again.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Set
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import is_extended
from k8sfromscratch.component_base.grpc.server import Rejected, serve_socket
from k8sfromscratch.components.kubelet.devices.decisions.checkpoint import (
    InvalidCheckpoint,
    decode_checkpoint,
    encode_checkpoint,
)
from k8sfromscratch.components.kubelet.devices.plugin_client import PluginClient, PluginFailed
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.core.containers.device_allocations import (
    Choice,
    DeviceCount,
    DevicesUnavailable,
    DeviceTable,
    Owner,
    requested_devices,
)
from k8sfromscratch.core.containers.runtime_config import ContainerDevices, Device, Mount
from k8sfromscratch.core.node_resources.hints import Nodes
from k8sfromscratch.linux.durable_files import replace_file
from k8sfromscratch.node_interfaces.device_plugins.messages import VERSION, messages

log = logging.getLogger(__name__)

SOCKET, CHECKPOINT = "kubelet.sock", "kubelet_internal_checkpoint"
REMOVE_S = 300.0
"""Time after which the node no longer has the devices of a plugin that has ended. Upstream uses the same value."""


class DeviceManager:
    """All device plugins of the node. `directory` is /var/lib/kubelet/device-plugins."""

    def __init__(self, directory: Path, boot_id: str, measurements: Measurements) -> None:
        self._measurements = measurements
        self._directory = directory
        self._boot_id = self._saved_boot_id = boot_id
        self._table = DeviceTable()
        self._unconfirmed: set[str] = set()
        """Resources whose plugins have not reported their devices since the machine started."""
        self._plugins: dict[str, PluginClient] = {}
        """The running plugins by resource."""
        self._watches: dict[str, asyncio.Task[None]] = {}
        """For each resource the task that follows its plugin, or that later removes its devices."""
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """Held while a device of a resource is selected and allocated. A plugin that hangs delays no other one."""
        self._tasks: asyncio.TaskGroup | None = None
        self.on_change: Callable[[Mapping[str, DeviceCount]], None] = lambda counts: None
        """Receives the number of devices by resource."""

    def table(self) -> DeviceTable:
        return self._table

    def load(self) -> None:
        """Reads the allocations of the previous kubelet. Must be called before the first pod is admitted."""
        path = self._directory / CHECKPOINT
        try:
            self._table, boot_id = decode_checkpoint(path.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, InvalidCheckpoint) as error:
            log.error("cannot read %s, so the devices of running containers are unknown: %s", path, error)
            return
        if boot_id not in ("", self._boot_id):
            self._unconfirmed, self._saved_boot_id = set(self._table.counts()), boot_id
        self.on_change(self._table.counts())

    async def run(self) -> None:
        """Accepts plugins until canceled. Deletes the sockets of all plugins, so that they register again."""
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o750)
        for path in self._directory.iterdir():
            if path.name != CHECKPOINT and not path.is_dir():
                path.unlink()
        register = {"Register": (self._register, messages.RegisterRequest)}
        async with asyncio.TaskGroup() as self._tasks:
            for resource in self._table.counts():
                self._watches[resource] = self._tasks.create_task(self._remove_later(resource))
            async with serve_socket(self._directory / SOCKET, {f"{VERSION}.Registration": register}):
                await asyncio.Event().wait()

    # Plugins

    async def _register(self, request: Any) -> Any:
        resource = request.resource_name
        self._measurements.device_plugins.labels(resource).inc()
        if request.version != VERSION:
            raise Rejected(
                StatusCode.UNKNOWN,
                f'requested API version "{request.version}" is not supported by kubelet. Supported version is'
                f' ["{VERSION}"]',
            )
        if not is_extended(resource):
            raise Rejected(StatusCode.UNKNOWN, f'the ResourceName "{resource}" is invalid')
        assert self._tasks is not None, "plugins register only while run() runs"
        plugin = PluginClient(str(self._directory / request.endpoint))
        try:
            await plugin.connect()
        except PluginFailed as error:
            log.warning("the device plugin for %s cannot register: %s", resource, error)
            raise Rejected(StatusCode.UNKNOWN, str(error)) from error
        log.info("device plugin for %s registered", resource)
        if resource in self._watches:
            self._watches[resource].cancel()
        self._plugins[resource] = plugin
        self._watches[resource] = self._tasks.create_task(self._follow(resource, plugin))
        return messages.Empty()

    async def _follow(self, resource: str, plugin: PluginClient) -> None:
        """Keeps the devices of a plugin current. Is canceled if another plugin for the resource registers."""
        try:
            async for devices in plugin.watch_devices():
                self._table.set_devices(resource, devices)
                self._unconfirmed.discard(resource)
                self._note_change()
            log.warning("the device plugin for %s has ended", resource)
        except PluginFailed as error:
            log.warning("the device plugin for %s has ended: %s", resource, error)
        finally:
            await plugin.close()
        del self._plugins[resource]
        self._table.set_unhealthy(resource)
        self._note_change()
        await self._remove_later(resource)

    async def _remove_later(self, resource: str) -> None:
        await asyncio.sleep(REMOVE_S)
        self._table.set_devices(resource, ())
        self._note_change()

    def _note_change(self) -> None:
        if not self._unconfirmed:
            self._saved_boot_id = self._boot_id
        self._save()
        self.on_change(self._table.counts())

    def _save(self) -> None:
        path = self._directory / CHECKPOINT
        try:
            replace_file(path, encode_checkpoint(self._table, self._saved_boot_id))
        except OSError as error:
            log.error("cannot write %s: %s", path, error)

    # Pods

    def manages(self, resource: str) -> bool:
        """Returns whether this node has, or had, devices of a plugin for the resource."""
        return resource in self._table.counts()

    def has_requests(self, pod: Object) -> bool:
        """Returns whether a container of the pod requests devices of a plugin."""
        return any(requested_devices(pod, container, self._table.counts()) for container in spec.all_containers(pod))

    async def allocate(self, pod: Object, container: Object, nodes: Nodes | None = None) -> None:
        """Allocates the devices of a container, preferably near these NUMA nodes. Keeps those that it has already.

        Raises DevicesUnavailable or PluginFailed.
        """
        for resource, size in requested_devices(pod, container, self._table.counts()).items():
            owner = Owner(pod["metadata"]["uid"], container["name"], resource)
            async with self._locks[resource]:
                reusable = self._table.find_reusable(pod, container, resource)
                choice = self._table.choose(owner, size, reusable, nodes)
                if choice is not None:
                    await self._allocate_choice(owner, choice)
                    self._save()

    async def _allocate_choice(self, owner: Owner, choice: Choice) -> None:
        plugin = self._plugins.get(owner.resource)
        if plugin is None:
            raise DevicesUnavailable(f"unknown Device Plugin {owner.resource}")
        with self._measurements.device_allocation_s.labels(owner.resource).time():
            devices = await plugin.select(choice)
            answer = await plugin.allocate(devices)
        self._table.allocate(owner, devices, answer)

    def release(self, pod_uids: Set[str]) -> None:
        """Makes the devices of ended pods available to others."""
        if any(owner.pod_uid in pod_uids for owner in self._table.allocations):
            self._table.release(pod_uids)
            self._save()

    def list_pods(self) -> set[str]:
        """Returns the UIDs of the pods with devices."""
        return {owner.pod_uid for owner in self._table.allocations}

    async def prepare(self, pod: Object, container: Object) -> ContainerDevices:
        """Returns what the runtime must add to a container for its devices.

        Raises DevicesUnavailable or PluginFailed.
        """
        uid, name = pod["metadata"]["uid"], container["name"]
        requested = requested_devices(pod, container, self._table.counts())
        if any(Owner(uid, name, resource) not in self._table.allocations for resource in requested):
            # An earlier kubelet admitted the pod, and its file is lost.
            for each in [*spec.init_containers(pod), *spec.regular_containers(pod)]:
                await self.allocate(pod, each)
        answers = []
        for resource, allocation in self._table.of_container(uid, name).items():
            if resource in self._unconfirmed:
                raise DevicesUnavailable(f"no healthy devices present; cannot allocate unhealthy devices {resource}")
            plugin = self._plugins.get(resource)
            if plugin is not None:
                await plugin.prepare_start(list(allocation.devices))
            answers.append(messages.ContainerAllocateResponse.FromString(allocation.answer))
        return _merge(answers)


def _merge(answers: Collection[Any]) -> ContainerDevices:
    """Combines the answers of several plugins. If they contradict each other, the first one applies."""
    variables: dict[str, str] = {}
    annotations: dict[str, str] = {}
    mounts: dict[str, Mount] = {}
    devices: dict[str, Device] = {}
    for answer in answers:
        variables = {**answer.envs, **variables}
        annotations = {**answer.annotations, **annotations}
        for mount in answer.mounts:
            mounts.setdefault(mount.container_path, Mount(mount.container_path, mount.host_path, mount.read_only))
        for device in answer.devices:
            devices.setdefault(
                device.container_path, Device(device.container_path, device.host_path, device.permissions)
            )
    names = dict.fromkeys(device.name for answer in answers for device in answer.cdi_devices)
    return ContainerDevices(variables, tuple(mounts.values()), tuple(devices.values()), annotations, tuple(names))
