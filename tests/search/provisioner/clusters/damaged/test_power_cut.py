"""The faults of a lab act as real ones do: a cut of power, a partition, lost packets, and a pause."""

import re
import socket
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.providers.base import answers_ssh
from k8sfromscratch.provisioning.providers.faults import Faults
from tests.support.provisioner.clusters.dead_machines import VOLUME
from tests.support.provisioner.clusters.failures import is_whole
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters, run
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

PLACED = VOLUME.replace("  containers:", "  nodeSelector: {kubernetes.io/hostname: worker-2}\n  containers:").replace(
    '"9999"]', '"9999"], volumeMounts: [{name: data, mountPath: /data}]'
)
WRITE = "cd {} && echo synced >synced && sync synced . && echo cached >cached && cat cached"


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    cluster = clusters.lab(masters=3, workers=2)
    cluster.apply()
    return cluster


def count_answers(cluster: Cluster, sender: str, receiver: str, count: int = 3) -> int:
    ping = f"ping -q -c {count} -i 0.01 -W 1 {cluster.access(receiver).address}"
    return int(re.findall(r"(\d+) received", cluster.ssh(sender, ping, status=None))[0])


def is_silent(cluster: Cluster, machine: str) -> bool:
    """Returns whether the machine answers neither this host nor worker-1."""
    return not answers_ssh(cluster.access(machine).address) and not count_answers(cluster, "worker-1", machine)


def test_a_cut_is_silent_and_keeps_only_synced_data(cluster: Cluster) -> None:
    cluster.kubectl("apply", "--filename=-", stdin=PLACED)
    cluster.kubectl("wait", "pod/holder", "--for=condition=Ready", "--timeout=180s")
    in_pod = ("exec", "holder", "--", "sh", "-c")
    assert "btrfs" in cluster.kubectl(*in_pod, "grep /data /proc/mounts")
    loop = cluster.ssh("worker-2", "truncate -s 1M /root/image && losetup --find --show /root/image").strip()
    with socket.create_connection((cluster.access("worker-2").address, 22), timeout=3) as connection:
        assert connection.recv(1000).startswith(b"SSH-")
        assert cluster.kubectl(*in_pod, WRITE.format("/data")) == "cached\n"
        for folder in ("/root", "/mnt/shared"):
            assert cluster.ssh("worker-2", WRITE.format(folder)) == "cached\n"
        assert "unsynced" not in cluster.kfs("stop", "--power-off", "worker-2").stdout
        connection.sendall(b"SSH-")
        with pytest.raises(TimeoutError):
            connection.recv(1000)
    cluster.kfs("stop", "--power-off", "worker-2")
    cluster.kfs("start", "worker-2")

    assert cluster.ssh("worker-2", "cat /root/synced /root/cached", status=None) == "synced\n"
    assert cluster.ssh("worker-2", "cat /mnt/shared/synced /mnt/shared/cached") == "synced\ncached\n"
    wait_until(lambda: cluster.kubectl(*in_pod, "cat /data/synced", status=None))
    assert cluster.kubectl(*in_pod, "cat /data/synced /data/cached", status=None) == "synced\n"
    assert "/root/image" not in run(["losetup", loop], status=None).stdout
    cluster.kubectl("delete", "--filename=-", stdin=PLACED)


def test_a_partition_and_a_broken_link_drop_only_their_packets(cluster: Cluster) -> None:
    faults = Faults(cluster.open_provider())
    with faults.partition("worker-2"):
        assert is_silent(cluster, "worker-2")
        assert count_answers(cluster, "master-1", "worker-1") == 3
    with faults.break_link("worker-1", "worker-2"):
        assert [count_answers(cluster, sender, "worker-2") for sender in ("master-1", "worker-1")] == [3, 0]
    wait_until(lambda: count_answers(cluster, "worker-1", "worker-2") == 3)
    with pytest.raises(SpecError, match="no running machine 'worker-9'"):
        faults.partition("worker-9")


def test_a_share_of_the_packets_is_lost(cluster: Cluster) -> None:
    """A ping and its answer both arrive in 64 % of the attempts. The limits are six standard deviations away."""
    with Faults(cluster.open_provider()).lose_packets(20, "worker-1", "worker-2"):
        assert 255 < count_answers(cluster, "worker-1", "worker-2", 500) < 385


def test_a_paused_machine_neither_works_nor_answers_and_can_be_cut(cluster: Cluster) -> None:
    faults = Faults(cluster.open_provider())
    clock = Path(cluster.directory, "shared", "clock")
    cluster.ssh("worker-2", "systemd-run sh -c 'while echo tick >>/mnt/shared/clock; do sleep 0.1; done'")
    wait_until(clock.exists)
    with faults.pause("worker-2"):
        assert is_silent(cluster, "worker-2")
        ticks = clock.read_text()
        let_pass(1)
        assert clock.read_text() == ticks
    wait_until(lambda: clock.read_text() != ticks and not is_silent(cluster, "worker-2"))
    with faults.pause("worker-2"):
        cluster.kfs("stop", "--power-off", "worker-2")
        cluster.kfs("start", "worker-2")
        assert not is_silent(cluster, "worker-2")
    wait_until(lambda: is_whole(cluster))


def test_a_cut_right_after_a_deployment_loses_nothing(clusters: Clusters) -> None:
    """The kernel would write the new files only 30 s later."""
    cluster = clusters.lab(workers=1)
    cluster.apply()
    cluster.kfs("stop", "--power-off")
    cluster.kfs("start")
    assert cluster.apply()["changes"] == []
