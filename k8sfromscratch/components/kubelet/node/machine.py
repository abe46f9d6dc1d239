"""Reads the properties and the resource usage of this machine from /proc, /sys, /etc and statvfs.

Each call reads the current values.
"""

import os
import platform
import socket
from collections.abc import Mapping
from dataclasses import field
from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.names import parse_resolv_conf
from k8sfromscratch.core.containers.runtime_config import Dns
from k8sfromscratch.linux.cgroup_usage import GroupReader, GroupUsage
from k8sfromscratch.linux.cgroups import read_memory_limit
from k8sfromscratch.linux.cpu_topology import read_usable_cpus
from k8sfromscratch.linux.huge_pages import read_huge_pages

_ARCHITECTURES = {
    "x86_64": "amd64",
    "aarch64": "arm64",
    "armv7l": "arm",
    "ppc64le": "ppc64le",
    "s390x": "s390x",
    "riscv64": "riscv64",
}


RESOLVED_STUBS = frozenset({"127.0.0.53", "127.0.0.54"})
RESOLVED_FILE = Path("/run/systemd/resolve/resolv.conf")


@record
class Identity:
    """Properties that do not change while the machine runs."""

    machine_id: str
    system_uuid: str
    boot_id: str
    kernel_version: str
    os_image: str
    architecture: str


@record
class Capacity:
    """Size and usage of the machine's resources."""

    cpus: int
    memory_bytes: int
    memory_available_bytes: int
    """Memory that processes can get without swapping."""
    filesystem_bytes: int
    filesystem_available_bytes: int
    filesystem_inodes: int
    filesystem_inodes_free: int
    pids_max: int
    pids: int
    swap_bytes: int = 0
    swap_free_bytes: int = 0
    huge_pages: Mapping[int, int] = field(default_factory=dict)
    """Reserved bytes by page size in bytes."""


def read_identity() -> Identity:
    return Identity(
        machine_id=_read_text("/etc/machine-id"),
        system_uuid=_read_text("/sys/class/dmi/id/product_uuid"),
        boot_id=_read_text("/proc/sys/kernel/random/boot_id"),
        kernel_version=platform.release(),
        os_image=_read_os_release().get("PRETTY_NAME", "Linux"),
        architecture=_ARCHITECTURES.get(platform.machine(), platform.machine()),
    )


def read_capacity(root: Path) -> Capacity:
    """Reads the resources. `root` is a path on the filesystem that pods use."""
    memory_bytes, memory_available_bytes = _read_memory()
    memory = _read_meminfo()
    disk = os.statvfs(root)
    return Capacity(
        cpus=len(read_usable_cpus()),
        memory_bytes=memory_bytes,
        memory_available_bytes=memory_available_bytes,
        filesystem_bytes=disk.f_blocks * disk.f_frsize,
        filesystem_available_bytes=disk.f_bavail * disk.f_frsize,
        filesystem_inodes=disk.f_files,
        filesystem_inodes_free=disk.f_ffree,
        pids_max=int(_read_text("/proc/sys/kernel/pid_max") or 32768),
        pids=int(_read_text("/proc/loadavg").split()[3].partition("/")[2]),
        swap_bytes=memory.get("SwapTotal", 0),
        swap_free_bytes=memory.get("SwapFree", 0),
        huge_pages=read_huge_pages(),
    )


def has_app_armor() -> bool:
    """Returns whether the kernel enforces AppArmor profiles and the runtime can load them.

    In a container, this describes the host's kernel.
    """
    enabled = _read_text("/sys/module/apparmor/parameters/enabled") == "Y"
    return enabled and Path("/sys/kernel/security/apparmor").is_dir()


