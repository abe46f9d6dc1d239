"""CRI's methods for pod sandboxes."""

import asyncio
import shutil
import signal
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.components.cri_native.container_config import DEFAULT_GROUP
from k8sfromscratch.components.cri_native.containers import Containers
from k8sfromscratch.components.cri_native.launcher import Launcher
from k8sfromscratch.components.cri_native.records import SANDBOXES, Records, RuntimeRecord, describe
from k8sfromscratch.core.containers.cgroup_tree import is_slice
from k8sfromscratch.native_runtime.control_group import ControlGroup
from k8sfromscratch.native_runtime.specification import Sandbox, encode
from k8sfromscratch.native_runtime.tasks import CONFIG
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cri_messages import messages
from k8sfromscratch.node_interfaces.cri.image_mounts import ImageMounts
from k8sfromscratch.node_interfaces.cri.pod_network import PodNetwork, build_resolv_conf, dial
from k8sfromscratch.node_interfaces.cri.requests import select

HANDLERS = ("", "native")
"""The names that a RuntimeClass can select. They have the same effect."""


class Sandboxes:
    def __init__(
        self,
        records: Records,
        launcher: Launcher,
        network: PodNetwork,
        containers: Containers,
        image_mounts: ImageMounts,
    ) -> None:
        self._records, self._launcher, self._network, self._containers = records, launcher, network, containers
        self._image_mounts = image_mounts

    async def RunPodSandbox(self, request: Any) -> Any:
        config = request.config
        if request.runtime_handler not in HANDLERS:
            message = f"no runtime for {request.runtime_handler!r} is configured"
            raise Rejected(StatusCode.UNKNOWN, message)
        if is_slice(config.linux.cgroup_parent):
            raise Rejected(StatusCode.INVALID_ARGUMENT, "the cgroup driver systemd is not supported: use cgroupfs")
        sandbox = await asyncio.to_thread(self._create, config, request.runtime_handler)
        try:
            (await self._launcher.start("sandbox", sandbox.directory)).close()
            if not sandbox.own["is_on_host"]:
                await self._network.connect(sandbox.id, _network_namespace(sandbox), config)
        except BaseException:
            await asyncio.shield(self._remove(sandbox))
            raise
        return messages.RunPodSandboxResponse(pod_sandbox_id=sandbox.id)

    def _create(self, config: Any, handler: str) -> RuntimeRecord:
        with self._records.new_directory(SANDBOXES) as directory:
            options = config.linux.security_context.namespace_options
            is_on_host = options.network == cri.NAMESPACE_NODE
            group = f"{config.linux.cgroup_parent or DEFAULT_GROUP}/{directory.name}"
            shared = {"net": is_on_host, "uts": is_on_host, "ipc": options.ipc == cri.NAMESPACE_NODE}
            sandbox = Sandbox(
                group=group,
                hostname=config.hostname,
                shared_with_host=tuple(name for name, is_shared in shared.items() if is_shared),
                is_pid_shared=options.pid == cri.NAMESPACE_POD,
                sysctls=dict(config.linux.sysctls),
            )
            (directory / CONFIG).write_text(encode(sandbox))
            if config.HasField("dns_config"):
                (directory / "resolv.conf").write_text(build_resolv_conf(config.dns_config))
            else:
                shutil.copy("/etc/resolv.conf", directory / "resolv.conf")
            hostname = config.hostname or Path("/proc/sys/kernel/hostname").read_text().strip()
            (directory / "hostname").write_text(f"{hostname}\n")
            for name in ("hostname", "resolv.conf"):
                (directory / name).chmod(0o644)
            return self._records.add(
                SANDBOXES, directory, describe(config), group=group, is_on_host=is_on_host, handler=handler
            )

    async def StopPodSandbox(self, request: Any) -> Any:
        for sandbox in self._records.find(SANDBOXES, request.pod_sandbox_id):
            await self._stop(sandbox)
        return messages.StopPodSandboxResponse()

    async def _stop(self, sandbox: RuntimeRecord) -> None:
        """Ends the containers without a grace period, which the kubelet has already given."""
        await asyncio.gather(*(self._containers.stop(member, 0) for member in self._records.members(sandbox.id)))
        running = sandbox.find_running()
        # The plugins need the network namespace, which ends with the sandbox's process.
        is_alive = running is not None and running.is_alive
        await self._network.remove(sandbox.id, _network_namespace(sandbox) if is_alive else "")
        if running is not None and is_alive:
            running.process.send_signal(signal.SIGKILL)
        await asyncio.to_thread(ControlGroup(sandbox.group).remove)

    async def RemovePodSandbox(self, request: Any) -> Any:
        for sandbox in self._records.find(SANDBOXES, request.pod_sandbox_id):
            await self._remove(sandbox)
        return messages.RemovePodSandboxResponse()

    async def _remove(self, sandbox: RuntimeRecord) -> None:
        """Removes the sandbox and its containers."""
        await self._stop(sandbox)
        for member in self._records.members(sandbox.id):
            await self._containers.remove(member)
        await self._image_mounts.release(sandbox.id)
        await asyncio.to_thread(self._records.delete, SANDBOXES, sandbox.id)

    async def ListPodSandbox(self, request: Any) -> Any:
        found = self._records.list(SANDBOXES, request.filter.label_selector)
        return messages.ListPodSandboxResponse(items=select(request.filter, map(self._describe, found)))

    async def PodSandboxStatus(self, request: Any) -> Any:
        sandbox = self._records.get(SANDBOXES, request.pod_sandbox_id)
        first, *others = self._network.addresses(sandbox.id) or [""]
        network = {"ip": first, "additional_ips": [{"ip": address} for address in others]}
        status = {**self._describe(sandbox), "network": network}
        return messages.PodSandboxStatusResponse(status=status)

    def _describe(self, sandbox: RuntimeRecord) -> dict[str, Any]:
        """A sandbox without a network is not ready: the process that created it was killed."""
        running = sandbox.find_running()
        is_alive = running is not None and running.is_alive
        is_ready = is_alive and (sandbox.own["is_on_host"] or bool(self._network.addresses(sandbox.id)))
        state = cri.SANDBOX_READY if is_ready else cri.SANDBOX_READY + 1
        return {
            **sandbox.shared,
            "id": sandbox.id,
            "state": state,
            "created_at": sandbox.created_ns,
            "runtime_handler": sandbox.own["handler"],
        }

    async def dial(self, sandbox_id: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connects to a port on the sandbox's own address 127.0.0.1 or ::1. Raises OSError."""
        return await dial(_network_namespace(self._records.get(SANDBOXES, sandbox_id)), port)


def _network_namespace(sandbox: RuntimeRecord) -> str:
    return f"/proc/{sandbox.require_process().pid}/ns/net"
