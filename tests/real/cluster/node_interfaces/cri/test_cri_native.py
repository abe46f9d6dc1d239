"""What only `cri_native` does. `test_cri_servers` runs the most important tests of all runtimes with it."""

import os
import signal
import stat
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from k8sfromscratch.core.containers.runtime_config import Device, Mount, Namespaces, Security
from k8sfromscratch.core.containers.runtime_state import ContainerState
from k8sfromscratch.native_runtime.tasks import read_running
from k8sfromscratch.node_interfaces.cri.cri import CriRuntime
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure
from k8sfromscratch.node_interfaces.cri.streaming import OUTPUT_BYTES_MAX
from tests.support.cluster.node_interfaces.cri_containerd import FOREVER, against, ended, running, sandbox, start
from tests.support.runtimes.private_containerd import PrivateContainerd

__all__ = ["sandbox"]


@pytest.fixture
def containerd(native: PrivateContainerd) -> PrivateContainerd:
    return native


def test_a_container_whose_supervisor_is_killed_has_ended(containerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(runtime, sandbox_id, sandbox)
            found = read_running(containerd.base / "native" / "containers" / container_id)
            assert found is not None
            found.supervisor.send_signal(signal.SIGKILL)
            assert ((await ended(runtime, container_id)).exit_code, found.process.is_alive) == (255, False)

    against(containerd, story)


def test_a_container_joins_the_processes_of_its_pod_or_of_a_container(containerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        shared = replace(sandbox, uid=f"{sandbox.uid}-shared", namespaces=Namespaces(shared_pid=True))
        for pod in (sandbox, shared):
            async with running(runtime, pod) as sandbox_id:
                app = await start(runtime, sandbox_id, pod)
                target = "" if pod is shared else app
                debugger = await start(
                    runtime, sandbox_id, pod, name="debug", target_id=target, command=("sleep", "60")
                )
                assert b"echo up" in (await runtime.exec_sync(debugger, ["ps"], 60)).stdout
                await runtime.stop_container(debugger, 0)
                assert (await runtime.container(app)).state is ContainerState.RUNNING

    against(containerd, story)


def test_a_container_cannot_reach_files_of_the_machine(containerd, sandbox, tmp_path: Path) -> None:
    """The volume contains links that leave it. The runtime must resolve them inside of the container."""
    volume, outside = tmp_path / "volume", tmp_path / "outside"
    volume.mkdir()
    outside.mkdir()
    (volume / "exit").symlink_to(outside)
    (volume / "up").symlink_to("../" * 20 + str(outside))

    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            mounts = (
                Mount("/data", str(volume)),
                Mount("/data/exit/made", "/usr"),
                Mount("/data/up/other", str(tmp_path / "volume")),
            )
            container_id = await start(runtime, sandbox_id, sandbox, mounts=mounts)
            assert os.listdir(outside) == []
            script = (
                f"test -d {outside}/made/bin && mknod /data/disk b 7 0; cat /data/disk; cat /proc/1/root/etc/shadow"
            )
            done = await runtime.exec_sync(container_id, ["sh", "-c", script], 60)
            assert b"/data/disk': Permission denied" in done.stderr

    against(containerd, story)


def test_a_privileged_container_has_the_devices_of_the_machine(containerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            container_id = await start(
                runtime, sandbox_id, sandbox, security=Security(privileged=True), command=FOREVER
            )
            done = await runtime.exec_sync(container_id, ["sh", "-c", "mount -t tmpfs none /tmp && ls /dev/loop*"], 60)
            assert b"/dev/loop" in done.stdout

    against(containerd, story)


def test_devices_can_be_links_and_directories(containerd, sandbox, tmp_path: Path) -> None:
    link = Path("/dev", f"kfs-{os.getpid()}")
    link.symlink_to("null")
    os.mknod(tmp_path / "zero", 0o666 | stat.S_IFCHR, os.stat("/dev/zero").st_rdev)

    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            devices = (Device("/dev/link", str(link), "rw"), Device("/dev/all", str(tmp_path), "rw"))
            container_id = await start(runtime, sandbox_id, sandbox, devices=devices, command=FOREVER)
            found = await runtime.exec_sync(container_id, ["stat", "-c", "%t:%T", "/dev/link", "/dev/all/zero"], 60)
            assert found.stdout.split() == [b"1:3", b"1:5"]

    try:
        against(containerd, story)
    finally:
        link.unlink()


def test_a_container_that_cannot_be_created_leaves_nothing(containerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            devices = (Device("/dev/lost", "/dev/lost", "rw"),)
            with pytest.raises(RuntimeFailure, match=r"^/dev/lost: no such file or directory$"):
                await start(runtime, sandbox_id, sandbox, devices=devices)
            assert os.listdir(containerd.base / "native" / "containers") == []

    against(containerd, story)


def test_nothing_is_mounted_on_the_machine(containerd, sandbox) -> None:
    async def story(runtime: CriRuntime) -> None:
        async with running(runtime, sandbox) as sandbox_id:
            await start(runtime, sandbox_id, sandbox)
            assert str(containerd.base) not in Path("/proc/self/mountinfo").read_text()

    against(containerd, story)


def test_a_full_disk_stops_no_container_and_an_endless_command_uses_no_memory(containerd, sandbox, tmp_path) -> None:
    full = tmp_path / "full"
    full.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", full], check=True)

    async def story(runtime: CriRuntime) -> None:
        pod = replace(sandbox, log_directory=str(full))
        async with running(runtime, pod) as sandbox_id:
            script = "head -c 1000000 /dev/zero | tr '\\0' x; touch /done; while :; do sleep 0.05; done"
            container_id = await start(runtime, sandbox_id, pod, command=("sh", "-c", f"trap 'exit 7' TERM; {script}"))
            wait = "until test -e /done; do sleep 0.05; done; head -c 20000000 /dev/zero"
            done = await runtime.exec_sync(container_id, ["sh", "-c", wait], 60)
            assert (len(done.stdout), done.exit_code) == (OUTPUT_BYTES_MAX, 0)
            await runtime.stop_container(container_id, 60)
            assert (await ended(runtime, container_id)).exit_code == 7

    try:
        against(containerd, story)
    finally:
        subprocess.run(["umount", full], check=True)
