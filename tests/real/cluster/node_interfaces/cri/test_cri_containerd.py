"""The CRI client with a real containerd."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch.components.flannel.decisions.policies.assignments import read_result
from k8sfromscratch.components.flannel.policies import RESULTS
from k8sfromscratch.core.containers.runtime_config import (
    AppArmorProfile,
    Namespaces,
    SandboxConfig,
    Security,
)
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import (
    NotInRuntime,
    RuntimeFailure,
)
from tests.support.cluster.node_interfaces.cri_containerd import (
    against,
    ended,
    running,
    sandbox,
    start,
    test_a_container_is_created_started_stopped_and_removed,
    test_a_restart_of_the_runtime_stops_no_container_and_loses_no_exit_code,
    test_commands_in_a_container,
    test_limits_mounts_and_security_settings_are_applied,
)
from tests.support.runtimes.private_containerd import BUSYBOX, PAUSE, PrivateContainerd

__all__ = [
    "sandbox",
    "test_a_container_is_created_started_stopped_and_removed",
    "test_a_restart_of_the_runtime_stops_no_container_and_loses_no_exit_code",
    "test_commands_in_a_container",
    "test_limits_mounts_and_security_settings_are_applied",
]


def test_version_readiness_and_images(containerd: PrivateContainerd) -> None:
    async def story(runtime: CriRuntime) -> None:
        assert (await runtime.version()).name in ("containerd", "docker", "native")
        readiness = await runtime.readiness()
        assert (readiness.runtime, readiness.network, readiness.problems) == (True, True, ())
        assert {tag for image in await runtime.images() for tag in image.tags} == {BUSYBOX, PAUSE}
        assert await runtime.image("docker.io/library/absent:1") is None
        await runtime.set_pod_cidr(containerd.subnet)

    against(containerd, story)


def test_the_address_of_a_pod_is_stored_before_its_containers_start(
    containerd: PrivateContainerd, sandbox: SandboxConfig
) -> None:
    """flanneld needs the address at this time, so that NetworkPolicies apply to the first packet."""

    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            (result,) = RESULTS.glob(f"*-{sandbox_id}-eth0")
            assert read_result(result.read_bytes()) == dict.fromkeys(await runtime.sandbox_ips(sandbox_id), sandbox.uid)
        assert not result.exists()

    against(containerd, story)


def test_an_app_armor_profile_reaches_the_runtime(containerd: PrivateContainerd, sandbox: SandboxConfig) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            security = Security(app_armor=AppArmorProfile("Localhost", "kfs-test-missing"))
            with pytest.raises(RuntimeFailure, match=r"(?i)apparmor.*(not supported|not found)"):
                await start(runtime, sandbox_id, sandbox, security=security)

    against(containerd, story)


def test_a_second_stop_can_shorten_the_grace_period(containerd: PrivateContainerd, sandbox: SandboxConfig) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            deaf = ("sh", "-c", "trap '' TERM; while :; do sleep 0.05; done")
            container_id = await start(runtime, sandbox_id, sandbox, command=deaf)
            patient = asyncio.create_task(runtime.stop_container(container_id, 600))
            await asyncio.sleep(0)
            await runtime.stop_container(container_id, 1)
            await patient
            assert (await ended(runtime, container_id)).exit_code == 137

    against(containerd, story)


def test_the_hosts_network(containerd: PrivateContainerd, sandbox: SandboxConfig) -> None:
    async def story(runtime: CriRuntime) -> None:
        on_host = replace(sandbox, hostname="", namespaces=Namespaces(host_network=True, host_pid=True))
        async with running(runtime, on_host) as sandbox_id:
            container_id = await start(runtime, sandbox_id, on_host)
            found = await runtime.exec_sync(
                container_id, ["sh", "-c", "readlink /proc/self/ns/net; readlink /proc/self/ns/pid"], 60
            )
            assert found.stdout.decode().split() == [
                str(Path(f"/proc/self/ns/{kind}").readlink()) for kind in ("net", "pid")
            ]
            assert await runtime.sandbox_ips(sandbox_id) == ()

    against(containerd, story)


def test_logs_are_reopened(containerd: PrivateContainerd, sandbox: SandboxConfig, tmp_path: Path) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(
                runtime, sandbox_id, sandbox, command=("sh", "-c", "while :; do echo x; sleep 0.02; done")
            )
            log = tmp_path / "app" / "0.log"
            log.rename(log.with_suffix(".old"))
            await runtime.reopen_log(container_id)
            while not (log.exists() and log.stat().st_size):
                await asyncio.sleep(0.02)

    against(containerd, story)


def test_types_of_failures(containerd: PrivateContainerd, sandbox: SandboxConfig) -> None:
    async def story(runtime: CriRuntime) -> None:
        with pytest.raises(NotInRuntime):
            await runtime.container("absent")
        with pytest.raises(RuntimeFailure, match="connection refused"):
            await runtime.pull_image("localhost:1/absent:1")
        async with running(runtime, sandbox) as sandbox_id:
            with pytest.raises(RuntimeFailure, match="executable file not found"):
                await start(runtime, sandbox_id, sandbox, command=("no-such-program",))

    against(containerd, story)
