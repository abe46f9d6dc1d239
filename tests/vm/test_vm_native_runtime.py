"""`kfs run` on a machine with Debian's kernel, systemd and cgroup v2. The command needs only Python itself."""

import base64
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from tests.support.runtimes.busybox_image import make_busybox_layer
from tests.support.vm.native_runtime import SCRIPT, pack_code
from tests.vm.qemu import VirtualMachine, running

pytestmark = [pytest.mark.vm, pytest.mark.timeout(1200)]


@pytest.fixture(scope="module")
def machine(built_box, needs, tmp_path_factory) -> Iterator[VirtualMachine]:
    needs("busybox")
    directory = tmp_path_factory.mktemp("vm")
    write_archive(directory / "image.tar", "docker.io/library/box:1", [make_busybox_layer(directory)], ImageConfig())
    with running(built_box, directory) as machine:
        _copy(machine, "/opt/kfs/image.tar", (directory / "image.tar").read_bytes())
        _copy(machine, "/opt/kfs/run.py", SCRIPT.encode())
        _copy(machine, "/opt/kfs/code.tar", pack_code())
        machine.ssh("cd /opt/kfs && tar -xf code.tar && python3 run.py image.tar true")
        yield machine


def _copy(machine: VirtualMachine, path: str, content: bytes) -> None:
    machine.ssh(f"mkdir -p {Path(path).parent}; base64 -d >{path}", stdin=base64.b64encode(content).decode())


def test_limits_apply_and_the_group_disappears(machine: VirtualMachine) -> None:
    assert machine.ssh("stat -fc %T /sys/fs/cgroup").strip() == "cgroup2fs"
    script = "cat /proc/self/cgroup /sys/fs/cgroup/memory.max; grep Seccomp: /proc/self/status; ps | wc -l"
    done = machine.ssh(f"cd /opt/kfs && python3 run.py -m 64m box:1 sh -c '{script}'")
    assert done.split() == ["0::/", str(64 << 20), "Seccomp:", "2", "4"]
    killed = machine.ssh("cd /opt/kfs && python3 run.py -m 20m box:1 tail /dev/zero; echo $?")
    assert killed.split()[-1] == "137"
    assert machine.ssh("find /sys/fs/cgroup/kfs -mindepth 1 -type d") == ""
