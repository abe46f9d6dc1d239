"""On a slow machine, such as arm64 under emulation, the controllers start long after the apiserver."""

from k8sfromscratch import Cluster


def test_the_block_begins_when_all_nodes_accept_pods() -> None:
    with Cluster(nodes=3) as cluster:
        assert [node["spec"].get("taints") for node in cluster.list("nodes")] == [None] * 3
