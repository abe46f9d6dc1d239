"""`kfs run` on a machine with Debian's kernel, systemd and cgroup v2. The command needs only Python itself."""

import base64
import io
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts.oci import ImageConfig, write_archive
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.runtimes.busybox_image import make_busybox_layer
from tests.vm.qemu import VirtualMachine, running

pytestmark = [pytest.mark.vm, pytest.mark.timeout(1200)]

SCRIPT = """
import sys
from k8sfromscratch.cli.main import main
sys.exit(main(["run", *sys.argv[1:]]))
"""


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


def pack_code() -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name in (
            "__init__.py",
            "api/__init__.py",
            "common/__init__.py",
            "common/bounded_cache.py",
            "common/records.py",
            "cli/__init__.py",
            "cli/main.py",
            "command_options.py",
            "tools/__init__.py",
            "tools/run.py",
            "core/__init__.py",
            "core/containers",
            "core/images",
            "linux",
            "native_runtime",
        ):
            archive.add(ROOT / "k8sfromscratch" / name, f"k8sfromscratch/{name}", filter=_without_caches)
    return buffer.getvalue()


def _without_caches(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    return None if "__pycache__" in member.name else member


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
