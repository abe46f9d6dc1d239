"""`kfs cluster` from the wheel on a small machine of Vagrant, whose pods cannot take the memory of its services.

Only a machine with its own kernel can run out of memory.
"""

import json
import re
from pathlib import Path

import pytest

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.fixtures import clusters as clusters
from tests.support.vm.day_two import TIMEOUT_S, create_from_wheel
from tests.support.vm.small import PROCESSES
from tests.support.vm.vagrant import environment as environment

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]
HUNGRY = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "hungry"},
    "spec": {
        # The kubelet never evicts such a pod, and it has the lowest OOM score of all pods.
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
        "restartPolicy": "Never",
        "containers": [
            {
                "name": "main",
                "image": "busybox",
                "imagePullPolicy": "Never",
                "command": ["dd", "if=/dev/zero", "of=/dev/null", "bs=800M", "count=1"],
            }
        ],
    },
}


def test_a_pod_without_a_limit_ends_before_any_service(
    environment: dict[str, str], clusters: Clusters, tmp_path: Path
) -> None:
    cluster = create_from_wheel(environment, clusters, tmp_path, memory_mb=1024, control_plane="compact")
    cluster.kfs("check", timeout_s=TIMEOUT_S)  # after the hungry pod, the node reports pressure for five minutes
    files = "kubepods*/memory.max system.slice/memory.min system.slice/etcd.service/memory.min"
    pods_max, services_min, etcd_min = cluster.ssh("master-1", f"cd /sys/fs/cgroup && cat {files}").split()
    capacity_kib = int(cluster.get("node", "master-1")["status"]["capacity"]["memory"].removesuffix("Ki"))
    assert (int(services_min), etcd_min) == (362 * 2**20, "max")
    assert int(pods_max) == capacity_kib * 1024 - 544 * 2**20

    before = sorted(cluster.ssh("master-1", PROCESSES).split())
    scores = cluster.ssh("master-1", "cat " + " ".join(f"/proc/{pid}/oom_score_adj" for pid in before))
    assert set(scores.split()) == {"-999"}
    cluster.kubectl("create", "-f-", stdin=json.dumps(HUNGRY))
    cluster.kubectl("wait", "pod/hungry", "--for=jsonpath={.status.phase}=Failed", "--timeout=900s")
    assert cluster.get("pod", "hungry")["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 137
    assert sorted(cluster.ssh("master-1", PROCESSES).split()) == before
    assert set(re.findall(r"oom-kill:constraint=(\w+)", cluster.ssh("master-1", "dmesg"))) == {"CONSTRAINT_MEMCG"}
    cluster.kubectl("delete", "pod", "hungry")
