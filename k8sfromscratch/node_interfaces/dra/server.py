"""Serves a driver for dynamic resource allocation, and registers it at the kubelet.

A driver is an object with two methods. Their argument has the fields `namespace`, `name` and `uid` of a ResourceClaim:

    class Gpus:
        async def prepare(self, claim):
            '''Returns the devices with their names in CDI files, which contain what the containers get.'''
            return [messages.Device(pool_name=NODE, device_name="gpu-0", cdi_device_ids=["example.com/gpu=0"])]

        async def unprepare(self, claim):
            ...

    async with serve_driver("gpu.example.com", Gpus()):
        ...

The kubelet repeats both calls after a failure, and after it has restarted. With a method `watch_health`, an async generator
of lists of `health_messages.DeviceHealth`, the kubelet shows the health of the devices in the status of their pods.
"""

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.grpc.server import Method, serve_socket
from k8sfromscratch.node_interfaces.dra.messages import HEALTH_SERVICE, PLUGIN_KIND, SERVICES, health_messages, messages
from k8sfromscratch.node_interfaces.plugin_registration import serve_registration

log = logging.getLogger(__name__)

KUBELET = Path("/var/lib/kubelet")


class DriverError(Exception):
    """A driver raises this if it cannot prepare a claim. The pod's event contains the text."""


@asynccontextmanager
async def serve_driver(name: str, driver: Any, kubelet: Path = KUBELET) -> AsyncIterator[None]:
    """Serves the driver during the block. `name` is the one in its ResourceSlices, `kubelet` the kubelet's directory."""
    directory = kubelet / "plugins" / name
    directory.mkdir(parents=True, exist_ok=True)
    endpoint = directory / "dra.sock"

    async def prepare(request: Any) -> Any:
        answers = {}
        for claim in request.claims:
            devices, error = await _try(driver.prepare, claim)
            answers[claim.uid] = messages.NodePrepareResourceResponse(devices=devices or (), error=error)
        return messages.NodePrepareResourcesResponse(claims=answers)

    async def unprepare(request: Any) -> Any:
        answers = {}
        for claim in request.claims:
            _, error = await _try(driver.unprepare, claim)
            answers[claim.uid] = messages.NodeUnprepareResourceResponse(error=error)
        return messages.NodeUnprepareResourcesResponse(claims=answers)

    async def watch(request: Any) -> AsyncIterator[Any]:
        async for devices in driver.watch_health():
            yield health_messages.NodeWatchResourcesResponse(devices=devices)

    methods: dict[str, Method] = {
        "NodePrepareResources": (prepare, messages.NodePrepareResourcesRequest),
        "NodeUnprepareResources": (unprepare, messages.NodeUnprepareResourcesRequest),
    }
    services = dict.fromkeys(SERVICES.values(), methods)
    versions = [*SERVICES]
    if hasattr(driver, "watch_health"):
        services[HEALTH_SERVICE] = {"NodeWatchResources": (watch, health_messages.NodeWatchResourcesRequest)}
        versions.append(HEALTH_SERVICE)
    registry = kubelet / "plugins_registry"
    registry.mkdir(parents=True, exist_ok=True)
    async with (
        serve_socket(endpoint, services),
        serve_registration(registry / f"{name}-reg.sock", PLUGIN_KIND, name, endpoint, versions, _log_status),
    ):
        yield


async def _try(method: Callable[[Any], Awaitable[Any]], claim: Any) -> tuple[Any, str]:
    """Returns (result, error)."""
    try:
        return await method(claim), ""
    except DriverError as error:
        return None, str(error)


def _log_status(error: str) -> None:
    if error:
        log.error("the kubelet does not accept the driver: %s", error)
    else:
        log.info("the kubelet has accepted the driver")
