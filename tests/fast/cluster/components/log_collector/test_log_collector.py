"""The log collector as a process, with a store on this host. tests/real adds the faults, which need seconds."""

from tests.support.cluster.log_collector.log_collector import Loki, Node, loki, node
from tests.support.programs.etcd_cluster import until

__all__ = ["loki", "node"]


def test_a_restarted_collector_loses_no_line_of_a_rotated_log(loki: Loki, node: Node) -> None:
    expected = node.write(10)
    node.start()
    until(lambda: loki.texts() == expected, "the store has the lines")
    node.stop()
    expected += node.write(10)
    (node.logs / "0.log").rename(node.logs / "0.log.20260102-030405")
    expected += node.write(10)
    node.start()
    until(lambda: loki.texts() == expected, "the store has the lines")
    assert {labels["pod"] for labels, _ in loki.values} == {"web-0"}
