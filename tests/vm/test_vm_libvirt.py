"""The libvirt provider with a real libvirt: a machine starts with its configuration, keeps its disk, and is removed
completely.

Further tests cover killed runs, missing disk space, and machines with other keys.
"""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import RUNTIME
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.libvirt.box import Box
from tests.support.programs import libvirtd
from tests.support.programs.lab_commands import DOWN, build_lab_command
from tests.support.programs.libvirtd import virsh
from tests.vm.qemu import run_ssh

pytestmark = [pytest.mark.vm, pytest.mark.timeout(1200)]

ADDRESS = "10.76.0.11"
POLL_S = 0.05


class Lab:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        wanted = {
            "NAME": "kfsv",
            "PROVIDER": "libvirt",
            "WORKERS": "0",
            "MEMORY_MB": "1024",
            "MACHINE_CIDR": "10.76.0.0/24",
        }
        self.environment = {
            **os.environ,
            "KFS_LAB_DIR": str(directory),
            **{f"LAB_{name}": value for name, value in wanted.items()},
        }

    def result(self, *words: str, **more: str) -> subprocess.CompletedProcess[str]:
        command = build_lab_command(*words)
        return subprocess.run(
            command,
            cwd=ROOT,
            env={**self.environment, **more},
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )

    def killed_when(self, there: Callable[[], bool], *words: str) -> bool:
        """Sends SIGKILL to the command and its child processes as soon as a condition is true. Returns False if the
        command ended before.
        """
        command = build_lab_command(*words)
        quiet = subprocess.DEVNULL
        with subprocess.Popen(
            command, cwd=ROOT, env=self.environment, stdin=quiet, stdout=quiet, stderr=quiet, start_new_session=True
        ) as process:
            pause = threading.Event()
            while not there():
                if process.poll() is not None:
                    return False
                pause.wait(POLL_S)
            os.killpg(process.pid, signal.SIGKILL)
        return True

    def __call__(self, *words: str) -> str:
        done = self.result(*words)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def ssh(self, command: str) -> str:
        return run_ssh(self.directory / "ssh", ADDRESS, command)


@pytest.fixture(scope="module")
def lab(built_box: Box, needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    needs("libvirtd", "virsh", root=True)
    directory = tmp_path_factory.mktemp("libvirt")
    with libvirtd.running(directory):
        before = libvirtd.things("kfsv-", "kfsw-")
        made = Lab(directory / "lab")
        try:
            yield made
        finally:
            made(*DOWN)
        assert libvirtd.things("kfsv-", "kfsw-") == before
        assert "does not exist" in made(*DOWN)


def test_a_run_continues_after_killed_ones(lab: Lab) -> None:
    assert lab.killed_when(
        lambda: "kfsv-machines" in virsh("net-list", "--all", "--name").stdout.split(), "boot", "master-1"
    )
    assert lab.killed_when(
        lambda: "disk-" in virsh("vol-list", "kfsv-machines", check=False).stdout, "boot", "master-1"
    )
    assert lab.killed_when(
        lambda: "master-1.seed" in virsh("vol-list", "kfsv-machines", check=False).stdout, "boot", "master-1"
    )
    assert lab.killed_when(
        lambda: "kfsv-master-1" in virsh("list", "--all", "--name").stdout.split(), "boot", "master-1"
    )
    lab("boot", "master-1")
    assert lab.ssh("hostname") == "master-1\n"
    assert ".incomplete" not in virsh("vol-list", "kfsv-machines").stdout


def test_a_machine_starts_with_its_configuration_and_keeps_its_disk(lab: Lab) -> None:
    lab("boot", "master-1")
    name, controllers = lab.ssh(
        "hostname; cat /sys/fs/cgroup/cgroup.controllers; echo kept >/root/kept; sync"
    ).splitlines()
    assert name == "master-1" and {"cpu", "memory"} <= set(controllers.split())
    lab("boot", "master-1")
    assert "kfsv-master-1" in virsh("list", "--name").stdout.split()
    lab("stop", "--power-off", "master-1")
    assert "kfsv-master-1" in virsh("list", "--inactive", "--name").stdout.split()
    lab("boot", "master-1")
    assert lab.ssh("cat /root/kept") == "kept\n"


def test_a_new_machine_has_unpacked_images_and_bytecode(lab: Lab) -> None:
    lab("boot", "master-1")
    lab.ssh(f"systemd-run --unit=by-hand --property=Type=notify {RUNTIME}/bin/containerd")
    assert "pause" in lab.ssh("ctr --namespace k8s.io images list --quiet")
    assert "Committed" in lab.ssh("ctr --namespace k8s.io snapshots list")
    assert lab.ssh("find /opt -path '*/components/kubelet/__pycache__/app.*.pyc'")


def test_a_libvirt_that_does_not_respond_is_named(lab: Lab, tmp_path: Path) -> None:
    refused = lab.result(
        "boot", "master-1", LAB_LIBVIRT_URI="qemu+unix:///system?socket=/nonexistent", KFS_LAB_DIR=str(tmp_path)
    )
    assert (
        refused.returncode != 0
        and "libvirt does not respond at qemu+unix:///system" in refused.stderr
        and "Traceback" not in refused.stderr
    )


def test_a_lab_that_has_lost_its_directory_gets_a_remedy(lab: Lab, tmp_path: Path) -> None:
    """Without its directory, a lab cannot know that the objects with its name are its own."""
    lab("boot", "master-1")
    refused = lab.result("boot", "master-1", KFS_LAB_DIR=str(tmp_path))
    assert refused.returncode != 0 and "'kfsv-machines' that this lab did not create" in refused.stderr
    assert "remove it with virsh" in refused.stderr and "Traceback" not in refused.stderr
    assert lab.ssh("hostname") == "master-1\n", "it is left alone"


def test_missing_disk_space_is_reported_before_the_upload(lab: Lab, tmp_path: Path) -> None:
    images = tmp_path / "images"
    images.mkdir()
    other = {
        "LAB_NAME": "kfsu",
        "LAB_MACHINE_CIDR": "10.74.0.0/24",
        "LAB_LIBVIRT_IMAGES": str(images),
        "KFS_LAB_DIR": str(tmp_path / "lab"),
    }
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "tmpfs", images], check=True)
    try:
        refused = lab.result("boot", "master-1", **other)
        assert (
            refused.returncode != 0 and " MB free, and " in refused.stderr and "`libvirt_images`" in refused.stderr
        ), refused.stderr
        assert list((images / "kfsu-machines").iterdir()) == []
        gone = lab.result(*DOWN, **other)
        assert gone.returncode == 0, gone.stderr
    finally:
        subprocess.run(["umount", images], check=True)
