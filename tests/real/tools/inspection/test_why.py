"""`kfs why` names the cause and a remedy in prepared situations. Each one runs in a complete cluster.

A situation consists of objects, the question, and the expected first two lines. Causes that only a kubelet knows are in
tests/real/cluster/kubectl/containers/test_why_containers.py, with real containers.
"""

from k8sfromscratch.embedded.python_api import BlockingCluster
from tests.support.tools.inspection import why as why_helpers
from tests.support.tools.inspection.why import CONTAINER, Capture, make_why, pod

own_cluster = why_helpers.own_cluster


def test_a_lost_node_explains_its_pods(own_cluster: BlockingCluster, capsys: Capture) -> None:
    cluster, why = own_cluster, make_why(own_cluster, capsys)
    cluster.apply(pod("here", f"nodeName: node-2, containers: [{CONTAINER}]"))
    cluster.wait_for("pod/here", "Ready")
    cluster.disconnect_node("node-2")
    cluster.advance(seconds=90)
    cause, remedy, *_ = why("pod/here")
    assert cause.startswith("Pod here is in an unknown state, because node node-2 has not reported its state since 20")
    assert remedy == "Remedy: Check the machine node-2 and its network, and start its kubelet again."
    assert why("node/node-2")[0].startswith("Node node-2 has not reported its state since")
