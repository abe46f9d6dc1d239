"""The DRA drivers that are registered on this node.

    register      the kubelet calls the driver for the claims of pods, and follows the health of its devices
    unregister    after 30 s without the driver, the kubelet deletes its ResourceSlices, so that no new pod gets devices
    kubelet starts     no driver is registered yet: deletes all ResourceSlices of the node. The drivers create them again

`volumes.plugin_registration` finds the drivers. During an update, two processes of a driver can be registered. The kubelet
uses the latest one.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Any

import grpc.aio

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCE_SLICES
from k8sfromscratch.client import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.components.kubelet.decisions.prepared_claims import PreparedClaim, PreparedDevice
from k8sfromscratch.components.kubelet.volumes.plugin_registration import PluginInfo, RegistrationFailed
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.node_interfaces.dra.messages import HEALTH_SERVICE, SERVICES, health_messages, messages

log = logging.getLogger(__name__)

CALL_TIMEOUT_S = 45.0
WIPE_DELAY_S = 30.0
"""Time for a driver to come back, for example after an update. Upstream uses the same values."""
RETRY_FIRST_S, RETRY_MAX_S = 1.0, 300.0
HEALTH_RETRY_S = 5.0

DeviceName = tuple[str, str, str]
"""(driver, pool, device)."""
HEALTHY, UNHEALTHY, UNKNOWN = "Healthy", "Unhealthy", "Unknown"
_HEALTH = {health_messages.HEALTHY: HEALTHY, health_messages.UNHEALTHY: UNHEALTHY}
MESSAGE_BYTES_MAX = 1024


def describe_report(report: Any) -> dict[str, str]:
    """Returns the fields of a ResourceHealth for a driver's DeviceHealth."""
    message = report.message
    if len(encoded := message.encode()) > MESSAGE_BYTES_MAX:
        message = encoded[: MESSAGE_BYTES_MAX - 3].decode(errors="ignore") + "..."
    return {"health": _HEALTH.get(report.health, UNKNOWN)} | ({"message": message} if message else {})


class ClaimFailed(Exception):
    """The devices of a claim cannot be prepared or released. The text is that of upstream's events."""


class DraDriver:
    """A connection to one process of a driver. Must be created in a running event loop."""

    def __init__(self, plugin: PluginInfo) -> None:
        self.plugin = plugin
        self._channel = SocketChannel(plugin.endpoint)
        self._service = next(path for version, path in SERVICES.items() if version in plugin.versions)

    async def prepare(self, claim: PreparedClaim) -> tuple[PreparedDevice, ...]:
        """Makes the claim's devices available on the node. Raises ClaimFailed."""
        answer = await self._call("NodePrepareResources", claim)
        return tuple(
            PreparedDevice(d.pool_name, d.device_name, tuple(d.request_names), tuple(d.cdi_device_ids))
            for d in answer.devices
        )

    async def unprepare(self, claim: PreparedClaim) -> None:
        """Reverts `prepare`. Raises ClaimFailed."""
        await self._call("NodeUnprepareResources", claim)

    async def watch_health(self) -> Any:
        """Yields the health of all devices each time that it changes. Raises grpc.aio.AioRpcError."""
        request, response = health_messages.NodeWatchResourcesRequest(), health_messages.NodeWatchResourcesResponse
        async for answer in self._channel.stream(f"/{HEALTH_SERVICE}/NodeWatchResources", request, response):
            yield answer.devices

    async def close(self) -> None:
        await self._channel.close()

    async def _call(self, method: str, claim: PreparedClaim) -> Any:
        """Returns the answer for the claim."""
        request = getattr(messages, f"{method}Request")(
            claims=[{"namespace": claim.namespace, "uid": claim.uid, "name": claim.name}]
        )
        response = getattr(messages, f"{method}Response")
        try:
            answer = await self._channel.call(f"/{self._service}/{method}", request, response, CALL_TIMEOUT_S)
        except grpc.aio.AioRpcError as error:
            code = error.code().name.title().replace("_", "")
            raise ClaimFailed(f"{method}: rpc error: code = {code} desc = {error.details()}") from error
        if claim.uid not in answer.claims:
            raise ClaimFailed(f"{method} skipped 1 ResourceClaims")
        found = answer.claims[claim.uid]
        if found.error:
            raise ClaimFailed(f"{method} failed for ResourceClaim {claim.name}: {found.error}")
        return found


