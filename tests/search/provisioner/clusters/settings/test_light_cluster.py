"""What a new cluster runs, and what its services do in an idle minute."""

import json
import re

import pytest

from tests.support.provisioner.clusters.fixtures import Clusters
from tests.support.provisioner.clusters.waiting import let_pass

COUNT_A_MINUTE = """
files=$(pgrep -x 'kubelet|kube-proxy|flanneld' | sed 's|.*|/proc/&/status|')
count() { awk '/^voluntary_ctxt_switches/ { sum += $2 } END { print sum }' $files; cat /proc/sys/kernel/ns_last_pid; }
count; sleep 60; count
"""
WAKE_UPS_MAX = 900
"""Of a worker's three event loops. Probes, leases, the watchdog and the checks of the kernel cause 300 to 500."""
PROGRAMS_MAX = 40
"""New processes and threads of the whole worker. kube-proxy starts two programs in each sync period."""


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

    let_pass(15)  # flanneld checks the kernel once after the last change
    counts = [*map(int, cluster.ssh("worker-1", COUNT_A_MINUTE).split())]
    wake_ups, programs = counts[2] - counts[0], counts[3] - counts[1]
    print(f"{wake_ups} wake-ups, {programs} processes and threads")
    assert 0 < wake_ups <= WAKE_UPS_MAX and programs <= PROGRAMS_MAX
