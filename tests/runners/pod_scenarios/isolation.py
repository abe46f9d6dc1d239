"""Runs a program with its own mounts, network, processes and cgroup root.

A kubelet assumes that it owns the machine: it kills the processes of unknown pods, and upstream's changes settings of the
kernel. Here it sees no other pods, and writes these settings to ordinary files.
"""

import os
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

CGROUPS = Path("/sys/fs/cgroup")
GLOBAL_SETTINGS = (
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
)
"""The sysctls that upstream's kubelet writes. No namespace separates them."""
NODE_IP = "192.0.2.1"


def run_isolated(command: Sequence[str]) -> int:
    """Runs the command, and returns its exit code. All processes that it starts end with it."""
    hierarchies = _list_hierarchies()
    if "memory" not in hierarchies:
        raise SystemExit("the pod scenarios need a machine with the controllers of cgroup v1")
    script = [
        "set -e",
        f"umount --recursive --lazy {CGROUPS}",
        *(f"mount -t tmpfs none {path}" for path in (CGROUPS, "/run", "/var/log", "/var/lib")),
        *(f"mkdir {path}; mount -t {kind} -o {options} none {path}" for path, kind, options in hierarchies.values()),
        *(
            f"cat /proc/sys/{name} >/run/sysctl{number}; mount --bind /run/sysctl{number} /proc/sys/{name}"
            for number, name in enumerate(GLOBAL_SETTINGS)
        ),
        "mount --make-rshared /",
        "ip link set lo up; ip link add uplink type veth peer other; ip link set other up; ip link set uplink up",
        f"ip address add {NODE_IP}/24 dev uplink; ip route add default dev uplink",
        'exec "$@"',
    ]
    with _made_groups(hierarchies) as groups:
        enter = "".join(f"echo $$ >{group}/cgroup.procs; " for group in groups) + 'exec "$@"'
        unshare = ("unshare", "--mount", "--net", "--cgroup", "--pid", "--kill-child", "--mount-proc")
        return subprocess.call(["sh", "-ec", enter, "sh", *unshare, "sh", "-c", "\n".join(script), "sh", *command])


def _list_hierarchies() -> dict[str, tuple[Path, str, str]]:
    """Returns the mount point, type and options of each hierarchy, by its controllers as in /proc/self/cgroup."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    return {
        controllers: (Path(point), kind, controllers.replace("name=", "none,name=") or "rw")
        for controllers in _read_own_groups()
        for _, point, kind, options, *_ in mounts
        if Path(point).parent == CGROUPS
        and (kind == "cgroup2" if not controllers else f",{controllers}," in f",{options},")
    }


def _read_own_groups() -> dict[str, str]:
    return {line.split(":")[1]: line.split(":")[2] for line in Path("/proc/self/cgroup").read_text().splitlines()}


@contextmanager
def _made_groups(hierarchies: dict[str, tuple[Path, str, str]]) -> Iterator[list[Path]]:
    """Creates a cgroup below each cgroup of this process, and removes it with its children."""
    own = _read_own_groups()
    groups = [Path(f"{path}{own[key]}", f"kfs-pods-{os.getpid()}") for key, (path, _, _) in hierarchies.items()]
    try:
        for group in groups:
            group.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (group / name).exists():
                    (group / name).write_text((group.parent / name).read_text())
        yield groups
    finally:
        for group in groups:
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)