def read_machine_usage() -> GroupUsage:
    """Returns the usage of all processes together: that of the cgroup `/`, or from /proc if version 2 has none there."""
    usage = GroupReader().read("")
    if usage is not None:
        return usage
    memory = _read_meminfo()
    used_bytes = memory["MemTotal"] - memory["MemFree"]
    return GroupUsage(
        cpu_ns=read_cpu_total_ns(),
        periods=0,
        throttled_periods=0,
        throttled_ns=0,
        memory_bytes=used_bytes,
        working_set_bytes=used_bytes - memory["Inactive(file)"],
        rss_bytes=memory["AnonPages"],
        cache_bytes=memory["Cached"],
        mapped_bytes=memory["Mapped"],
        swap_bytes=memory["SwapTotal"] - memory["SwapFree"],
    )


def read_cpu_total_ns() -> int:
    """Returns the busy time of all processors since boot.

    A machine that is itself a container has the time of the cgroup that limits its memory. /proc/stat describes the host.
    """
    if read_memory_limit() and (usage := GroupReader().read("")) is not None:
        return usage.cpu_ns
    ticks = [int(word) for word in _read_text("/proc/stat").splitlines()[0].split()[1:9]]
    busy = sum(ticks) - ticks[3] - ticks[4]
    return busy * 1_000_000_000 // os.sysconf("SC_CLK_TCK")


def read_boot_time() -> datetime:
    line = next(line for line in _read_text("/proc/stat").splitlines() if line.startswith("btime "))
    return datetime.fromtimestamp(int(line.split()[1]), UTC)


def find_default_address(preferred_version: int = 4) -> str:
    """Returns the address that this machine uses for outgoing connections, of the preferred IP family if it has one.

    Sends no packet. Raises OSError without a route.
    """
    families = [(socket.AF_INET, "192.0.2.1"), (socket.AF_INET6, "2001:db8::1")]
    for family, destination in families if preferred_version == 4 else reversed(families):
        try:
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.connect((destination, 9))
                return str(probe.getsockname()[0])
        except OSError as error:
            failure = error
    raise failure


def read_resolver(resolv_conf: Path) -> Dns:
    """Reads the DNS configuration that pods inherit from the machine. Raises OSError.

    systemd-resolved writes its own local address to /etc/resolv.conf, which pods cannot reach. The real servers are in
    another file.
    """
    found = parse_resolv_conf(resolv_conf.read_text())
    if RESOLVED_STUBS.isdisjoint(found.servers) or not RESOLVED_FILE.exists():
        return found
    return parse_resolv_conf(RESOLVED_FILE.read_text())


def read_subordinate_ids() -> tuple[str, str]:
    """Returns the contents of /etc/subuid and /etc/subgid. A missing file counts as empty."""
    return _read_text("/etc/subuid"), _read_text("/etc/subgid")


def read_hosts() -> str:
    """Returns the content of /etc/hosts. Raises OSError."""
    return Path("/etc/hosts").read_text()


def _read_memory() -> tuple[int, int]:
    """Returns the size of the memory and its available part.

    A machine that is itself a container has the memory of its cgroup. /proc/meminfo describes the host.
    """
    memory = _read_meminfo()
    limit_bytes = read_memory_limit()
    if not 0 < limit_bytes < memory["MemTotal"]:
        return memory["MemTotal"], memory["MemAvailable"]
    usage = GroupReader().read("")
    used_bytes = 0 if usage is None else usage.working_set_bytes
    return limit_bytes, max(min(limit_bytes - used_bytes, memory["MemAvailable"]), 0)


def _read_meminfo() -> dict[str, int]:
    """Returns the values of /proc/meminfo in bytes."""
    found = {}
    for line in _read_text("/proc/meminfo").splitlines():
        name, _, rest = line.partition(":")
        found[name] = int(rest.split()[0]) * (1024 if rest.rstrip().endswith("kB") else 1)
    return found


def _read_os_release() -> dict[str, str]:
    pairs = (line.partition("=") for line in _read_text("/etc/os-release").splitlines())
    return {name: value.strip().strip('"') for name, _, value in pairs}


def _read_text(path: str) -> str:
    """Returns the content of a file, or an empty string if it cannot be read."""
    try:
        return Path(path).read_text().strip()
    except OSError:
        return ""
