"""The machines and their nodes."""

import pytest

from k8sfromscratch import KUBERNETES_VERSION
from tests.support.provisioner.lab.fixtures import Lab


@pytest.mark.machine
def test_every_machine_is_a_ready_node(lab: Lab) -> None:
    lab.kubectl("wait", "node", "--all", "--for=condition=Ready", "--timeout=60s", timeout_s=70)
    nodes = {node["metadata"]["name"]: node for node in lab.get("nodes")["items"]}
    assert set(nodes) == {machine.name for machine in lab.spec.machines}
    for machine in lab.spec.machines:
        status = nodes[machine.name]["status"]
        internal = [entry["address"] for entry in status["addresses"] if entry["type"] == "InternalIP"]
        assert internal == lab.spec.node_addresses(machine)
        assert status["nodeInfo"]["kubeletVersion"] == KUBERNETES_VERSION


def test_kubectl_prints_the_usual_columns_for_nodes(lab: Lab) -> None:
    header, *rows = lab.kubectl("get", "nodes").splitlines()
    assert header.split() == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
    table = {row.split()[0]: row.split() for row in rows}
    assert all(table[master][1:3] == ["Ready", "control-plane"] for master in lab.masters)
    assert all(row[4] == KUBERNETES_VERSION for row in table.values())


def test_only_masters_have_a_taint_against_workloads(lab: Lab) -> None:
    tainted = {node["metadata"]["name"] for node in lab.get("nodes")["items"] if node["spec"].get("taints")}
    assert tainted == set(lab.masters)


def test_each_machine_has_its_own_cgroups(lab: Lab) -> None:
    """The containerds of two machines must not share a cgroup, because cleaning it up on one machine would kill the
    other's pods.
    """
    seen: dict[str, set[str]] = {}
    for worker in lab.workers:
        # In every hierarchy, all processes of the cgroup must be visible in this machine.
        output = lab.ssh(
            worker,
            "find /sys/fs/cgroup -path '*containerd.service/cgroup.procs' -exec cat {} +; echo; cat"
            " /proc/sys/kernel/random/boot_id /etc/machine-id",
        )
        pids = set(output.split("\n\n")[0].split())
        assert "0" not in pids, "a process of another machine shows as 0 here"
        seen[worker] = pids
    assert all(seen.values())
    # cgroup v2 is a single hierarchy. For v1, the hierarchy of one controller is sufficient.
    hierarchy = lab.ssh(
        lab.workers[0], "if [ -d /sys/fs/cgroup/pids ]; then echo /sys/fs/cgroup/pids; else echo /sys/fs/cgroup; fi"
    ).strip()
    lab.ssh(lab.workers[0], f"mkdir {hierarchy}/own-cgroup-test")
    try:
        for other in lab.workers[1:]:
            assert lab.ssh(other, f"ls {hierarchy} | grep -c own-cgroup-test || true").strip() == "0"
    finally:
        lab.ssh(lab.workers[0], f"rmdir {hierarchy}/own-cgroup-test")


def test_a_machine_can_write_more_to_its_console_than_a_terminal_buffers(lab: Lab) -> None:
    """systemd writes a line for each mount in a shutdown, and would block."""
    lab.ssh(lab.masters[0], "[ ! -e /dev/console ] || seq 20000 >/dev/console")
