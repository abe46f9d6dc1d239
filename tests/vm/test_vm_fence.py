"""`kfs cluster watch` fences an own machine with Debian's `fence_virsh`. The machines are guests of a libvirt host.

this machine .1 ─ switch ─ the host .3, with sshd     master-1, worker-1, worker-2
"""

from collections.abc import Callable
from ipaddress import IPv4Network

import pytest

from k8sfromscratch.provisioning.providers.faults import Faults
from k8sfromscratch.provisioning.shell import run
from tests.support.programs import libvirtd
from tests.support.programs.libvirt_hosts import BRIDGE, run_host
from tests.support.provisioner.clusters.failures import watching
from tests.support.provisioner.clusters.fixtures import NETWORK, Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.watch.process import DATABASE, describe_actions, find_database, list_ready

pytestmark = [pytest.mark.vm, pytest.mark.timeout(5400)]

SWITCH = "kfsf-lan"
TIMEOUT_S = 1800
READ_BOOT = "cat /proc/sys/kernel/random/boot_id"


def test_a_frozen_machine_is_fenced_and_returns(clusters: Clusters, needs: Callable[..., None]) -> None:
    needs("libvirtd", "virsh", "fence_virsh", root=True)
    network = IPv4Network((int(NETWORK.network_address) + 256, 24))  # that of the first `boot`
    run(["ip", "link", "add", SWITCH, "up", "type", "bridge"])
    clusters.cleanup.callback(run, ["ip", "link", "delete", SWITCH])
    run(["ip", "address", "add", f"{network[1]}/24", "dev", SWITCH])
    host = clusters.cleanup.enter_context(run_host("a"))
    host.plug_into(SWITCH)
    lab = {
        "PROVIDER": "libvirt",
        "LIBVIRT_URI": host.serve_ssh(str(network[3])),
        "LIBVIRT_BRIDGE": BRIDGE,
        "DRIVER": libvirtd.driver(),
        "CPUS": "1",
    }
    machines = clusters.boot(workers=2, **{f"LAB_{name}": value for name, value in lab.items()})
    domains = {name: f"{machines.environment['LAB_NAME']}-{name}" for name in ("worker-1", "worker-2")}
    options = {"ip": str(network[3]), "username": "root", "login_timeout": 60, "shell_timeout": 60}
    options |= {"identity_file": str(host.directory / "key"), "ssh_path": str(host.directory / "ssh")}
    workers = [
        machines.listed(name, fence={"agent": "fence_virsh", "options": options | {"plug": domain}})
        for name, domain in domains.items()
    ]
    slow = {"timeout_factor": 6, "node_monitor_grace_period_s": 80, "control_plane": "compact", "backups": False}
    cluster = clusters.own(machines, workers=workers, **slow)
    cluster.apply(timeout_s=2 * TIMEOUT_S)
    cluster.kubectl("apply", "-f-", stdin=DATABASE.replace("IMAGE", cluster.busybox))
    wait_until(lambda: find_database(cluster), TIMEOUT_S)
    first = find_database(cluster)
    boot = cluster.ssh(first, READ_BOOT)

    with watching(cluster), Faults(machines.open_provider()).pause(first):
        wait_until(lambda: find_database(cluster) not in ("", first), TIMEOUT_S)
        wait_until(lambda: len(list_ready(cluster)) == 3, TIMEOUT_S)
    assert describe_actions(cluster) == [f"{action} {first}" for action in ("fence", "release", "start")]
    assert cluster.ssh(first, READ_BOOT) != boot
