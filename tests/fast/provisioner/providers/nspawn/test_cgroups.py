"""Cgroups of machines, and their removal with all processes."""

import os
import signal
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.linux.cgroups import limit_memory, list_hierarchies, read_memory_limit
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.providers.nspawn import cgroups


def test_processes_that_do_not_end_are_reported_with_a_hint(monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that waits in the kernel, for example for a disk, cannot be killed. This affects only one machine and
    is not a bug in the lab.
    """
    killed: list[tuple[int, int]] = []
    monkeypatch.setattr(cgroups, "processes", lambda _name: {4711})
    monkeypatch.setattr(os, "kill", lambda pid, number: killed.append((pid, number)))
    with pytest.raises(
        ProvisioningError,
        match=r"processes \[4711\] of cgroup kfs-worker-1 were killed but do not end: /proc/PID/stack",
    ):
        cgroups.remove("kfs-worker-1", timeout_s=-1)
    assert killed == [(4711, signal.SIGKILL)]


@pytest.fixture
def group(needs: Callable[..., None]) -> Iterator[str]:
    """Name of a cgroup for the test in the hierarchies of this host."""
    needs(root=True)
    name = f"kfs-test-{os.getpid()}"
    cgroups.create(name)
    yield name
    cgroups.remove(name)


def test_a_machine_can_get_a_larger_share_of_a_busy_hosts_processors(group: str) -> None:
    """Works with v1 and v2, whose files have different units."""

    def weights() -> dict[str, int]:
        files = [hierarchy / group / file for hierarchy in list_hierarchies() for file in ("cpu.shares", "cpu.weight")]
        return {file.name: int(file.read_text()) for file in files if file.exists()}

    usual = weights()
    assert usual, "this host has no cgroup controller for processors"
    cgroups.set_processor_weight(group, 8)
    assert weights() == {name: 8 * weight for name, weight in usual.items()}
    cgroups.set_processor_weight(group, 1)
    assert weights() == usual


def test_a_machine_has_its_own_memory_limit(group: str) -> None:
    assert read_memory_limit(group) == 0
    limit_memory(group, 512 << 20)
    assert read_memory_limit(group) == 512 << 20
