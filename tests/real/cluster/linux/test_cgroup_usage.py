"""Reads the usage of processes from the kernel's hierarchies of version 1 or 2."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from k8sfromscratch.linux import cgroups
from k8sfromscratch.linux.cgroup_usage import GroupReader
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


def test_an_interface_can_have_any_name(needs) -> None:
    needs("ip", "unshare", root=True)
    script = b'ip link set lo name "$0" && echo renamed && read -r _'
    with subprocess.Popen(
        ["unshare", "--net", "sh", "-c", script, b"a\x1c\xff"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as pod:
        assert pod.stdout is not None and pod.stdout.readline() == b"renamed\n"
        assert "a\x1c\ufffd" in read_interfaces(pod.pid)
