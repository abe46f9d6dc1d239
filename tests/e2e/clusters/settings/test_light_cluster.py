"""What a new cluster runs, and what its services do in an idle minute."""

import json
import re

import pytest

from tests.e2e.clusters.conftest import Cluster, Clusters
from tests.e2e.clusters.waiting import let_pass

COUNTERS = """
for pid in $(pgrep -x 'kubelet|kube-proxy|flanneld'); do
    echo $(sed -n 's/^voluntary_ctxt_switches://p' /proc/$pid/status) $(cut -d ' ' -f 11 /proc/$pid/stat)
done
"""
WAKE_UPS_MAX = 600
"""Of a worker's event loops in a minute. Probes, leases, the watchdog and the checks of the kernel cause them."""


def count_activity(cluster: Cluster) -> list[int]:
    """Returns the wake-ups of the worker's event loops, and the page faults of the programs that they have started."""
    rows = [map(int, line.split()) for line in cluster.ssh("worker-1", COUNTERS).splitlines()]
    return [*map(sum, zip(*rows, strict=True))]


@pytest.mark.parametrize("layout", ["separate", "compact"])
def test_what_is_not_used_costs_nothing(clusters: Clusters, layout: str) -> None:
    cluster = clusters.lab(workers=1, control_plane=layout)
    cluster.apply()
    assert {pod["metadata"]["name"].split("-")[0] for pod in cluster.get("pods", "-A")["items"]} == {"coredns"}
    for kind in ("storageclasses", "ingressclasses", "gatewayclasses"):
        assert cluster.get(kind)["items"]

    events = map(json.loads, cluster.ssh("master-1", "head -n -1 /var/log/kube-apiserver/audit.log").splitlines())
    users = {(re.split("[/ ]", each.get("userAgent", ""))[0], each["user"].get("username")) for each in events}
    assert {user for agent, user in users if agent == "kube-proxy"} == {"system:kube-proxy"}
    assert {user for agent, user in users if agent == "kubelet"} == {"system:node:master-1", "system:node:worker-1"}

    let_pass(45)  # kube-proxy checks its rules once after the last change
    before = count_activity(cluster)
    let_pass(60)
    wake_ups, faults = (now - then for now, then in zip(count_activity(cluster), before, strict=True))
    print(f"{wake_ups} wake-ups")
    assert 0 < wake_ups <= WAKE_UPS_MAX and faults == 0
