"""One life of a cluster under load, from its creation by the last release to its restore on new masters."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.load import Load, under_load
from tests.support.provisioner.clusters.versions import BROKEN_KUBELET, NEXT, create_with_last_release, using_version
from tests.support.provisioner.clusters.waiting import wait_until

PLANNED_GAP_S = 2
"""With three masters, the API is never away for longer during a planned step. This needs an idle host."""


class Life:
    """Collects the problems of all steps, so that a long run reports more than the first."""

    def __init__(self, load: Load) -> None:
        self.load = load
        self.problems: list[str] = []

    @contextmanager
    def step(self, name: str, *, keeps_api: bool = False, keeps_service: bool = True) -> Iterator[None]:
        began_s = time.monotonic()
        self.load.take()
        yield
        period = self.load.take()
        summary = (
            f"{name}: {time.monotonic() - began_s:.0f} s, {len(period.failed_requests)} of {period.requests} requests"
            f" failed {period.failed_requests[:2]}, longest time without a write {period.longest_gap_s:.1f} s"
        )
        print(summary, flush=True)
        if (keeps_service and period.failed_requests) or (keeps_api and period.longest_gap_s > PLANNED_GAP_S):
            self.problems.append(summary)


def test_one_life(clusters: Clusters, tmp_path: Path) -> None:
    cluster = clusters.lab(workers=2)
    create_with_last_release(cluster, tmp_path)
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")
    with under_load(cluster, "worker-1") as load:
        life = Life(load)
        with life.step("upgrade"):
            cluster.apply()
        with life.step("grow to three masters"):
            cluster.write(masters=3)
            cluster.apply()
        with life.step("rotate all keys", keeps_api=True):
            cluster.kfs("rotate", "--yes", timeout_s=3000)
        with life.step("lose a master"):
            cluster.lose_machines("master-1")
            written = len(load.acknowledged)
            wait_until(lambda: len(load.acknowledged) > written + 10)
        with life.step("replace it", keeps_api=True):
            cluster.apply()
        with life.step("a broken upgrade", keeps_api=True), using_version(cluster, tmp_path, NEXT, BROKEN_KUBELET):
            assert "the cluster runs as before" in cluster.kfs("apply", status=1).stderr
        with life.step("a worker leaves", keeps_api=True):
            cluster.write(workers=1)
            cluster.apply("--prune")
        with life.step("reboot", keeps_service=False):
            cluster.kfs("stop")
            cluster.kfs("start")
            cluster.kubectl("rollout", "status", "deployment/web", "--timeout=300s")
            load.wait_for_service()
        assert load.list_lost_writes() == []
        with life.step("back up", keeps_api=True):
            recipient = cluster.kfs("backup", "keygen", str(tmp_path / "key")).stdout.strip()
            before = list(load.acknowledged)
            cluster.kfs("backup", "create", str(tmp_path / "life.age"), f"--recipient={recipient}")
        with life.step("lose all masters, and restore"):
            cluster.lose_machines("master-1", "master-2", "master-3")
            cluster.kfs("restore", str(tmp_path / "life.age"), f"--identity={tmp_path / 'key'}", "--yes")
        assert before and load.list_lost_writes(before) == []
    assert cluster.get("secret", "kept")["data"] == {"a": "Yg=="}
    cluster.kubectl("scale", "deployment/web", "--replicas=3")
    cluster.kubectl("rollout", "status", "deployment/web", "--timeout=300s")
    assert life.problems == []
