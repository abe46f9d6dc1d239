"""Cgroups of machines, and their removal with all processes."""

import os
import signal

import pytest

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
