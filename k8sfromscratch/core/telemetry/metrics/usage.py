"""Computes the present usage of nodes and containers from two readings of a kubelet's `/metrics/resource`.

    reading 1    at 12:00:00    web has used 10.0 s of processor time
    reading 2    at 12:00:15    web has used 13.0 s, and 64 MiB of memory
    usage        200m of a processor in a window of 15 s, and 64 MiB

A container that started between both readings has no first value. If it has run for some seconds, its start counts as
the first reading, because it had used nothing then.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from k8sfromscratch.core.telemetry.metrics.exposition import parse

START_WINDOW_MIN_S = 10.0
"""Minimum time since the start of a container for its first usage. Its first seconds are not typical."""

ContainerKey = tuple[str, str, str]
"""Namespace, pod and container."""


@dataclass(slots=True)
class Reading:
    """The counters of a node or a container at one moment."""

    at: datetime
    cpu_s: float | None = None
    memory_bytes: int | None = None
    started_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class NodeReading:
    node: Reading
    containers: Mapping[ContainerKey, Reading] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Usage:
    """Processor time in billionths of a processor, the average of the `window_s` before `at`, and memory."""

    at: datetime
    window_s: float
    cpu_n: int
    memory_bytes: int


PodUsages = Mapping[tuple[str, str], Mapping[str, Usage]]
"""Usage of containers by their names, for each pod by namespace and name."""


@dataclass(frozen=True, slots=True)
class ClusterUsage:
    nodes: Mapping[str, Usage]
    """By the name of the node."""
    pods: PodUsages


NAMES = frozenset(
    {
        "node_cpu_usage_seconds_total",
        "node_memory_working_set_bytes",
        "container_cpu_usage_seconds_total",
        "container_memory_working_set_bytes",
        "container_start_time_seconds",
    }
)


def read_answer(text: str, now: datetime) -> NodeReading:
    """Reads the answer of `/metrics/resource`. `now` is the time of samples without their own. Raises ValueError."""
    try:
        return _read_samples(text, now)
    except OverflowError as error:
        raise ValueError(f"a time is out of range: {error}") from error


def _read_samples(text: str, now: datetime) -> NodeReading:
    node = Reading(now)
    containers: dict[ContainerKey, Reading] = {}
    for name, sample in parse(text, NAMES):
        if not abs(sample.value) < 2**63:  # also true for NaN
            raise ValueError(f"{name} has the impossible value {sample.value}")
        subject, _, what = name.partition("_")
        reading = node
        if subject == "container":
            labels = sample.labels
            key = labels.get("namespace", ""), labels.get("pod", ""), labels.get("container", "")
            reading = containers.get(key) or containers.setdefault(key, Reading(now))
        if what == "cpu_usage_seconds_total":
            reading.cpu_s, reading.at = sample.value, sample.at or now
        elif what == "memory_working_set_bytes":
            reading.memory_bytes = int(sample.value)
        else:
            reading.started_at = datetime.fromtimestamp(sample.value, UTC)
    return NodeReading(node, containers)


def compute_usage(before: Reading | None, now: Reading) -> Usage | None:
    """Returns the usage between two readings, or None if they do not allow this.

    A smaller counter means that the container has restarted.
    """
    if now.cpu_s is None or now.memory_bytes is None:
        return None
    if before is None or before.cpu_s is None or before.cpu_s > now.cpu_s or before.at >= now.at:
        if now.started_at is None or now.at - now.started_at < timedelta(seconds=START_WINDOW_MIN_S):
            return None
        before = Reading(now.started_at, 0.0)
    window_s = (now.at - before.at).total_seconds()
    cpu_s = now.cpu_s - (before.cpu_s or 0.0)
    return Usage(now.at, window_s, round(cpu_s / window_s * 1e9), now.memory_bytes)


def compute_usages(before: NodeReading | None, now: NodeReading) -> tuple[Usage | None, PodUsages]:
    """Returns the usage of the node and of its pods.

    Omits pods with a container whose usage is not known yet, because their sum would be too small.
    """
    pods: dict[tuple[str, str], dict[str, Usage]] = {}
    incomplete = set()
    earlier = {} if before is None else before.containers
    for key, reading in now.containers.items():
        usage = compute_usage(earlier.get(key), reading)
        if usage is None:
            incomplete.add(key[:2])
        else:
            pods.setdefault(key[:2], {})[key[2]] = usage
    for pod in incomplete:
        pods.pop(pod, None)
    return compute_usage(None if before is None else before.node, now.node), pods
