"""The log collector as a process, with files that are rotated and deleted, and a store that fails. No line may be missing."""

import os
import signal

from tests.support.cluster.log_collector import log_collector
from tests.support.cluster.log_collector.log_collector import STAMP, Loki, Node
from tests.support.programs.etcd_cluster import until

loki = log_collector.loki
node = log_collector.node


def test_no_line_is_lost_if_everything_restarts(loki: Loki, node: Node) -> None:
    expected = node.write(3000)
    node.start()
    until(lambda: len(loki.texts()) >= 2000, "the store has the lines")
    node.stop(signal.SIGKILL)
    # While the collector is away, the kubelet rotates the log, and the container restarts.
    expected += node.write(10)
    (node.logs / "0.log").rename(node.logs / "0.log.20260102-030405")
    expected += node.write(10) + node.write(10, "1.log")
    loki.status = 503
    node.start()
    until(lambda: loki.refusals, "the store has refused a batch")
    expected += node.write(10, "1.log")
    loki.status = 204
    until(lambda: len(loki.texts()) >= len(expected), "the store has the lines")
    assert loki.texts() == expected
    labels = {"job": "pods", "node": "n1", "namespace": "default", "pod": "web-0", "container": "nginx"}
    assert loki.values[0][0] == {**labels, "stream": "stdout"}
    node.stop()
    count = len(loki.values)
    node.start()
    last = node.write(1, "1.log")
    until(lambda: last[0] in loki.texts(), "the store has the lines")
    assert len(loki.values) == count + 1, "after an orderly end, nothing is sent twice"


def test_the_rest_of_a_deleted_log_is_sent(loki: Loki, node: Node) -> None:
    first = node.write(1)
    node.start()
    until(lambda: loki.texts() == first, "the store has the lines")
    loki.status = 500
    rest = node.write(5000)
    until(lambda: loki.refusals, "the store has refused a batch")
    os.unlink(node.logs / "0.log")
    loki.status = 204
    until(lambda: loki.texts() == first + rest, "the store has the lines")


def test_parts_of_long_lines_are_joined_and_refused_records_do_not_stop_others(loki: Loki, node: Node) -> None:
    loki.status = 400
    node.write(1)
    node.start()
    until(lambda: loki.refusals, "the store has refused the first line")
    loki.status = 204
    with (node.logs / "0.log").open("a") as log:
        log.write(f"{STAMP.format(7)} stdout P long \n{STAMP.format(8)} stderr F other\n")
        log.flush()
        until(lambda: loki.texts() == ["other"], "the store has the complete line")
        log.write(f"{STAMP.format(9)} stdout F line\rwith a carriage return\n")
    until(lambda: len(loki.texts()) == 2, "the store has the lines")
    assert loki.texts() == ["other", "long line\rwith a carriage return"]
