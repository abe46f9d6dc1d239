"""`kfs cluster watch` repairs, replaces, adds and removes the machines of a lab."""

import json

from tests.support.provisioner.clusters.failures import watching
from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.waiting import let_pass, wait_until
from tests.support.provisioner.watch.process import DATABASE, describe_actions, find_database, list_ready

MACHINES = ["master-1", "worker-1", "worker-2"]


def test_a_lab_looks_after_itself(clusters: Clusters) -> None:
    cluster = clusters.lab(workers=2, pools={"extra": {"count": 0, "max": 1, "labels": {"pool": "extra"}}})
    cluster.apply()
    cluster.kubectl("apply", "-f-", stdin=DATABASE.replace("IMAGE", cluster.busybox))
    wait_until(lambda: find_database(cluster))
    first = find_database(cluster)

    with watching(cluster):
        cluster.kfs("stop", "--power-off", first)
        wait_until(lambda: describe_actions(cluster))
    with watching(cluster, "--shrink-after=1"):
        wait_until(lambda: find_database(cluster) not in ("", first) and list_ready(cluster) == MACHINES)
        wait_until(
            lambda: describe_actions(cluster) == [f"{action} {first}" for action in ("fence", "release", "start")]
        )

        cluster.kfs("stop", first)
        let_pass(60)
        assert first not in list_ready(cluster) and len(describe_actions(cluster)) == 3
        cluster.kfs("start")

        journal = cluster.directory / "watch.json"
        wait_until(lambda: first in json.loads(journal.read_text())["empty_s"])
        cluster.lose_machines(first)
        wait_until(lambda: f"replace {first}" in describe_actions(cluster) and list_ready(cluster) == MACHINES, 400)

        overrides = json.dumps({"spec": {"nodeSelector": {"pool": "extra"}, "terminationGracePeriodSeconds": 1}})
        image = (f"--image={cluster.busybox}", "--image-pull-policy=Never")
        cluster.kubectl("run", "bare", *image, f"--overrides={overrides}", "--", "sleep", "9999")
        wait_until(lambda: "add extra-1" in describe_actions(cluster), 400)
        cluster.kubectl("wait", "pod/bare", "--for=condition=Ready", "--timeout=120s")
        assert cluster.apply()["pending_removals"] == [] and "extra-1" in list_ready(cluster)

        cluster.kubectl("delete", "pod", "bare")
        wait_until(lambda: "remove extra-1" in describe_actions(cluster), 400)
    assert cluster.apply()["pending_removals"] == [] and list_ready(cluster) == MACHINES
    users = [entry["user"] for entry in json.loads(cluster.kfs("history", "--json").stdout)["deployments"]]
    assert users.count("kfs-watch") == 3
