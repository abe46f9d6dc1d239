"""What all jobs of the sidecar share: the driver with its capabilities, the API, and a loop that processes keys."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import (
    NODES,
    PERSISTENT_VOLUME_CLAIMS,
    PERSISTENT_VOLUMES,
    SECRETS,
    VOLUME_ATTRIBUTES_CLASSES,
)
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client, EventRecorder, Informers, KeyWorker
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.csi_sidecar.decisions.csi_provisioning import ParameterError
from k8sfromscratch.core.containers.environment import secret_data
from k8sfromscratch.core.pods.node_selection import is_selected_by_volume
from k8sfromscratch.core.volumes import csi
from k8sfromscratch.node_interfaces.csi.driver import Driver, DriverError
from k8sfromscratch.node_interfaces.csi.messages import messages

log = logging.getLogger(__name__)

WORKERS = 10
DRIVER_RETRY_S = 1.0
_BY_HANDLE = "handle"
"""Index of persistent volumes."""


@dataclass(frozen=True, slots=True)
class Features:
    """What the driver reports about itself."""

    name: str
    has_controller: bool
    has_topology: bool
    controller: frozenset[int]
    """The capabilities of the controller service."""
    node: frozenset[int]

    def can(self, capability: str) -> bool:
        """Returns whether the controller service has a capability, such as `EXPAND_VOLUME`."""
        return getattr(messages.ControllerServiceCapability.RPC, capability) in self.controller


@dataclass(frozen=True, slots=True)
class Context:
    client: Client
    env: Env
    informers: Informers
    events: EventRecorder
    driver: Driver
    features: Features
    node_name: str = ""
    """If it is set, the driver manages only the volumes of this node."""

    def __post_init__(self) -> None:
        self.informers.get(PERSISTENT_VOLUMES, indexers={_BY_HANDLE: _list_handles})

    async def read_secret(self, reference: Object | None) -> dict[str, str]:
        """Returns the data of a secret. Raises ApiError, TransportError or ParameterError."""
        if reference is None:
            return {}
        secret = await self.client.get(SECRETS, reference["name"], reference["namespace"])
        try:
            return {key: value.decode() for key, value in secret_data(secret).items()}
        except UnicodeDecodeError as error:
            raise ParameterError(f"secret {reference['namespace']}/{reference['name']}: CSI requires UTF-8") from error

    async def write_status(self, claim: Object, status: Object) -> Object:
        """Returns the changed claim. Raises Conflict if another client has changed it."""
        return await self.client.update(PERSISTENT_VOLUME_CLAIMS, {**claim, "status": status}, subresource="status")

    def now(self) -> str:
        return format_time(self.env.clock.now())

    async def read_attributes(self, class_name: str) -> dict[str, str]:
        """Returns the parameters of a VolumeAttributesClass. Raises ParameterError if the driver cannot use it."""
        if not self.features.can("MODIFY_VOLUME"):
            raise ParameterError(f"the driver {self.features.name} does not support VolumeAttributesClasses")
        try:
            found = await self.client.get(VOLUME_ATTRIBUTES_CLASSES, class_name)
        except NotFound as error:
            raise ParameterError(str(error)) from error
        if found["driverName"] != self.features.name:
            raise ParameterError(f"VolumeAttributesClass {class_name} is for the driver {found['driverName']}")
        return dict(found.get("parameters") or {})

    def find_volume(self, handle: str) -> Object | None:
        """Returns the persistent volume with a handle of this driver."""
        store = self.informers.get(PERSISTENT_VOLUMES).store
        return next(iter(store.by_index(_BY_HANDLE, csi.unique_name(self.features.name, handle))), None)

    async def is_responsible(self, volume: Object) -> bool:
        """Returns whether this process manages a persistent volume."""
        if (volume["spec"].get("csi") or {}).get("driver") != self.features.name:
            return False
        return not self.node_name or is_selected_by_volume(await self.client.get(NODES, self.node_name), volume)


def has_new_request(old: Object | None, new: Object, *status_fields: str) -> bool:
    """Returns whether the spec, the deletion or one of these fields of the status has changed.

    The jobs also write finalizers, and errors in the status. These changes must not start the next attempt, since the
    queue repeats failed keys with a growing delay.
    """
    return old is None or _list_requests(old, status_fields) != _list_requests(new, status_fields)


def _list_requests(obj: Object, status_fields: Sequence[str]) -> list[object]:
    status = status_of(obj)
    return [obj["spec"], obj["metadata"].get("deletionTimestamp"), *(status.get(name) for name in status_fields)]


def _list_handles(volume: Object) -> tuple[str, ...]:
    source = volume["spec"].get("csi")
    return (csi.unique_name(source["driver"], source["volumeHandle"]),) if source else ()


async def read_features(driver: Driver) -> Features:
    """Waits until the driver is ready."""
    while True:
        try:
            probe = await driver.call("Identity", "Probe")
            if not probe.HasField("ready") or probe.ready.value:
                return await _read_features(driver)
            log.warning("waiting for the driver: it is not ready")
        except DriverError as error:
            log.warning("waiting for the driver: %s", error)
        await asyncio.sleep(DRIVER_RETRY_S)


async def _read_features(driver: Driver) -> Features:
    plugin = await driver.call("Identity", "GetPluginCapabilities")
    services, kind = {capability.service.type for capability in plugin.capabilities}, messages.PluginCapability.Service
    has_controller = kind.CONTROLLER_SERVICE in services
    return Features(
        name=(await driver.call("Identity", "GetPluginInfo")).name,
        has_controller=has_controller,
        has_topology=kind.VOLUME_ACCESSIBILITY_CONSTRAINTS in services,
        controller=await _read_capabilities(driver, "Controller") if has_controller else frozenset(),
        node=await _read_capabilities(driver, "Node"),
    )


async def _read_capabilities(driver: Driver, service: str) -> frozenset[int]:
    """Returns the capabilities of a service. A driver that runs only as a controller has no node service."""
    try:
        answer = await driver.call(service, f"{service}GetCapabilities")
    except DriverError as error:
        if error.is_unimplemented:
            return frozenset()
        raise
    return frozenset(capability.rpc.type for capability in answer.capabilities)


def create_worker(name: str, env: Env, sync: Callable[[str], Awaitable[None]]) -> KeyWorker:
    """`sync` can also raise DriverError and ParameterError."""
    return KeyWorker(name, env, sync, tasks=WORKERS, expected=(DriverError, ParameterError))
