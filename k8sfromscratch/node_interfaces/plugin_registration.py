"""Registers plugins at the kubelet: storage drivers (CSI) and drivers for dynamic resource allocation (DRA).

A plugin serves `pluginregistration.Registration` on a socket in /var/lib/kubelet/plugins_registry. The kubelet finds it
there, reads which plugin it is, and reports whether it accepts the plugin.
"""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from k8sfromscratch.component_base.grpc.server import serve_socket
from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

messages = load_proto("plugin_registration")
"""Version 1 of the plugin registration. Its package name has no version."""


@asynccontextmanager
async def serve_registration(
    socket: Path,
    kind: str,
    name: str,
    endpoint: Path,
    versions: Sequence[str],
    on_status: Callable[[str], None] = lambda error: None,
) -> AsyncIterator[None]:
    """Registers a plugin during the block. The kubelet removes it afterwards.

    `socket` is a new path in plugins_registry, and `endpoint` the socket with the plugin's own services. `on_status` gets
    the kubelet's error message, or an empty string.
    """

    async def get_info(request: Any) -> Any:
        return messages.PluginInfo(type=kind, name=name, endpoint=str(endpoint), supported_versions=versions)

    async def notify(request: Any) -> Any:
        on_status("" if request.plugin_registered else request.error)
        return messages.RegistrationStatusResponse()

    methods = {
        "GetInfo": (get_info, messages.InfoRequest),
        "NotifyRegistrationStatus": (notify, messages.RegistrationStatus),
    }
    async with serve_socket(socket, {"pluginregistration.Registration": methods}):
        yield
