"""A healthy machine is never harmed: no early eviction, no agreement that it is unreachable, and no action of `watch`.

KFS_DISTURBANCE_S replaces the duration of each disturbance. The last test shows that a real failure raises all alarms.
"""

import os
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from k8sfromscratch.api.times import parse_time
from k8sfromscratch.core.node_failures import AGREED
from k8sfromscratch.provisioning.providers.faults import Faults
from tests.support.provisioner.clusters.failures import is_whole, list_actions, watching
from tests.support.provisioner.clusters.fixtures import Cluster, Clusters
from tests.support.provisioner.clusters.load import deploy_application
from tests.support.provisioner.clusters.versions import NEXT, using_version
from tests.support.provisioner.clusters.waiting import let_pass, wait_until

MASTERS = ("master-1", "master-2", "master-3")
WORKERS = ("worker-1", "worker-2")
TOLERATION_S = 300
"""Upstream evicts the pods of a node that has not been ready for this time."""
AFTERMATH_S = 25
"""An agreement that the end of a disturbance causes would need one missed renewal."""
LOAD = 50
REASONS = '--output=jsonpath={.metadata.name} {.status.conditions[?(@.type=="Ready")].reason}{"\\n"}'


def endure(default_s: float = 300) -> None:
    let_pass(float(os.environ.get("KFS_DISTURBANCE_S", default_s)))


class Alarms:
    """Collects what the cluster and `watch` have done to nodes since its creation."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._began_s = int(time.time())
        self._actions = list_actions(cluster)
        self.reasons: set[tuple[str, ...]] = set()
        """Each node with the reasons that its condition Ready has had."""
        self.ended = threading.Event()

    def follow_nodes(self) -> None:
        """Short watches survive the loss of their apiserver."""
        while not self.ended.wait(0.2):
            lines = self._cluster.kubectl("get", "nodes", "--watch", "--request-timeout=10s", REASONS, status=None)
            self.reasons |= {tuple(line.split()) for line in lines.splitlines()}

    def list_raised(self) -> dict[str, list[object]]:
        events = self._cluster.get("events", "--field-selector=reason=TaintManagerEviction")["items"]
        found = {
            "agreed": [pair[0] for pair in self.reasons if AGREED in pair],
            "evicted": [
                event["message"]
                for event in events
                if event["message"].startswith("Marking for deletion")
                and 0 <= parse_time(event["firstTimestamp"]).timestamp() - self._began_s < TOLERATION_S
            ],
            "actions": [action for action in list_actions(self._cluster) if action not in self._actions],
        }
        return {alarm: cases for alarm, cases in found.items() if cases}

    def check_none(self) -> None:
        wait_until(lambda: is_whole(self._cluster), 300)
        let_pass(AFTERMATH_S)
        assert {pair[0] for pair in self.reasons} >= {*MASTERS, *WORKERS}
        assert self.list_raised() == {}


@pytest.fixture(scope="module")
def cluster(clusters: Clusters) -> Cluster:
    cluster = clusters.lab(masters=len(MASTERS), workers=len(WORKERS))
    cluster.apply()
    deploy_application(cluster)
    return cluster


@pytest.fixture
def alarms(cluster: Cluster) -> Iterator[Alarms]:
    """Each worker has a pod that an agreement would replace."""
    if not all(cluster.open_provider().names().values()):  # an earlier test has failed
        cluster.kfs("start")
    wait_until(lambda: is_whole(cluster), 300)
    wait_until(lambda: spread_pods(cluster))
    alarms = Alarms(cluster)
    follower = threading.Thread(target=alarms.follow_nodes)
    follower.start()
    try:
        with watching(cluster):
            yield alarms
    finally:
        alarms.ended.set()
        follower.join()


def list_pods(cluster: Cluster) -> dict[str, str]:
    """Returns the node of each running pod of the application."""
    pods = cluster.get("pods", "--selector=app=web", "--field-selector=status.phase=Running")["items"]
    return {
        pod["metadata"]["name"]: pod["spec"]["nodeName"] for pod in pods if "deletionTimestamp" not in pod["metadata"]
    }


def spread_pods(cluster: Cluster) -> bool:
    """Returns whether each worker has a pod. Otherwise, it lets the scheduler place one again."""
    cluster.kubectl("rollout", "status", "deployment/web", "--timeout=300s")
    pods = list_pods(cluster)
    if len(pods) == 2 and len({*pods.values()}) == 1:
        cluster.kubectl("delete", "pod", min(pods))
    return {*pods.values()} == {*WORKERS}


def test_a_load_of_50(cluster: Cluster, alarms: Alarms) -> None:
    pods = list_pods(cluster)
    with ExitStack() as cleanup:
        for _ in range(LOAD):
            # The kernel's autogroups would give all processes of one session the share of a single one.
            loop = ["sh", "-c", "while :; do :; done"]
            process = cleanup.enter_context(subprocess.Popen(loop, start_new_session=True))
            cleanup.callback(process.kill)
        wait_until(lambda: os.getloadavg()[0] >= 0.9 * LOAD, 300)
        endure(1800)
    alarms.check_none()
    assert list_pods(cluster) == pods


def test_lost_packets(cluster: Cluster, alarms: Alarms) -> None:
    pods = list_pods(cluster)
    with Faults(cluster.open_provider()).lose_packets(20, *MASTERS, *WORKERS):
        endure()
    alarms.check_none()
    assert list_pods(cluster) == pods


@pytest.mark.parametrize("peer", ["worker-1", "master-1"])
def test_a_broken_link(cluster: Cluster, alarms: Alarms, peer: str) -> None:
    pods = list_pods(cluster)
    with Faults(cluster.open_provider()).break_link(peer, "worker-2"):
        endure()
    alarms.check_none()
    assert list_pods(cluster) == pods


def test_a_slow_reboot(cluster: Cluster, alarms: Alarms) -> None:
    """An nspawn machine stays off after this command, as a server does during its tests of the hardware."""
    provider = cluster.open_provider()
    cluster.ssh("worker-2", "systemctl reboot", status=None)
    wait_until(lambda: not provider.is_running("worker-2"))
    endure()
    assert not provider.is_running("worker-2")
    cluster.kfs("start", "worker-2")
    alarms.check_none()


@pytest.mark.parametrize("machines", [("worker-2",), ()], ids=["worker", "all"])
def test_a_stop(cluster: Cluster, alarms: Alarms, machines: tuple[str, ...]) -> None:
    cluster.kfs("stop", *machines)
    endure()
    assert not cluster.open_provider().is_running("worker-2")
    cluster.kfs("start", *machines)
    alarms.check_none()


def test_all_masters_are_off(cluster: Cluster, alarms: Alarms) -> None:
    pods = list_pods(cluster)
    cluster.kfs("stop", "--power-off", *MASTERS)
    endure()
    cluster.kfs("start", *MASTERS)
    alarms.check_none()
    assert list_pods(cluster) == pods


def test_an_upgrade(cluster: Cluster, alarms: Alarms, tmp_path: Path) -> None:
    pods = list_pods(cluster)
    with using_version(cluster, tmp_path, NEXT):
        assert cluster.apply()["changes"]
    alarms.check_none()
    assert list_pods(cluster) == pods


def test_a_real_failure_raises_all_alarms(cluster: Cluster, alarms: Alarms) -> None:
    cluster.kfs("stop", "--power-off", "worker-2")
    wait_until(lambda: alarms.list_raised().keys() == {"agreed", "evicted", "actions"})
    wait_until(lambda: is_whole(cluster), 300)
