"""The kubelet's side of device plugins, with plugins that serve their sockets in the same process."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import grpc.aio
import pytest
from prometheus_client import CollectorRegistry

from k8sfromscratch.component_base.grpc.client import SocketChannel
from k8sfromscratch.component_base.grpc.server import serve_socket
from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy
from k8sfromscratch.components.kubelet.devices.manager import SOCKET, DeviceManager
from k8sfromscratch.components.kubelet.measurements import Measurements
from k8sfromscratch.components.kubelet.node.admission import Admission
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from k8sfromscratch.core.containers.device_allocations import DeviceCount
from k8sfromscratch.node_interfaces.device_plugins.messages import HEALTHY, VERSION, messages
from k8sfromscratch.node_interfaces.device_plugins.server import serve_plugin
from tests.support.fakes.pod_machine import make_pod

TIMEOUT_S = 60


class Plugin:
    """Has two devices. Allocates them when `may_allocate` is set."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.may_allocate = asyncio.Event()
        self.may_allocate.set()

    async def ListAndWatch(self, request: Any) -> AsyncIterator[Any]:
        yield messages.ListAndWatchResponse(devices=[{"ID": name, "health": HEALTHY} for name in ("1", "2")])
        await asyncio.Event().wait()

    async def Allocate(self, request: Any) -> Any:
        self.calls.append("Allocate")
        await self.may_allocate.wait()
        return messages.AllocateResponse(container_responses=[{}])

    async def PreStartContainer(self, request: Any) -> Any:
        self.calls.append("PreStartContainer")
        return messages.PreStartContainerResponse()


@asynccontextmanager
async def running_manager(directory: Path) -> AsyncIterator[DeviceManager]:
    manager = DeviceManager(directory, "", Measurements(CollectorRegistry()))
    async with running(manager.run()):
        await until(lambda: (directory / SOCKET).exists())
        yield manager


@asynccontextmanager
async def running(work: Any) -> AsyncIterator[None]:
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def until(is_true: Callable[[], bool]) -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while not is_true():
            await asyncio.sleep(0.01)


async def register(directory: Path, resource: str, endpoint: str) -> None:
    """Registers a plugin without options, as many published plugins do."""
    request = messages.RegisterRequest(version=VERSION, endpoint=endpoint, resource_name=resource)
    channel = SocketChannel(str(directory / SOCKET))
    try:
        await channel.call(f"/{VERSION}.Registration/Register", request, messages.Empty, TIMEOUT_S * 2)
    finally:
        await channel.close()


def requesting(name: str, *resources: str) -> Any:
    pod = make_pod()
    pod["metadata"] = {**pod["metadata"], "name": name, "uid": name}
    pod["spec"]["containers"][0]["resources"] = {"limits": dict.fromkeys(resources, "1")}
    return pod


def run(story: Callable[[], Awaitable[None]]) -> None:
    asyncio.run(asyncio.wait_for(story(), 4 * TIMEOUT_S))


def test_the_kubelet_reads_the_options_from_the_plugin(tmp_path: Path) -> None:
    async def story() -> None:
        plugin = Plugin()

        async def get_options(request: Any) -> Any:
            return messages.DevicePluginOptions(pre_start_required=True)

        methods = {
            "GetDevicePluginOptions": (get_options, messages.Empty),
            "ListAndWatch": (plugin.ListAndWatch, messages.Empty),
            "Allocate": (plugin.Allocate, messages.AllocateRequest),
            "PreStartContainer": (plugin.PreStartContainer, messages.PreStartContainerRequest),
        }
        async with running_manager(tmp_path) as manager:
            registering = asyncio.create_task(register(tmp_path, "example.com/a", "a.sock"))
            await asyncio.sleep(0.1)  # the plugin serves its socket a moment later
            async with serve_socket(tmp_path / "a.sock", {f"{VERSION}.DevicePlugin": methods}):
                await registering
                await until(lambda: manager.table().counts().get("example.com/a") == DeviceCount(2, 2))
                pod = requesting("pod", "example.com/a")
                (container,) = pod["spec"]["containers"]
                await manager.allocate(pod, container)
                await manager.prepare(pod, container)
        assert plugin.calls == ["Allocate", "PreStartContainer"]

    run(story)


def test_a_plugin_that_does_not_serve_cannot_register(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("k8sfromscratch.components.kubelet.devices.plugin_client.CONNECT_TIMEOUT_S", 0.1)

    async def story() -> None:
        async with running_manager(tmp_path) as manager:
            with pytest.raises(grpc.aio.AioRpcError, match="failed to get device plugin options"):
                await register(tmp_path, "example.com/a", "lost.sock")
            assert manager.table().counts() == {}

    run(story)


def test_a_plugin_that_hangs_delays_only_the_pods_that_need_it(tmp_path: Path) -> None:
    async def story() -> None:
        node = {"metadata": {"name": "node-1"}, "status": {"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "9"}}}
        pods = [requesting("first", "example.com/slow"), requesting("second"), requesting("third", "example.com/fast")]
        reporter: Any = SimpleNamespace(node=node, pressure=frozenset(), is_stopping=False)
        known: Any = SimpleNamespace(list=lambda: pods, bound=SimpleNamespace(synced=True))
        events: Any = None
        slow, fast = Plugin(), Plugin()
        slow.may_allocate.clear()
        async with (
            running_manager(tmp_path) as manager,
            running(serve_plugin("example.com/slow", slow, tmp_path)),
            running(serve_plugin("example.com/fast", fast, tmp_path)),
        ):
            await until(lambda: len(manager.table().counts()) == 2)
            admission = Admission(
                known, reporter, NodePolicy(), events, NodeResources(manager, Measurements(CollectorRegistry()))
            )
            waiting = asyncio.create_task(admission.judge(pods[0], has_sandbox=False))
            await until(lambda: slow.calls == ["Allocate"])
            for pod in pods[1:]:
                assert await asyncio.wait_for(admission.judge(pod, has_sandbox=False), TIMEOUT_S) is None
            assert not waiting.done()
            slow.may_allocate.set()
            assert await waiting is None
            assert {owner.pod_uid for owner in manager.table().allocations} == {"first", "third"}

    run(story)
