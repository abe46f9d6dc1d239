"""Reads the usage of processes from the kernel's hierarchies of version 1 or 2."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.linux import cgroups
from k8sfromscratch.linux.cgroup_usage import DiskUsage, GroupReader, _read_disks_v1, _read_disks_v2
from k8sfromscratch.linux.interface_usage import read_interfaces

WORK = """
import os, time
directory = os.environ["GROUP_PROCS"].split(":")
for file in directory:
    open(file, "w").write(str(os.getpid()))
start = time.process_time()
block = bytearray(32 << 20)
for position in range(0, len(block), 4096):
    block[position] = 1
while time.process_time() < start + 0.2:
    pass
print("done", flush=True)
while True:
    pass
"""


@pytest.fixture
def group(needs: Any) -> Iterator[str]:
    needs(root=True)
    parent = f"/kfs-usage-{os.getpid()}"
    yield f"{parent}/pod1"
    for name in (f"{parent}/pod1", parent):
        cgroups.remove_group(name)


def test_the_usage_of_a_process_is_read(group: str) -> None:
    cgroups.create_group(group, cgroups.GroupLimits(512))
    directories = {hierarchy for hierarchy, _ in cgroups.list_controllers().values()}
    for directory in directories:
        (directory / group[1:]).mkdir(parents=True, exist_ok=True)
    files = ":".join(str(directory / group[1:] / "cgroup.procs") for directory in directories)
    with subprocess.Popen(
        [sys.executable, "-c", WORK],
        env={**os.environ, "GROUP_PROCS": files},
        stdout=subprocess.PIPE,
        text=True,
    ) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "done\n"
            # The smallest quota, because a busy machine may never let the process use up a larger one.
            cgroups.create_group(group, cgroups.GroupLimits(512, cpu_quota_us=1000))
            reader = GroupReader()
            while (usage := reader.read(group, with_disks=True)) and 0 in (usage.throttled_periods, usage.throttled_ns):
                threading.Event().wait(0.05)
            assert reader.pids(group) == [process.pid]
        finally:
            process.kill()
            cgroups.create_group(group, cgroups.GroupLimits(512))
    assert usage is not None
    assert 100e6 < usage.cpu_ns < 60e9
    assert 32 << 20 <= usage.rss_bytes <= usage.memory_bytes < 256 << 20
    assert usage.periods >= usage.throttled_periods > 0


def test_a_missing_group_has_no_usage(needs: Any) -> None:
    needs(root=True)
    assert GroupReader().read("/kfs-missing") is None
    assert GroupReader().pids("/kfs-missing") == []


def test_disks_of_both_versions_are_read(tmp_path: Path) -> None:
    """The kernel counts only operations on real disks, which a test cannot cause everywhere."""
    (tmp_path / "io.stat").write_text("8:0 rbytes=4096 wbytes=8192 rios=1 wios=2 dbytes=0 dios=0\n")
    (tmp_path / "blkio.throttle.io_serviced_recursive").write_text("8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 3\n")
    (tmp_path / "blkio.throttle.io_service_bytes_recursive").write_text("8:0 Read 4096\n8:0 Write 8192\nTotal 12288\n")
    expected = {"8:0": DiskUsage(reads=1, writes=2, read_bytes=4096, written_bytes=8192)}
    assert _read_disks_v2(str(tmp_path)) == expected
    assert _read_disks_v1(str(tmp_path)) == expected


def test_interfaces_of_a_process_are_read() -> None:
    interfaces = read_interfaces()
    assert "lo" not in interfaces
    assert all(interface.received_bytes >= interface.received_packets for interface in interfaces.values())
    assert read_interfaces(-1) == {}


def test_an_interface_can_have_any_name(needs) -> None:
    needs("ip", "unshare", root=True)
    script = b'ip link set lo name "$0" && echo renamed && read -r _'
    with subprocess.Popen(
        ["unshare", "--net", "sh", "-c", script, b"a\x1c\xff"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as pod:
        assert pod.stdout is not None and pod.stdout.readline() == b"renamed\n"
        assert "a\x1c\ufffd" in read_interfaces(pod.pid)
