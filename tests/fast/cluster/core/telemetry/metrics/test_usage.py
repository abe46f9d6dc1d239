"""Usage that follows from two readings of a node."""

from datetime import UTC, datetime, timedelta

import pytest

from k8sfromscratch.core.telemetry.metrics.objects import build_node_metrics, build_pod_metrics
from k8sfromscratch.core.telemetry.metrics.usage import Reading, compute_usage, compute_usages, read_answer

NOW = datetime(2026, 1, 1, 12, tzinfo=UTC)
NODE = {"metadata": {"name": "n1", "labels": {"zone": "a"}, "uid": "u"}}
POD = {"metadata": {"name": "web", "namespace": "default"}}


def at(seconds: float) -> datetime:
    return NOW + timedelta(seconds=seconds)


def answer(seconds: float, node_s: float, *containers: tuple[str, float]) -> str:
    """Returns a kubelet's answer. `containers` are names with their processor time."""
    time_ms = int(at(seconds).timestamp() * 1000)
    lines = [f"node_cpu_usage_seconds_total {node_s} {time_ms}", f"node_memory_working_set_bytes 1048576 {time_ms}"]
    for name, cpu_s in containers:
        labels = f'{{container="{name}",namespace="default",pod="web"}}'
        lines.append(f"container_cpu_usage_seconds_total{labels} {cpu_s} {time_ms}")
        lines.append(f"container_memory_working_set_bytes{labels} 4096 {time_ms}")
        lines.append(f'pod_cpu_usage_seconds_total{{namespace="default",pod="web"}} 99 {time_ms}')
    return "\n".join(lines)


def test_the_usage_is_the_average_of_the_time_between_two_readings() -> None:
    before, after = (
        read_answer(text, NOW)
        for text in (answer(0, 100, ("app", 10.0), ("proxy", 1.0)), answer(15, 107.5, ("app", 13.0), ("proxy", 1.0)))
    )
    node, pods = compute_usages(before, after)
    assert node is not None
    assert build_node_metrics(NODE, node, "v1") == {
        "kind": "NodeMetrics",
        "apiVersion": "metrics.k8s.io/v1",
        "metadata": {"name": "n1", "labels": {"zone": "a"}, "creationTimestamp": "2026-01-01T12:00:15Z"},
        "timestamp": "2026-01-01T12:00:15Z",
        "window": "15s",
        "usage": {"cpu": "500m", "memory": "1Mi"},
    }
    metrics = build_pod_metrics(POD, pods["default", "web"], "v1beta1")
    assert metrics["containers"] == [
        {"name": "app", "usage": {"cpu": "200m", "memory": "4Ki"}},
        {"name": "proxy", "usage": {"cpu": "0", "memory": "4Ki"}},
    ]


def test_a_pod_is_complete_or_missing() -> None:
    before, after = (
        read_answer(text, NOW) for text in (answer(0, 1, ("app", 10.0)), answer(15, 2, ("app", 13.0), ("new", 1.0)))
    )
    assert compute_usages(before, after)[1] == {}
    assert compute_usages(None, after) == (None, {})


@pytest.mark.parametrize(
    ("before", "after", "cpu_n"),
    [
        (Reading(at(0), 10.0, 1), Reading(at(10), 15.0, 1), 500_000_000),
        (Reading(at(0), 10.0, 1), Reading(at(0), 10.0, 1), None),
        (Reading(at(0), 10.0, 1), Reading(at(10), 15.0), None),
        # The container has restarted: its counter began again 20 s ago.
        (Reading(at(0), 10.0, 1), Reading(at(30), 4.0, 1, at(10)), 200_000_000),
        # It started before the second reading.
        (None, Reading(at(30), 4.0, 1, at(10)), 200_000_000),
        (None, Reading(at(30), 4.0, 1, at(25)), None),
        (None, Reading(at(30), 4.0, 1), None),
    ],
)
def test_the_start_of_a_container_counts_as_a_reading(before, after, cpu_n) -> None:
    usage = compute_usage(before, after)
    assert (usage and usage.cpu_n) == cpu_n


@pytest.mark.parametrize("sample", ["NaN", "+Inf", "1e300", f"1 {10**18}"])
def test_an_answer_with_an_impossible_sample_is_rejected(sample: str) -> None:
    with pytest.raises(ValueError, match=r"impossible value|out of range"):
        read_answer(f"node_cpu_usage_seconds_total {sample}", NOW)
