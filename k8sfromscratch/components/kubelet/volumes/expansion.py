"""The node's part of a claim's expansion. `core.volumes.expansion` describes all steps."""

import logging
from collections.abc import Awaitable, Callable

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_bytes
from k8sfromscratch.api.registry import PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES
from k8sfromscratch.api.times import format_time
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.containers.environment import ConfigError
from k8sfromscratch.core.volumes import expansion
from k8sfromscratch.node_interfaces.csi.driver import DriverError

log = logging.getLogger(__name__)

Resize = Callable[[int], Awaitable[object]]
"""Gives the volume a size in bytes. Raises ConfigError, DriverError or OSError."""
FindResize = Callable[[], Awaitable[Resize | None]]
"""Returns None if the node has no part in the expansion. Raises the same errors."""


class NodeExpansion:
    def __init__(self, client: Client, events: EventRecorder, env: Env) -> None:
        self._client, self._events, self._env = client, events, env

    async def expand(self, pod: Object, persistent: Object, find_resize: FindResize) -> None:
        """Extends the volume on this node if its claim has grown. Reports errors at the pod and the claim."""
        name, reference = persistent["metadata"]["name"], persistent["spec"]["claimRef"]
        try:
            claim = await self._client.get(PERSISTENT_VOLUME_CLAIMS, reference["name"], reference["namespace"])
            present = await self._client.get(PERSISTENT_VOLUMES, name)
            if expansion.needs_node(claim, present):
                await self._expand(pod, claim, name, present["spec"]["capacity"]["storage"], find_resize)
        except (ApiError, TransportError) as error:
            log.info("volume %s is extended later: %s", name, error)

    async def _expand(self, pod: Object, claim: Object, name: str, size: str, find_resize: FindResize) -> None:
        try:
            if (resize := await find_resize()) is None:
                return
            claim = await self._write_status(claim, expansion.begin(claim, expansion.NODE_RESIZES, self._now()))
            await resize(parse_bytes(str(size)))
        except (ConfigError, DriverError, OSError) as error:
            text = f'MountVolume.NodeExpandVolume failed for volume "{name}" : {error}'
            self._events.event(pod, "Warning", "FileSystemResizeFailed", text)
            is_final = isinstance(error, DriverError) and (
                error.is_infeasible or (not error.is_uncertain and expansion.is_withdrawn(claim))
            )
            phase = expansion.NODE_INFEASIBLE if is_final else ""
            await self._write_status(claim, expansion.fail(claim, phase, str(error), self._now()))
            return
        await self._write_status(claim, expansion.finish(claim, size))
        for about in (pod, claim):
            text = f'MountVolume.NodeExpandVolume succeeded for volume "{name}"'
            self._events.event(about, "Normal", "FileSystemResizeSuccessful", text)

    async def _write_status(self, claim: Object, status: Object) -> Object:
        """Raises Conflict if the claim has changed. The next refresh then continues."""
        return await self._client.update(PERSISTENT_VOLUME_CLAIMS, {**claim, "status": status}, subresource="status")

    def _now(self) -> str:
        return format_time(self._env.clock.now())
