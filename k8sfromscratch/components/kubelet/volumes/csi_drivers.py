"""The CSI drivers that are registered on this node, and what the API says about them.

    register    NodeGetInfo ─► Node: annotation and topology labels ─► CSINode: entry of the driver
    unregister  removes the annotation and the entry. The labels stay.

`plugin_registration` finds the drivers, and `csi_volumes` uses them. `components.kubelet.decisions.csi_node` describes the objects.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable

from k8sfromscratch.api.errors import ApiError, NotFound
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import CSI_NODES, NODES
from k8sfromscratch.client import Client, Informer
from k8sfromscratch.client.retry import retry_on_conflict
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.decisions import csi_node
from k8sfromscratch.components.kubelet.decisions.csi_node import DriverOnNode, TopologyCollision
from k8sfromscratch.components.kubelet.volumes.plugin_registration import PluginInfo, RegistrationFailed
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.node_interfaces.csi.driver import Driver, DriverError

log = logging.getLogger(__name__)

NODE_CHECK_S = 1.0
"""Interval of the check whether the node object was created again. The check reads only memory."""


class CsiDrivers:
    def __init__(self, client: Client, env: Env, node: Callable[[], Object | None], csi_drivers: Informer) -> None:
        """`node` returns this node's object, or None if it is not registered yet. `csi_drivers` watches the CSIDriver
        objects.
        """
        self._client, self._env, self._node, self._csi_drivers = client, env, node, csi_drivers
        self._drivers: dict[str, Driver] = {}
        self._reports: dict[str, DriverOnNode] = {}
        self._has_csi_node = asyncio.Event()
        self._writing = asyncio.Lock()

    def get(self, name: str) -> Driver:
        """Raises ConfigError if no driver has this name. Drivers can register again at any time."""
        if name not in self._drivers:
            raise ConfigError(f"driver name {name} not found in the list of registered CSI drivers")
        return self._drivers[name]

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._keep_entries())
            tasks.create_task(self._update_limits(tasks))

    async def _keep_entries(self) -> None:
        """Creates the CSINode, and writes all entries again if the node object was deleted and created again."""
        uid = ""
        while True:
            node = self._node()
            if node is not None and node["metadata"]["uid"] != uid:
                try:
                    await self._publish(self._reports.values())
                    uid = node["metadata"]["uid"]
                    self._has_csi_node.set()
                except (ApiError, TransportError, TopologyCollision) as error:
                    log.warning("cannot write the CSINode: %s", error)
            await asyncio.sleep(NODE_CHECK_S)

    async def _update_limits(self, tasks: asyncio.TaskGroup) -> None:
        """Reads the number of volumes again that fit on the node, as often as the CSIDriver requests it."""
        read_at: dict[str, float] = {}
        while True:
            now_s = self._env.clock.monotonic()
            for name in self._drivers:
                period_s = self.find_limit_period_s(name)
                if period_s and now_s - read_at.setdefault(name, now_s) >= period_s:
                    read_at[name] = now_s
                    tasks.create_task(self.update_limit(name))
            await asyncio.sleep(NODE_CHECK_S)

    def find_limit_period_s(self, name: str) -> int:
        """Returns how often the CSIDriver requests that the limit is read again, or 0 if the limit never changes."""
        spec = spec_of(self._csi_drivers.store.get(name) or {})
        return int(spec.get("nodeAllocatableUpdatePeriodSeconds") or 0)

    async def update_limit(self, name: str) -> None:
        """Reads the number of volumes again that fit on the node. Logs errors."""
        if name not in self._drivers:
            return
        try:
            self._reports[name] = await _read_report(name, self._drivers[name])
            await self._publish([self._reports[name]])
        except (DriverError, RegistrationFailed, TopologyCollision, ApiError, TransportError) as error:
            log.warning("cannot update the limit of driver %s: %s", name, error)

    async def close(self) -> None:
        for driver in self._drivers.values():
            await driver.close()

    # For `plugin_registration`

    async def register(self, plugin: PluginInfo) -> None:
        """Raises RegistrationFailed, ApiError or TransportError."""
        if not any(version.removeprefix("v").split(".")[0] == "1" for version in plugin.versions):
            raise RegistrationFailed(
                f"None of the versions specified {list(plugin.versions)} are supported: the kubelet supports CSI 1.x"
            )
        await self._has_csi_node.wait()
        # A restarted driver registers again. The connection to the old process may pause before it connects again.
        driver = Driver(plugin.endpoint)
        try:
            report = await _read_report(plugin.name, driver)
            await self._publish([report])
        except BaseException as error:
            await driver.close()
            if isinstance(error, DriverError | TopologyCollision):
                raise RegistrationFailed(str(error)) from error
            raise
        former = self._drivers.get(plugin.name)
        self._reports[plugin.name] = report
        if former is not None and former.socket_path == plugin.endpoint:
            await driver.close()  # calls of `former` may still run
            return
        self._drivers[plugin.name] = driver
        if former is not None:
            await former.close()

    async def unregister(self, plugin: PluginInfo) -> None:
        """Removes the driver, unless it has registered at another socket since. Raises ApiError or TransportError."""
        driver = self._drivers.get(plugin.name)
        if driver is not None and driver.socket_path != plugin.endpoint:
            return
        if driver is not None:
            del self._drivers[plugin.name], self._reports[plugin.name]
            await driver.close()
        async with self._writing:
            await retry_on_conflict(lambda: self._remove_entries(plugin.name))

    # API objects

    async def _publish(self, drivers: Iterable[DriverOnNode]) -> None:
        async with self._writing:
            await retry_on_conflict(lambda: self._write_entries(list(drivers)))

    async def _write_entries(self, drivers: list[DriverOnNode]) -> None:
        node = await self._read_node()
        found = await self._find_csi_node()
        if found is None:
            found = await self._client.create(CSI_NODES, csi_node.build_csi_node(node))
        for driver in drivers:
            patch = csi_node.build_node_patch(node, driver)
            if patch is not None:
                node = await self._client.patch(NODES, node["metadata"]["name"], patch)
            changed = csi_node.add_driver(found, driver)
            if changed is not None:
                found = await self._client.update(CSI_NODES, changed)

    async def _remove_entries(self, name: str) -> None:
        found = await self._find_csi_node()
        changed = csi_node.remove_driver(found, name) if found is not None else None
        if changed is not None:
            await self._client.update(CSI_NODES, changed)
        node = await self._read_node()
        patch = csi_node.build_node_removal_patch(node, name)
        if patch is not None:
            await self._client.patch(NODES, node["metadata"]["name"], patch)

    async def _read_node(self) -> Object:
        return await self._client.get(NODES, self._node_name())

    async def _find_csi_node(self) -> Object | None:
        """Returns the CSINode. Deletes one that belongs to an earlier node of the same name."""
        node = self._node()
        assert node is not None, "a driver registers only after the node"
        try:
            found = await self._client.get(CSI_NODES, self._node_name())
        except NotFound:
            return None
        owners = {owner["uid"] for owner in found["metadata"].get("ownerReferences") or ()}
        if owners and node["metadata"]["uid"] not in owners:
            await self._client.delete(CSI_NODES, self._node_name(), uid=found["metadata"]["uid"])
            return None
        return found

    def _node_name(self) -> str:
        node = self._node()
        assert node is not None, "a driver registers only after the node"
        return str(node["metadata"]["name"])


async def _read_report(name: str, driver: Driver) -> DriverOnNode:
    """Raises DriverError or RegistrationFailed."""
    info = await driver.call("Node", "NodeGetInfo")
    if not info.node_id:
        raise RegistrationFailed("error adding CSI driver node info: driverNodeID must not be empty")
    return DriverOnNode(name, info.node_id, info.max_volumes_per_node, dict(info.accessible_topology.segments))
