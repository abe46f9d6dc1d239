"""Creates a separate cgroup for each machine, in all cgroup hierarchies of this host.

On a host without systemd, nspawn machines would otherwise share all cgroups. One machine's `containerd.service` would
then contain its neighbor's processes, and stopping it would kill the neighbor's pods. The launcher joins the cgroup
before it becomes systemd-nspawn. The root of the machine's cgroup namespace is:

    v1    LAB-MACHINE
    v2    LAB-MACHINE/payload, which systemd-nspawn creates beside a group for its own process
"""

import os
import re
import signal
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.cgroups import list_controllers, list_hierarchies, remove_group
from k8sfromscratch.machine_tool.waiting import repeat
from k8sfromscratch.provisioning.errors import MissingTool, NotReady

POLL_S = 0.05
PROCESSOR_WEIGHTS = {"cpu.shares": 1024, "cpu.weight": 100}
"""Weight files of cgroup v1 and v2, with the default weight."""
CONTROLLERS = ("cpu", "cpuset", "hugetlb", "io", "memory", "pids")
"""The controllers that the kubelet and the runtimes use."""


def create(name: str) -> list[Path]:
    """Creates the cgroup in each hierarchy. Returns the `cgroup.procs` files. To join the cgroup, a process writes its
    ID into them.
    """
    for controller, (hierarchy, is_v2) in list_controllers().items():
        # systemd enables only those that its own units need.
        if is_v2 and controller in CONTROLLERS:
            (hierarchy / "cgroup.subtree_control").write_text(f"+{controller}")
    joins = []
    for hierarchy in list_hierarchies():
        group = hierarchy / name
        group.mkdir(exist_ok=True)
        # A new v1 cpuset has no processors and no memory, and accepts no processes until they are set.
        for item in ("cpuset.cpus", "cpuset.mems"):
            if (hierarchy / item).exists() and (group / item).exists() and not (group / item).read_text().strip():
                (group / item).write_text((hierarchy / item).read_text())
        joins.append(group / "cgroup.procs")
    return joins


def show_memory_limit(name: str) -> bool:
    """Copies the cgroup's limit to the root of the machine's namespace, from which the kubelet reads its capacity.

    Returns False if systemd-nspawn has not created that group yet. It cannot exist earlier: with v2, a process cannot
    join a group whose children have limits.
    """
    hierarchy, is_v2 = list_controllers()["memory"]
    try:
        if is_v2:
            limit = (hierarchy / name / "memory.max").read_text()
            with (hierarchy / name / "payload" / "memory.max").open("r+") as file:
                file.write(limit)
    except FileNotFoundError:
        return False
    return True


def set_processor_weight(name: str, factor: int) -> None:
    """Gives the cgroup `factor` times as much processor time as a default one if the host is busy. An idle host does not limit
    it.
    """
    for hierarchy in list_hierarchies():
        for file, usual in PROCESSOR_WEIGHTS.items():
            if (hierarchy / name / file).exists():
                (hierarchy / name / file).write_text(str(factor * usual))


def find_names(pattern: str) -> list[str]:
    """Returns the names of the cgroups that match a regular expression."""
    names = {group.name for hierarchy in list_hierarchies() for group in hierarchy.iterdir()}
    return sorted(name for name in names if re.fullmatch(pattern, name))


def processes(name: str) -> set[int]:
    """Returns the IDs of all processes in the cgroup and below it, in all hierarchies."""
    found: set[int] = set()
    for hierarchy in list_hierarchies():
        for directory, _, _ in os.walk(hierarchy / name):
            with suppress(OSError):  # removed in the meantime
                found.update(int(pid) for pid in Path(directory, "cgroup.procs").read_text().split())
    return found


def freeze(name: str) -> None:
    """Halts all processes of the cgroup. With v2, they can still be killed."""
    files = [file for hierarchy in list_hierarchies() if (file := hierarchy / name / "cgroup.freeze").exists()]
    if not files:
        raise MissingTool(f"this host cannot pause {name}: it needs Linux 5.2 and a mounted cgroup v2")
    files[0].write_text("1")


def unfreeze(name: str) -> None:
    """Ends `freeze`. The machine may have been stopped."""
    for hierarchy in list_hierarchies():
        with suppress(FileNotFoundError), (hierarchy / name / "cgroup.freeze").open("r+") as file:
            file.write("0")


def _thaw(name: str) -> None:
    """With v1, a killed process does not end while it is frozen, as a pod is during its backup."""
    for hierarchy in list_hierarchies():
        if (hierarchy / name / "freezer.state").exists():
            for directory, _, _ in os.walk(hierarchy / name):
                with suppress(OSError):  # removed in the meantime
                    Path(directory, "freezer.state").write_text("THAWED")


def remove(name: str, *, timeout_s: float = 60) -> None:
    """Kills all processes in the cgroup, which belong to this lab, and removes it with its children."""
    for attempt in repeat(timeout_s, POLL_S):
        remaining = processes(name)
        for pid in remaining:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if remaining:
            _thaw(name)
        else:
            try:
                return remove_group(name)
            except OSError:  # the cgroup can be busy for a moment after its last process has ended
                if attempt.is_last:
                    raise
    raise NotReady(
        f"processes {sorted(remaining)} of cgroup {name} were killed but do not end: /proc/PID/stack shows what they"
        " wait for. Then run the command again"
    )
