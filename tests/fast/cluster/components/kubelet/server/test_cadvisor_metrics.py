"""Which cgroups have which series at /metrics/cadvisor."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from k8sfromscratch.components.kubelet.node.machine import read_capacity, read_identity
from k8sfromscratch.components.kubelet.server.cadvisor_metrics import Row, render_cadvisor_metrics
from k8sfromscratch.core.telemetry.metrics.exposition import parse
from k8sfromscratch.linux.cgroup_details import GroupDetails
from k8sfromscratch.linux.cgroup_usage import GroupUsage

UNUSED = GroupUsage(
    cpu_ns=0,
    periods=0,
    throttled_periods=0,
    throttled_ns=0,
    memory_bytes=0,
    working_set_bytes=0,
    rss_bytes=0,
    cache_bytes=0,
    mapped_bytes=0,
    swap_bytes=0,
)
NOW = datetime(2026, 1, 1, tzinfo=UTC)


@pytest.mark.parametrize("counted", ["periods", "throttled_periods", "throttled_seconds"])
def test_throttling_is_reported_for_exactly_the_cgroups_with_a_quota(counted, tmp_path):
    """This is cAdvisor's condition. The kernel counts the first period only at its end."""
    rows = [
        Row({"id": "/just-started"}, UNUSED, GroupDetails(cpu_quota_us=50_000), NOW),
        Row({"id": "/limit-removed"}, replace(UNUSED, periods=7), GroupDetails(), NOW),
    ]
    text = render_cadvisor_metrics([], rows, read_capacity(tmp_path), read_identity(), tmp_path)
    samples = [sample for name, sample in parse(text) if name == f"container_cpu_cfs_{counted}_total"]
    assert [(sample.labels["id"], sample.value) for sample in samples] == [("/just-started", 0)]
