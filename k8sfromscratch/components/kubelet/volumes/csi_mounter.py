"""Calls the node service of CSI drivers: stages, publishes, unpublishes and unstages volumes.

    mount     NodeStageVolume, once for all pods ─► NodePublishVolume for the pod ─► fsGroup
    unmount   NodeUnpublishVolume ─► NodeUnstageVolume in the background, if no other pod uses the volume

Each volume has at most one operation at a time. An operation continues if its caller is canceled, for example because
the pod was deleted. Otherwise, a driver could complete a mount after the kubelet has released the volume.

All calls can be repeated. If an error leaves the state open, the records of `csi_layout` stay, and the volume is released
with the pod.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import field
from functools import partial
from typing import Any
from weakref import WeakValueDictionary

from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.volumes.csi_drivers import CsiDrivers
from k8sfromscratch.components.kubelet.volumes.csi_layout import CsiLayout, CsiVolume
from k8sfromscratch.components.kubelet.volumes.group_ownership import set_group
from k8sfromscratch.components.kubelet.volumes.mount_failure import MountFailure
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.node_interfaces.csi.driver import Driver, DriverError

log = logging.getLogger(__name__)

RELEASE_CHECK_S = 30.0
"""Interval in which volumes without pods are unstaged. It is also the pause after a failure."""


@record
class MountRequest:
    """A volume for one pod, with the fields of the driver's requests."""

    volume: CsiVolume
    uid: str
    capability: Mapping[str, Any]
    must_stage: bool = False
    is_read_only: bool = False
    publish_context: Mapping[str, str] = field(default_factory=dict)
    attributes: Mapping[str, str] = field(default_factory=dict)
    """The driver's own attributes of the volume."""
    pod_attributes: Mapping[str, str] = field(default_factory=dict)
    stage_secrets: Mapping[str, str] = field(default_factory=dict)
    publish_secrets: Mapping[str, str] = field(default_factory=dict)
    group: int | None = None
    """The kubelet gives the files to this group."""
    group_only_on_mismatch: bool = False


