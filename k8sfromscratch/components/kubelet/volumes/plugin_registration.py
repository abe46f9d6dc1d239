"""Registers the plugins of this node, such as CSI drivers, with upstream's protocol.

A plugin creates a socket in ROOT/plugins_registry. Behind it is the gRPC service `pluginregistration.Registration`. For
a CSI driver, this is the sidecar node-driver-registrar:

    new socket      GetInfo ─► type, name, endpoint, versions ─► handler.register ─► NotifyRegistrationStatus
    socket is gone  handler.unregister

Each socket has its own task, so a plugin that does not respond does not delay others.
"""

import asyncio
import logging
import os
import re
import stat
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Protocol

import grpc.aio

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.node_interfaces.plugin_registration import messages

log = logging.getLogger(__name__)

SCAN_S = 1.0
CALL_TIMEOUT_S = 10.0
RETRY_FIRST_S, RETRY_MAX_S = 0.5, 120.0
"""Pause after the first failure, and the limit. Upstream uses the same values."""

_SERVICE = "/pluginregistration.Registration/"
_NAME = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9.]{0,61}[A-Za-z0-9])?")
"""The kubelet uses the name in paths."""


class RegistrationFailed(Exception):
    """The node cannot use the plugin. The plugin receives the message."""


@record
class PluginInfo:
    """What a plugin reports about itself. `endpoint` is the path of the socket with its own service."""

    kind: str
    name: str
    endpoint: str
    versions: tuple[str, ...]


class PluginHandler(Protocol):
    """Manages all plugins of one kind."""

    async def register(self, plugin: PluginInfo) -> None:
        """Raises RegistrationFailed, ApiError or TransportError."""

    async def unregister(self, plugin: PluginInfo) -> None:
        """Raises ApiError or TransportError."""


class PluginRegistration:
    def __init__(self, directory: Path, handlers: Mapping[str, PluginHandler]) -> None:
        """`handlers` contains a handler for each kind, such as `CSIPlugin`."""
        self._directory, self._handlers = directory, handlers

    async def run(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o750)
        followed: dict[Path, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                followed = {path: task for path, task in followed.items() if not task.done()}
                for path in _find_sockets(self._directory):
                    if path not in followed:
                        followed[path] = tasks.create_task(self._follow(path))
                await asyncio.sleep(SCAN_S)

    async def _follow(self, path: Path) -> None:
        """Registers the plugin each time that it creates its socket, and ends when the socket is gone."""
        plugin: PluginInfo | None = None
        registered: tuple[int, int] | None = None
        pause_s = RETRY_FIRST_S
        while (present := _identify(path)) is not None:
            if present != registered:
                found = await self._register(path)
                if found is None:
                    await asyncio.sleep(pause_s)
                    pause_s = backoff_s(pause_s, RETRY_MAX_S)
                    continue
                plugin, registered, pause_s = found, present, RETRY_FIRST_S
            await asyncio.sleep(SCAN_S)
        if plugin is not None:
            await self._unregister(plugin)

    async def _register(self, path: Path) -> PluginInfo | None:
        """Returns the plugin if it was registered."""
        channel = SocketChannel(str(path))
        try:
            info = await channel.call(_SERVICE + "GetInfo", messages.InfoRequest(), messages.PluginInfo, CALL_TIMEOUT_S)
            plugin = PluginInfo(info.type, info.name, info.endpoint or str(path), tuple(info.supported_versions))
            problem = await self._try_to_register(plugin)
            await _notify(channel, plugin, problem)
        except grpc.aio.AioRpcError as error:
            log.warning("the plugin at %s does not respond: %s", path, error.details())
            return None
        except (ApiError, TransportError) as error:
            log.warning("cannot register the plugin at %s yet: %s", path, error)
            return None
        finally:
            await channel.close()
        return None if problem else plugin

    async def _try_to_register(self, plugin: PluginInfo) -> str:
        """Returns the reason if the node cannot use the plugin, or an empty string."""
        handler = self._handlers.get(plugin.kind)
        if handler is None:
            return f"no handler registered for plugin type: {plugin.kind} (supported: {', '.join(self._handlers)})"
        if not _NAME.fullmatch(plugin.name):
            return f"plugin name {plugin.name!r} is not valid"
        try:
            await handler.register(plugin)
        except RegistrationFailed as error:
            log.warning("plugin %s was not registered: %s", plugin.name, error)
            return f"failed to register plugin {plugin.name}: {error}"
        log.info("registered plugin %s (%s) at %s", plugin.name, plugin.kind, plugin.endpoint)
        return ""

    async def _unregister(self, plugin: PluginInfo) -> None:
        pause_s = RETRY_FIRST_S
        while True:
            try:
                await self._handlers[plugin.kind].unregister(plugin)
                log.info("plugin %s is gone", plugin.name)
                return
            except (ApiError, TransportError) as error:
                log.warning("cannot remove the entries of plugin %s yet: %s", plugin.name, error)
            await asyncio.sleep(pause_s)
            pause_s = backoff_s(pause_s, RETRY_MAX_S)


async def _notify(channel: SocketChannel, plugin: PluginInfo, problem: str) -> None:
    """Sends the result to the plugin. It stays registered if it does not accept the message."""
    status = messages.RegistrationStatus(plugin_registered=not problem, error=problem)
    response = messages.RegistrationStatusResponse
    try:
        await channel.call(_SERVICE + "NotifyRegistrationStatus", status, response, CALL_TIMEOUT_S)
    except grpc.aio.AioRpcError as error:
        log.warning("plugin %s did not accept its registration status: %s", plugin.name, error.details())


def _find_sockets(directory: Path) -> Iterator[Path]:
    """Yields the sockets in the directory and below it. Ignores names that begin with a dot."""
    for parent, directories, names in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith(".")]
        for name in names:
            path = Path(parent, name)
            if not name.startswith(".") and _identify(path) is not None:
                yield path


def _identify(path: Path) -> tuple[int, int] | None:
    """Returns a value that changes when the socket is created again, or None if there is no socket."""
    try:
        status = path.lstat()
    except OSError:
        return None
    return (status.st_ino, status.st_ctime_ns) if stat.S_ISSOCK(status.st_mode) else None
