"""Cgroups of machines, and their removal with all processes."""

import os
from collections.abc import Callable, Iterator

import pytest

from k8sfromscratch.linux.cgroups import limit_memory, list_hierarchies, read_memory_limit
from k8sfromscratch.provisioning.providers.nspawn import cgroups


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
