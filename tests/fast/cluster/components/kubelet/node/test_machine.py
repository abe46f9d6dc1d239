"""Properties that the kubelet reads from its machine."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from k8sfromscratch.components.kubelet.node import machine
from k8sfromscratch.linux import cgroup_usage, cgroups


@pytest.mark.parametrize(
    ("resolv_conf", "resolved", "servers"),
    [
        ("nameserver 127.0.0.53", "nameserver 192.0.2.1", ("192.0.2.1",)),
        ("nameserver 127.0.0.53", None, ("127.0.0.53",)),
        ("nameserver 192.0.2.2", "nameserver 192.0.2.1", ("192.0.2.2",)),
    ],
)
def test_pods_get_the_name_servers_behind_systemd_resolved(tmp_path, monkeypatch, resolv_conf, resolved, servers):
    monkeypatch.setattr(machine, "RESOLVED_FILE", tmp_path / "resolved.conf")
    (tmp_path / "resolv.conf").write_text(resolv_conf)
    if resolved is not None:
        (tmp_path / "resolved.conf").write_text(resolved)
    assert machine.read_resolver(tmp_path / "resolv.conf").servers == servers


def test_a_kubelet_that_runs_on_one_processor_reports_all(tmp_path):
    """Administrators often limit the kubelet to the processors of the system."""

    def read() -> int:
        os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})  # only of this thread
        return machine.read_capacity(tmp_path).cpus

    with ThreadPoolExecutor(1) as executor:
        assert executor.submit(read).result() == machine.read_capacity(tmp_path).cpus == len(os.sched_getaffinity(0))


def test_a_machine_that_is_a_container_reports_the_usage_of_its_cgroup(tmp_path, monkeypatch):
    for module in (cgroups, cgroup_usage):
        monkeypatch.setattr(module, "list_controllers", lambda: dict.fromkeys(("cpu", "memory"), (tmp_path, True)))
    assert machine.read_cpu_total_ns() > 7000
    files = {"cpu.stat": "usage_usec 7", "memory.stat": "", "memory.current": "100", "memory.max": "300"}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert machine.read_cpu_total_ns() == 7000
