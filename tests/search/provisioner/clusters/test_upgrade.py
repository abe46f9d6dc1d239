"""Upgrades of a cluster with three masters under load: their order, failures, interruptions and rollbacks.

Each test begins and ends with this checkout's version.
"""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch import __version__
from tests.support.provisioner.clusters.fixtures import Cluster
from tests.support.provisioner.clusters.load import Load, under_load
from tests.support.provisioner.clusters.upgrade import VERSION, cluster, list_pods, read_dns_image
from tests.support.provisioner.clusters.versions import BROKEN_DNS, BROKEN_KUBELET, NEXT, using_version
from tests.support.provisioner.clusters.waiting import wait_until
from tests.support.provisioner.lab.workloads import IMAGE

__all__ = ["cluster"]


MACHINES = ("master-1", "master-2", "master-3", "worker-1", "worker-2")


@pytest.fixture
def load(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Load]:
    cluster.apply()
    with under_load(cluster, "worker-1") as running:
        yield running
        period = running.take()
        print(f"{request.node.name}: {period}")
        assert period.failed_requests == [] and running.list_lost_writes() == []


def read_versions(cluster: Cluster) -> set[str]:
    return {cluster.ssh(machine, VERSION).strip() for machine in MACHINES}


def read_start_s(cluster: Cluster, machine: str) -> float:
    """Returns when the kubelet has started. The machines share a clock."""
    shown = cluster.ssh(machine, "systemctl show --value --property=ExecMainStartTimestampMonotonic kubelet")
    return int(shown) / 1e6


def kill_after(cluster: Cluster, words: list[str], machine: str, version: str) -> None:
    """Kills a command as soon as the machine has this version."""
    command = cluster.build_command(*words)
    with subprocess.Popen(command, cwd=cluster.file.parent, env=cluster.environment, start_new_session=True) as process:
        wait_until(lambda: cluster.ssh(machine, VERSION, status=None).strip() == version, 600)
        os.killpg(process.pid, signal.SIGKILL)


def test_upgrade_and_rollback(cluster: Cluster, load: Load, tmp_path: Path) -> None:
    pods, image = list_pods(cluster), read_dns_image(cluster)
    with using_version(cluster, tmp_path, NEXT):
        assert "the other masters serve the API" in cluster.kfs("plan", status=None).stdout
        print("upgrade:", cluster.apply()["took_s"], "s")
        starts = [read_start_s(cluster, machine) for machine in MACHINES]
        assert starts == sorted(starts) and read_versions(cluster) == {"0.37.99"} and read_dns_image(cluster) != image
        assert cluster.apply()["changes"] == []
        cluster.kfs("rollback", "--yes")
        assert "no machine has an earlier version" in cluster.kfs("rollback", "--yes", status=1).stderr
    starts = [read_start_s(cluster, machine) for machine in MACHINES]
    assert starts == sorted(starts, reverse=True) and read_versions(cluster) == {__version__}
    assert (list_pods(cluster), read_dns_image(cluster)) == (pods, image)


@pytest.mark.parametrize("fault", [BROKEN_KUBELET, BROKEN_DNS], ids=["kubelet", "dns"])
def test_a_broken_upgrade_goes_back(cluster: Cluster, load: Load, tmp_path: Path, fault: dict[str, str]) -> None:
    image, untouched = read_dns_image(cluster), read_start_s(cluster, "master-2")
    with using_version(cluster, tmp_path, NEXT, fault):
        failures = json.dumps(cluster.apply(status=1)["failures"])
    assert "the cluster runs as before" in failures
    assert (read_versions(cluster), read_dns_image(cluster)) == ({__version__}, image)
    if fault is BROKEN_KUBELET:
        assert "it is broken" in failures and read_start_s(cluster, "master-2") == untouched


def test_killed_commands_continue(cluster: Cluster, load: Load, tmp_path: Path) -> None:
    with using_version(cluster, tmp_path, NEXT):
        for machine in MACHINES:
            kill_after(cluster, ["apply"], machine, "0.37.99")
        cluster.apply()
        assert read_versions(cluster) == {"0.37.99"}
        for machine in reversed(MACHINES):
            kill_after(cluster, ["rollback", "--yes"], machine, __version__)
        cluster.kfs("rollback", "--yes")
    assert read_versions(cluster) == {__version__}


def test_unsafe_upgrades_are_refused(cluster: Cluster, load: Load, tmp_path: Path) -> None:
    starts = [read_start_s(cluster, machine) for machine in MACHINES]
    for change, reason in (
        ('__version__ = "0.39.0"\n', "deploy a version 0.38 first"),
        ("DATA_FORMAT = 0\n", "cannot read"),
    ):
        with using_version(cluster, tmp_path, {"__init__.py": change}):
            assert reason in cluster.kfs("apply", status=1).stderr
    cluster.ssh("master-3", "systemctl stop etcd")
    with using_version(cluster, tmp_path, NEXT):
        assert "would lose its quorum" in cluster.kfs("apply", "--limit=master-1", status=1).stderr
    cluster.ssh("master-3", "systemctl start etcd")
    assert [read_start_s(cluster, machine) for machine in MACHINES] == starts


def test_nodes_are_drained_only_if_containers_must_restart(cluster: Cluster, load: Load) -> None:
    pods = list_pods(cluster)
    cluster.write(kubelet_flags="--max-pods=99")
    cluster.apply("--limit=workers")
    assert list_pods(cluster) == pods
    cluster.write(kubelet_flags="--cpu-manager-policy=static --kube-reserved=cpu=100m")
    assert "needs a master" in cluster.kfs("apply", "--limit=workers", status=1).stderr
    on_first = json.dumps({"spec": {"nodeName": "worker-1", "terminationGracePeriodSeconds": 1}})
    cluster.kubectl("run", "alone", f"--image={IMAGE}", f"--overrides={on_first}", "--command", "sleep", "9999")
    assert "its pods default/alone" in cluster.kfs("apply", "--limit=master-1,workers", status=1).stderr
    cluster.kubectl("delete", "pod", "alone")
    cluster.apply("--limit=master-1,workers")
    assert not list_pods(cluster) & pods
    assert not any(node["spec"].get("unschedulable") for node in cluster.get("nodes")["items"])
    cluster.write(kubelet_flags=None)