class DraDrivers:
    """All drivers of the node. Implements `volumes.plugin_registration.PluginHandler`."""

    def __init__(self, client: Client, node: Callable[[], Object | None]) -> None:
        """`node` returns this node's object, or None if it is not registered yet."""
        self._client, self._node = client, node
        self._drivers: dict[str, list[DraDriver]] = {}
        """The processes of each driver. The last one registered last."""
        self._health: dict[DeviceName, dict[str, str]] = {}
        self._wipes: dict[str, asyncio.Task[None]] = {}
        self._watches: dict[str, asyncio.Task[None]] = {}
        self._tasks: asyncio.TaskGroup | None = None
        self._is_running = asyncio.Event()
        self.on_health: Callable[[set[DeviceName]], None] = lambda devices: None
        """Receives the devices whose health has changed."""

    def get(self, name: str) -> DraDriver:
        """Raises ClaimFailed if the driver is not registered."""
        if name not in self._drivers:
            raise ClaimFailed(f"DRA driver {name} is not registered")
        return self._drivers[name][-1]

    def health_of(self, driver: str, pool: str, device: str) -> dict[str, str]:
        return self._health.get((driver, pool, device), {"health": UNKNOWN})

    async def run(self) -> None:
        async with asyncio.TaskGroup() as self._tasks:
            self._is_running.set()
            await self._wipe("")
            await asyncio.Event().wait()

    async def close(self) -> None:
        for driver in [driver for drivers in self._drivers.values() for driver in drivers]:
            await driver.close()

    # For `plugin_registration`

    async def register(self, plugin: PluginInfo) -> None:
        """Raises RegistrationFailed."""
        if not any(version in SERVICES for version in plugin.versions):
            raise RegistrationFailed(
                f"none of the versions {list(plugin.versions)} are supported: the kubelet supports {', '.join(SERVICES)}"
            )
        await self._is_running.wait()
        await self._remove(plugin)
        self._drivers.setdefault(plugin.name, []).append(DraDriver(plugin))
        if (wipe := self._wipes.pop(plugin.name, None)) is not None:
            wipe.cancel()
        self._follow_health(plugin.name)

    async def unregister(self, plugin: PluginInfo) -> None:
        await self._remove(plugin)
        self._follow_health(plugin.name)
        if plugin.name not in self._drivers and plugin.name not in self._wipes:
            assert self._tasks is not None, "drivers register only while run() runs"
            self._wipes[plugin.name] = self._tasks.create_task(self._wipe_later(plugin.name))

    async def _remove(self, plugin: PluginInfo) -> None:
        """Removes the process at this endpoint, if it is known."""
        drivers = self._drivers.pop(plugin.name, [])
        kept = [driver for driver in drivers if driver.plugin.endpoint != plugin.endpoint]
        if kept:
            self._drivers[plugin.name] = kept
        for driver in drivers:
            if driver not in kept:
                await driver.close()

    # ResourceSlices

    async def _wipe_later(self, name: str) -> None:
        await asyncio.sleep(WIPE_DELAY_S)
        await self._wipe(name)
        self._wipes.pop(name, None)

    async def _wipe(self, name: str) -> None:
        """Deletes the ResourceSlices of this node, only those of one driver unless the name is empty."""
        pause_s = RETRY_FIRST_S
        while True:
            node = self._node()
            try:
                if node is not None:
                    selector = f"spec.nodeName={node['metadata']['name']}" + (f",spec.driver={name}" if name else "")
                    await self._client.delete_collection(RESOURCE_SLICES, field_selector=selector)
                    return
            except (ApiError, TransportError) as error:
                log.warning("cannot delete the ResourceSlices of %s yet: %s", name or "this node", error)
            await asyncio.sleep(pause_s)
            pause_s = backoff_s(pause_s, RETRY_MAX_S)

    # Health

    def _follow_health(self, name: str) -> None:
        """Follows the health of the devices of the latest process of a driver."""
        if (watch := self._watches.pop(name, None)) is not None:
            watch.cancel()
        driver = self._drivers[name][-1] if name in self._drivers else None
        if driver is None or HEALTH_SERVICE not in driver.plugin.versions:
            self._set_health(name, ())
        else:
            assert self._tasks is not None, "drivers register only while run() runs"
            self._watches[name] = self._tasks.create_task(self._watch_health(name, driver))

    async def _watch_health(self, name: str, driver: DraDriver) -> None:
        while True:
            try:
                async for devices in driver.watch_health():
                    self._set_health(name, devices)
            except grpc.aio.AioRpcError as error:
                log.warning("driver %s does not report the health of its devices: %s", name, error.details())
            self._set_health(name, ())
            await asyncio.sleep(HEALTH_RETRY_S)

    def _set_health(self, driver: str, devices: Sequence[Any]) -> None:
        new = {(driver, d.device.pool_name, d.device.device_name): describe_report(d) for d in devices}
        old = {device: health for device, health in self._health.items() if device[0] == driver}
        for device in old:
            del self._health[device]
        self._health |= new
        changed = {device for device in old.keys() | new.keys() if old.get(device) != new.get(device)}
        if changed:
            self.on_health(changed)