class CsiMounter:
    def __init__(self, layout: CsiLayout, drivers: CsiDrivers, on_release: Callable[[], None]) -> None:
        """`on_release` is called after a volume was unstaged."""
        self._layout, self._drivers, self._on_release = layout, drivers, on_release
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._operations: set[asyncio.Task[Exception | None]] = set()
        self._staged: set[str] = set()
        """The volumes that this process has staged. After a restart, the first mount stages a volume again."""
        self._released = asyncio.Event()

    async def run(self) -> None:
        """Unstages volumes that no pod uses, including those of an earlier kubelet."""
        while True:
            self._released.clear()
            for volume in self._layout.staged():
                if not self._layout.is_used(volume) and not self._is_busy(volume):
                    self._start(volume, partial(self._release, volume))
            try:
                async with asyncio.timeout(RELEASE_CHECK_S):
                    await self._released.wait()
            except TimeoutError:
                continue

    def _is_busy(self, volume: CsiVolume) -> bool:
        """A lock can exist without an operation: the traceback of an exception that somebody keeps refers to it."""
        lock = self._locks.get(volume.unique_name)
        return lock is not None and lock.locked()

    async def close(self) -> None:
        """Cancels all operations. The next kubelet repeats them."""
        for operation in self._operations:
            operation.cancel()
        await asyncio.gather(*self._operations, return_exceptions=True)

    async def mount(self, request: MountRequest) -> None:
        """Raises MountFailure."""
        await self._finish(request.volume, partial(self._mount, request))

    async def expand(self, request: MountRequest, size_bytes: int, secrets: Mapping[str, str]) -> None:
        """Extends a mounted volume on this node. Raises ConfigError, DriverError or OSError."""
        await self._finish(request.volume, partial(self._expand, request, size_bytes, secrets))

    async def unmount(self, volume: CsiVolume, uid: str) -> None:
        """Raises ConfigError, DriverError or OSError."""
        await self._finish(volume, partial(self._unmount, volume, uid))

    # Operations

    async def _finish(self, volume: CsiVolume, run: Callable[[], Awaitable[None]]) -> None:
        """Waits for an operation. If this call is canceled, an operation that has begun continues."""
        operation = self._start(volume, run)
        try:
            problem = await asyncio.shield(operation.task)
        except asyncio.CancelledError:
            if not operation.has_begun:
                operation.task.cancel()
            raise
        if problem is not None:
            raise problem

    def _start(self, volume: CsiVolume, run: Callable[[], Awaitable[None]]) -> "_Operation":
        operation = _Operation(volume, run, self._locks.setdefault(volume.unique_name, asyncio.Lock()))
        self._operations.add(operation.task)
        operation.task.add_done_callback(self._operations.discard)
        return operation

    async def _mount(self, request: MountRequest) -> None:
        volume = request.volume
        try:
            driver = self._drivers.get(volume.driver)
            is_new = self._layout.record_use(volume, request.uid)
        except (ConfigError, OSError) as error:
            raise MountFailure.of_step("MountVolume.SetUp", volume.name, error) from error
        try:
            if request.must_stage and volume.unique_name not in self._staged:
                await self._stage(driver, request)
            await self._publish(driver, request)
        except MountFailure as failure:
            cause = failure.__cause__
            if is_new and isinstance(cause, DriverError) and not cause.is_uncertain:
                self._forget(self._layout.forget_use, volume, request.uid)
            raise

    async def _stage(self, driver: Driver, request: MountRequest) -> None:
        volume = request.volume
        operation = "MapVolume.SetUpDevice" if volume.is_block else "MountVolume.MountDevice"
        try:
            self._layout.record_staging(volume)
            path = self._layout.make_staging_path(volume)
            await driver.call(
                "Node",
                "NodeStageVolume",
                volume_id=volume.handle,
                publish_context=request.publish_context,
                staging_target_path=str(path),
                volume_capability=request.capability,
                secrets=request.stage_secrets,
                volume_context=request.attributes,
            )
        except (DriverError, OSError) as error:
            if isinstance(error, DriverError) and not error.is_uncertain:
                self._forget(self._layout.forget_staging, volume)
            raise MountFailure.of_step(operation, volume.name, error) from error
        self._staged.add(volume.unique_name)

    async def _publish(self, driver: Driver, request: MountRequest) -> None:
        volume = request.volume
        target = self._layout.target_path(volume, request.uid)
        try:
            await driver.call(
                "Node",
                "NodePublishVolume",
                volume_id=volume.handle,
                publish_context=request.publish_context,
                staging_target_path=str(self._layout.staging_path(volume)) if request.must_stage else "",
                target_path=str(target),
                volume_capability=request.capability,
                readonly=request.is_read_only,
                secrets=request.publish_secrets,
                volume_context={**request.attributes, **request.pod_attributes},
            )
            if request.group is not None:
                await asyncio.to_thread(self._set_group, request)
        except (DriverError, OSError) as error:
            operation = "MapVolume.SetUpDevice" if volume.is_block else "MountVolume.SetUp"
            raise MountFailure.of_step(operation, volume.name, error) from error

    def _set_group(self, request: MountRequest) -> None:
        assert request.group is not None
        host_path = self._layout.target_path(request.volume, request.uid)
        with Directory.at(host_path) as directory:
            set_group(directory, request.group, only_on_mismatch=request.group_only_on_mismatch)

    async def _expand(self, request: MountRequest, size_bytes: int, secrets: Mapping[str, str]) -> None:
        volume = request.volume
        await self._drivers.get(volume.driver).call(
            "Node",
            "NodeExpandVolume",
            volume_id=volume.handle,
            volume_path=str(self._layout.target_path(volume, request.uid)),
            staging_target_path=str(self._layout.staging_path(volume)) if request.must_stage else "",
            capacity_range={"required_bytes": size_bytes},
            volume_capability=request.capability,
            secrets=secrets,
        )

    async def _unmount(self, volume: CsiVolume, uid: str) -> None:
        target = self._layout.target_path(volume, uid)
        await self._release_path(volume, "NodeUnpublishVolume", target_path=str(target))
        self._layout.forget_use(volume, uid)
        self._released.set()

    async def _release(self, volume: CsiVolume) -> None:
        """Unstages a volume if no pod uses it. After an error, `run` repeats this."""
        if not self._layout.is_used(volume):
            try:
                await self._unstage(volume)
            except (ConfigError, DriverError, OSError) as error:
                log.warning('UnmountDevice failed for volume "%s" : %s', volume.name, error)

    async def _unstage(self, volume: CsiVolume) -> None:
        self._staged.discard(volume.unique_name)  # the driver can unmount it, and still fail
        if self._layout.is_staged(volume):
            path = self._layout.staging_path(volume)
            await self._release_path(volume, "NodeUnstageVolume", staging_target_path=str(path))
        self._layout.forget_staging(volume)
        self._on_release()

    async def _release_path(self, volume: CsiVolume, method: str, **path: Any) -> None:
        """Returns also if the driver no longer knows the volume. The caller then finds out whether the path is free.

        This happens if the driver was killed before it could answer, or if the volume was deleted too early. Without
        this, the pod could never end.
        """
        try:
            await self._drivers.get(volume.driver).call("Node", method, volume_id=volume.handle, **path)
        except DriverError as error:
            if not error.is_volume_unknown:
                raise
            log.info("%s of volume %s: %s", method, volume.name, error)

    def _forget(self, forget: Callable[..., None], *arguments: object) -> None:
        """Deletes a record after the driver has rejected a request. Keeps it if something is mounted at its path."""
        try:
            forget(*arguments)
        except OSError as error:
            log.info("kept the record of a CSI volume: %s", error)


class _Operation:
    """A task that waits for the volume's lock and then works. Its result is the exception of the work, or None."""

    def __init__(self, volume: CsiVolume, run: Callable[[], Awaitable[None]], lock: asyncio.Lock) -> None:
        self.has_begun = False
        self.task = asyncio.create_task(self._run(volume, run, lock))

    async def _run(self, volume: CsiVolume, run: Callable[[], Awaitable[None]], lock: asyncio.Lock) -> Exception | None:
        async with lock:
            self.has_begun = True
            try:
                await run()
            except (ConfigError, DriverError, OSError) as error:
                return error
        return None
