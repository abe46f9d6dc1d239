"""Helpers that several tests share. Subject: node interfaces, cri containerd."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch.core.containers.runtime_config import (
    ContainerConfig,
    Dns,
    Mount,
    Resources,
    SandboxConfig,
    SeccompProfile,
    Security,
)
from k8sfromscratch.core.containers.runtime_state import ContainerState
from k8sfromscratch.core.node_resources.cpu_lists import format_cpu_list
from k8sfromscratch.linux.cpu_topology import read_usable_cpus
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import (
    RuntimeFailure,
    RuntimeTimeout,
)
from tests.support.runtimes.private_containerd import BUSYBOX, PrivateContainerd

FOREVER = ("sh", "-c", "trap 'exit 3' TERM; echo up; while :; do sleep 0.05; done")
"""A command that ends after SIGTERM. As process 1 of its namespace, it ignores SIGTERM until its trap is set."""


@pytest.fixture
def sandbox(tmp_path: Path) -> SandboxConfig:
    (tmp_path / "app").mkdir()
    return SandboxConfig(
        name="web",
        namespace="default",
        uid=f"uid-{tmp_path.name}",
        attempt=0,
        hostname="web-host",
        log_directory=str(tmp_path),
        dns=Dns(("10.96.0.10",), ("svc.cluster.local",), ("ndots:5",)),
        security=Security(seccomp=SeccompProfile("RuntimeDefault")),
    )


@asynccontextmanager
async def running(runtime: CriRuntime, sandbox: SandboxConfig) -> AsyncIterator[str]:
    sandbox_id = await runtime.run_sandbox(sandbox)
    try:
        yield sandbox_id
    finally:
        await runtime.stop_sandbox(sandbox_id)
        await runtime.remove_sandbox(sandbox_id)


async def start(runtime: CriRuntime, sandbox_id: str, sandbox: SandboxConfig, **fields) -> str:
    image = await runtime.image(BUSYBOX)
    assert image is not None
    config = replace(ContainerConfig("app", 0, image.id, FOREVER, log_path="app/0.log"), **fields)
    container_id = await runtime.create_container(sandbox_id, config, sandbox)
    await runtime.start_container(container_id)
    return container_id


async def said(log: Path, text: bytes) -> None:
    """Waits until the log contains this text."""
    while not (log.exists() and text in log.read_bytes()):
        await asyncio.sleep(0.02)


async def ended(runtime: CriRuntime, container_id: str):
    while (found := await runtime.container(container_id)).state is not ContainerState.EXITED:
        await asyncio.sleep(0.02)
    return found


async def until_initialized(runtime: CriRuntime) -> None:
    """Waits until a restarted runtime has found its containers. containerd rejects all requests before."""
    while True:
        try:
            await runtime.list_containers()
            return
        except RuntimeFailure:
            await asyncio.sleep(0.02)


def against(containerd, story) -> None:
    async def main() -> None:
        runtime = CriRuntime(containerd.endpoint)
        try:
            async with asyncio.timeout(200):
                await story(runtime)
        finally:
            await runtime.close()

    asyncio.run(main())


def test_a_container_is_created_started_stopped_and_removed(
    containerd: PrivateContainerd, sandbox: SandboxConfig
) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(runtime, sandbox_id, sandbox, annotations={"io.kubernetes.container.hash": "h"})
            ((owner, listed),) = await runtime.list_containers(sandbox.uid)
            assert (owner.name, owner.namespace, owner.uid) == ("web", "default", sandbox.uid)
            assert (listed.name, listed.attempt, listed.state, listed.sandbox_id, listed.spec_hash) == (
                "app",
                0,
                ContainerState.RUNNING,
                sandbox_id,
                "h",
            )
            ((_, listed_sandbox),) = await runtime.list_sandboxes(sandbox.uid)
            assert (listed_sandbox.id, listed_sandbox.ready) == (sandbox_id, True)
            (ip,) = await runtime.sandbox_ips(sandbox_id)
            assert ip.startswith("10.213.")
            await said(Path(sandbox.log_directory) / "app" / "0.log", b"stdout F up\n")
            await runtime.stop_container(container_id, 60)
            found = await ended(runtime, container_id)
            assert (found.exit_code, found.reason, found.image) == (3, "Error", BUSYBOX)
            assert found.created_at <= found.started_at <= found.finished_at
            assert Path(found.log_path).read_bytes().endswith(b"stdout F up\n")
            await runtime.stop_container(container_id, 1)
            await runtime.remove_container(container_id)
            await runtime.remove_container(container_id)
        assert await runtime.list_sandboxes(sandbox.uid) == []

    against(containerd, story)


def test_commands_in_a_container(containerd: PrivateContainerd, sandbox: SandboxConfig) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(runtime, sandbox_id, sandbox)
            result = await runtime.exec_sync(container_id, ["sh", "-c", "hostname; echo bad >&2; exit 4"], 60)
            assert (result.stdout, result.stderr, result.exit_code) == (b"web-host\n", b"bad\n", 4)
            resolv = await runtime.exec_sync(container_id, ["cat", "/etc/resolv.conf"], 60)
            assert resolv.stdout.split() == b"search svc.cluster.local nameserver 10.96.0.10 options ndots:5".split()
            with pytest.raises(RuntimeTimeout, match="timeout"):
                await runtime.exec_sync(container_id, ["sleep", "60"], 1)
            url = await runtime.exec_url(container_id, ["sh"], stdin=True, stdout=True, stderr=True, tty=False)
            assert url.startswith("http://127.0.0.1:")

    against(containerd, story)


def test_limits_mounts_and_security_settings_are_applied(
    containerd: PrivateContainerd, sandbox: SandboxConfig, tmp_path: Path
) -> None:
    cpus = read_usable_cpus()
    first = str(min(cpus))

    async def read_cpus(runtime: CriRuntime, container_id: str) -> str:
        result = await runtime.exec_sync(container_id, ["grep", "Cpus_allowed_list", "/proc/1/status"], 60)
        return result.stdout.decode().split()[1]

    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            (tmp_path / "data").write_text("42")
            container_id = await start(
                runtime,
                sandbox_id,
                sandbox,
                env=(("A", "1"),),
                # The root directory contains the runtime's own data.
                mounts=(Mount("/data", str(tmp_path / "data"), readonly=True), Mount("/host", "/", readonly=True)),
                resources=Resources(
                    cpu_shares=512, memory_limit_bytes=64 << 20, oom_score_adj=500, cpuset_cpus=first, cpuset_mems="0"
                ),
                security=Security(
                    run_as_user=12,
                    run_as_group=34,
                    readonly_rootfs=True,
                    drop_capabilities=("ALL",),
                    supplemental_groups=(56,),
                ),
            )
            script = (
                "id -u; id -G; cat /data; test -e /host/etc/passwd && echo $A; grep CapEff /proc/self/status; cat /proc/self/oom_score_adj; touch"
                " /x 2>&1; echo >/data"
            )
            result = await runtime.exec_sync(container_id, ["sh", "-c", script], 60)
            lines = result.stdout.decode().splitlines()
            assert lines[:2] == ["12", "34 56"]
            assert lines[2:5] == ["421", "CapEff:\t0000000000000000", "500"]
            assert "Read-only file system" in lines[5]
            (usage,) = [u for u in await runtime.usage() if u.container_id == container_id]
            assert 0 < usage.memory_working_set_bytes < 64 << 20
            await runtime.update_resources(container_id, Resources(cpu_shares=256, memory_limit_bytes=32 << 20))
            assert await read_cpus(runtime, container_id) == first
            await runtime.update_resources(container_id, Resources(cpu_period_us=0, cpuset_cpus=format_cpu_list(cpus)))
            assert await read_cpus(runtime, container_id) == format_cpu_list(cpus)

    against(containerd, story)


def test_a_restart_of_the_runtime_stops_no_container_and_loses_no_exit_code(
    containerd: PrivateContainerd, sandbox: SandboxConfig, tmp_path: Path
) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            lasting = await start(runtime, sandbox_id, sandbox)
            await said(tmp_path / "app" / "0.log", b"up")
            command = ("sh", "-c", f"while test ! -e {tmp_path}/end; do sleep 0.05; done; exit 7")
            mounts = (Mount(str(tmp_path), str(tmp_path)),)
            ending = await start(
                runtime, sandbox_id, sandbox, name="end", command=command, mounts=mounts, log_path="app/end.log"
            )
            await asyncio.to_thread(containerd.restart, while_stopped=(tmp_path / "end").touch)
            await until_initialized(runtime)
            assert (await ended(runtime, ending)).exit_code in ((7,) if containerd.keeps_exit_codes else (7, 255))
            assert (await runtime.container(lasting)).state is ContainerState.RUNNING
            await runtime.stop_container(lasting, 60)
            assert (await ended(runtime, lasting)).exit_code == 3

    against(containerd, story)
