"""Limits and counts what the processes of a container use (control groups, version 1 and 2).

A process belongs to one group in each hierarchy, and its children are born there. The group therefore also finds all
processes of a container, to end them.
"""

import signal
import time
from collections.abc import Iterator, Set
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.cgroups import list_controllers, list_hierarchies
from k8sfromscratch.linux.processes import ProcessId
from k8sfromscratch.native_runtime.specification import Limits

CONTROLLERS = ("cpu", "cpuset", "io", "memory", "pids")
DEFAULT_PERIOD_US = 100_000
REMOVE_TIMEOUT_S = 10.0
_SHARES_MIN, _SHARES_MAX, _WEIGHT_MAX = 2, 262_144, 10_000


class ControlGroup:
    """A group. `path` is absolute in each hierarchy. Methods raise OSError."""

    def __init__(self, path: str) -> None:
        self._path = path.strip("/")
        self._controllers = list_controllers()
        self._hierarchies = list_hierarchies()

    def create(self, limits: Limits) -> None:
        controllers = {*CONTROLLERS, *(("hugetlb",) if limits.huge_pages else ())}
        for hierarchy in self._hierarchies:
            self._make(hierarchy, controllers)
        self.update(limits)

    def _make(self, hierarchy: Path, controllers: Set[str]) -> None:
        """Creates the group and those above it. Version 2 has each controller only if the group above enables it."""
        directory = hierarchy
        for part in self._path.split("/"):
            control = directory / "cgroup.subtree_control"
            if control.exists():
                available = set((directory / "cgroup.controllers").read_text().split())
                if missing := available.intersection(controllers) - set(control.read_text().split()):
                    control.write_text(" ".join(f"+{name}" for name in sorted(missing)))
            above, directory = directory, directory / part
            directory.mkdir(exist_ok=True)
            for name in ("cpuset.cpus", "cpuset.mems"):  # empty in new groups of version 1, which then refuse processes
                file = directory / name
                if not control.exists() and file.exists() and not file.read_text().strip():
                    file.write_text((above / name).read_text())

    def add_this_process(self) -> None:
        for hierarchy in self._hierarchies:
            (hierarchy / self._path / "cgroup.procs").write_text("0")

    def update(self, limits: Limits) -> None:
        """Changes the limits. Raises OSError, for example for a memory limit below the present usage."""
        cpu, is_v2 = self._find("cpu")
        period_us = limits.cpu_period_us or DEFAULT_PERIOD_US
        if limits.cpu_shares:
            shares = min(max(limits.cpu_shares, _SHARES_MIN), _SHARES_MAX)
            weight = 1 + (shares - _SHARES_MIN) * (_WEIGHT_MAX - 1) // (_SHARES_MAX - _SHARES_MIN)
            (cpu / ("cpu.weight" if is_v2 else "cpu.shares")).write_text(str(weight if is_v2 else shares))
        if limits.cpu_quota_us and is_v2:
            quota = "max" if limits.cpu_quota_us < 0 else limits.cpu_quota_us
            (cpu / "cpu.max").write_text(f"{quota} {period_us}")
        elif limits.cpu_quota_us:
            (cpu / "cpu.cfs_period_us").write_text(str(period_us))
            (cpu / "cpu.cfs_quota_us").write_text(str(limits.cpu_quota_us))
        if limits.memory_bytes:
            self._limit_memory(limits.memory_bytes)
        for name, value in (("cpuset.cpus", limits.cpuset_cpus), ("cpuset.mems", limits.cpuset_mems)):
            if value:
                (self._find("cpuset")[0] / name).write_text(value)

        for size, limit_bytes in limits.huge_pages.items():
            if "hugetlb" in self._controllers:
                hugetlb, is_hugetlb_v2 = self._find("hugetlb")
                name = f"hugetlb.{size}.{'max' if is_hugetlb_v2 else 'limit_in_bytes'}"
                (hugetlb / name).write_text(str(limit_bytes))

    def _limit_memory(self, limit_bytes: int) -> None:
        """Limits memory, and memory with swap together, so that the container cannot swap."""
        memory, is_v2 = self._find("memory")
        if is_v2:
            (memory / "memory.max").write_text(str(limit_bytes))
            swap = memory / "memory.swap.max"
            if swap.exists():
                swap.write_text("0")
            return
        files = [memory / "memory.limit_in_bytes", memory / "memory.memsw.limit_in_bytes"]
        files = [file for file in files if file.exists()]
        # The second limit may never be below the first one.
        is_larger = limit_bytes > int(files[0].read_text())
        for file in reversed(files) if is_larger else files:
            file.write_text(str(limit_bytes))

    def count_oom_kills(self) -> int:
        """Returns how many processes the kernel killed because the memory limit was reached."""
        memory, is_v2 = self._find("memory")
        with suppress(FileNotFoundError):
            lines = (memory / ("memory.events" if is_v2 else "memory.oom_control")).read_text().splitlines()
            return next((int(line.split()[1]) for line in lines if line.startswith("oom_kill ")), 0)
        return 0

    def remove(self) -> None:
        """Kills all processes in the group and in groups below it, and removes these groups. Raises TimeoutError."""
        deadline_s = time.monotonic() + REMOVE_TIMEOUT_S
        for hierarchy in self._hierarchies:
            while (hierarchy / self._path).is_dir():
                for directory in _list_tree(hierarchy / self._path):
                    self._kill(directory)
                    with suppress(OSError):  # busy until the kernel has ended all processes
                        directory.rmdir()
                if (hierarchy / self._path).is_dir():
                    if time.monotonic() > deadline_s:
                        raise TimeoutError(f"processes of the group /{self._path} do not end")
                    time.sleep(0.002)

    def _kill(self, directory: Path) -> None:
        with suppress(FileNotFoundError, ProcessLookupError):
            for pid in (directory / "cgroup.procs").read_text().split():
                with suppress(ProcessLookupError):
                    ProcessId.of(int(pid)).send_signal(signal.SIGKILL)

    def _find(self, controller: str) -> tuple[Path, bool]:
        if controller not in self._controllers:
            raise OSError(f"no cgroup hierarchy has the controller {controller}")
        hierarchy, is_v2 = self._controllers[controller]
        return hierarchy / self._path, is_v2


def _list_tree(directory: Path) -> Iterator[Path]:
    """Yields all groups below a directory, and then the directory itself."""
    with suppress(FileNotFoundError):
        for entry in sorted(directory.iterdir()):
            if entry.is_dir():
                yield from _list_tree(entry)
    yield directory
