"""Counts and durations of the kubelet's work at /metrics, with upstream's names, labels and buckets."""

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TypedDict

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

_POD_START_S = (
    0.5,
    1,
    2,
    3,
    4,
    5,
    6,
    8,
    10,
    20,
    30,
    45,
    60,
    120,
    180,
    240,
    300,
    360,
    480,
    600,
    900,
    1200,
    1800,
    2700,
    3600,
)
_ALLOCATION_MS = tuple(0.05 * 2**power for power in range(15))
_STORAGE_S = (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600)
_PULL_S = (1, 5, 10, 20, 30, 60, 180, 300, 600, 900, 1200, 1800, 2700, 3600)
_PULL_SIZES_MB = (10, 100, 500, 1024, 5 * 1024, 10 * 1024, 20 * 1024, 30 * 1024, 40 * 1024, 60 * 1024, 100 * 1024)
_OTHER_NAMES = {"UpdateContainerResources": "update_container"}
"""CRI methods whose operation has another name."""


class _Registered(TypedDict):
    registry: CollectorRegistry


class ResourceMeasurements:
    """Allocations of processors, memory and devices to pods."""

    def __init__(self, registry: CollectorRegistry) -> None:
        more = _Registered(registry=registry)
        self.cpu_requests = Counter(
            "kubelet_cpu_manager_pinning_requests", "Requests of containers for exclusive processors.", **more
        )
        self.cpu_errors = Counter(
            "kubelet_cpu_manager_pinning_errors", "Failed requests for exclusive processors.", **more
        )
        self.exclusive_cpus = Gauge(
            "kubelet_cpu_manager_exclusive_cpu_allocation_count", "Exclusive processors of containers.", **more
        )
        self.exclusive_cpus_by_node = Gauge(
            "kubelet_cpu_manager_allocation_per_numa",
            "Exclusive processors of containers by NUMA node.",
            ["numa_node"],
            **more,
        )
        self.shared_cpus_m = Gauge(
            "kubelet_cpu_manager_shared_pool_size_millicores",
            "Shared processors without those of the system, in thousandths.",
            **more,
        )
        self.memory_requests = Counter(
            "kubelet_memory_manager_pinning_requests",
            "Requests of containers for memory in selected NUMA nodes.",
            **more,
        )
        self.memory_errors = Counter(
            "kubelet_memory_manager_pinning_errors", "Failed requests for memory in selected NUMA nodes.", **more
        )
        self.pods = Counter(
            "kubelet_topology_manager_admission_requests", "Pods that needed processors, memory or devices.", **more
        )
        self.failed_pods = Counter(
            "kubelet_topology_manager_admission_errors", "Pods that did not get these resources.", **more
        )
        self._duration_ms = Histogram(
            "kubelet_topology_manager_admission_duration_ms",
            "Duration of the allocation of these resources to a pod, in milliseconds.",
            buckets=_ALLOCATION_MS,
            **more,
        )
        # Both only grow. They are no Counters, because the library would add `_total` to the names.
        self._aligned = Gauge(
            "kubelet_container_aligned_compute_resources_count",
            "Allocations of resources that are guaranteed to be within one boundary, such as a NUMA node.",
            ["scope", "boundary"],
            **more,
        )
        self._unaligned = Gauge(
            "kubelet_container_aligned_compute_resources_failure_count",
            "Failed allocations of resources within one boundary.",
            ["scope", "boundary"],
            **more,
        )

    @contextmanager
    def measure_pod(self) -> Iterator[None]:
        """Measures the duration of the block, which allocates the resources of one pod."""
        began_s = time.monotonic()
        try:
            yield
        finally:
            self._duration_ms.observe((time.monotonic() - began_s) * 1000)

    def expect_alignment(self, scope: str, boundary: str) -> None:
        """Adds series with the value 0 for allocations within a boundary: numa_node, physical_cpu or uncore_cache.

        `scope` is container or pod.
        """
        for metric in (self._aligned, self._unaligned):
            metric.labels(scope, boundary)

    def count_alignment(self, scope: str, boundary: str, *, has_failed: bool = False) -> None:
        (self._unaligned if has_failed else self._aligned).labels(scope, boundary).inc()


class Measurements:
    """One object for each kubelet. `registry` then contains all its metrics."""

    def __init__(self, registry: CollectorRegistry) -> None:
        kind, more = ["operation_type"], _Registered(registry=registry)
        self._calls = Counter("kubelet_runtime_operations", "Calls to the container runtime.", kind, **more)
        self._failed_calls = Counter("kubelet_runtime_operations_errors", "Failed calls to the runtime.", kind, **more)
        self._call_s = Histogram(
            "kubelet_runtime_operations_duration_seconds", "Duration of calls to the container runtime.", kind, **more
        )
        self._group_s = Histogram(
            "kubelet_cgroup_manager_duration_seconds", "Duration of changes of cgroups.", kind, **more
        )
        self._worker_s = Histogram(
            "kubelet_pod_worker_duration_seconds", "Duration of one pass for a pod.", kind, **more
        )
        self.relist_s = Histogram("kubelet_pleg_relist_duration_seconds", "Duration of listing all containers.", **more)
        self.relist_interval_s = Histogram(
            "kubelet_pleg_relist_interval_seconds", "Time between two lists of all containers.", **more
        )
        self.pod_start_s = Histogram(
            "kubelet_pod_start_duration_seconds",
            "Time from when the kubelet sees a pod first until it runs.",
            buckets=_POD_START_S,
            **more,
        )
        self.started_pods = Counter("kubelet_started_pods", "Attempts to create a sandbox.", **more)
        self.failed_pods = Counter("kubelet_started_pods_errors", "Failed attempts to create a sandbox.", **more)
        self.started_isolated_pods = Counter(
            "kubelet_started_user_namespaced_pods", "Attempts to create a sandbox with a user namespace.", **more
        )
        self.failed_isolated_pods = Counter(
            "kubelet_started_user_namespaced_pods_errors",
            "Failed attempts to create such a sandbox, or to start one of its containers for the first time.",
            **more,
        )
        self.started_containers = Counter(
            "kubelet_started_containers", "Attempts to start a container.", ["container_type"], **more
        )
        self.failed_containers = Counter(
            "kubelet_started_containers_errors",
            "Failed attempts to start a container.",
            ["container_type", "code"],
            **more,
        )
        self.terminated_containers = Counter(
            "kubelet_terminated_containers",
            "Containers that have ended.",
            ["container_type", "exit_code", "reason"],
            **more,
        )
        self.rejections = Counter(
            "kubelet_admission_rejections", "Pods that the node has rejected.", ["reason"], **more
        )
        self._pull_s = Histogram(
            "kubelet_image_pull_duration_seconds",
            "Duration of pulls of images.",
            ["image_size_in_bytes"],
            buckets=_PULL_S,
            **more,
        )
        self.device_plugins = Counter(
            "kubelet_device_plugin_registration", "Registrations of device plugins.", ["resource_name"], **more
        )
        self.device_allocation_s = Histogram(
            "kubelet_device_plugin_alloc_duration_seconds",
            "Duration of allocations by device plugins.",
            ["resource_name"],
            **more,
        )
        self.resources = ResourceMeasurements(registry)
        self._register_storage(more)

    def _register_storage(self, more: _Registered) -> None:
        self._storage_s = Histogram(
            "storage_operation_duration_seconds",
            "Duration of operations with volumes.",
            ["operation_name", "volume_plugin", "status", "migrated"],
            buckets=_STORAGE_S,
            **more,
        )
        self._failed_storage = Counter(
            "storage_operation_errors",
            "Failed operations with volumes.",
            ["operation_name", "volume_plugin"],
            **more,
        )

    def observe_call(self, method: str, duration_s: float, has_failed: bool) -> None:
        """Records a call of a CRI method, such as RunPodSandbox."""
        name = _OTHER_NAMES.get(method) or _name_operation(method)
        self._calls.labels(name).inc()
        self._call_s.labels(name).observe(duration_s)
        if has_failed:
            self._failed_calls.labels(name).inc()

    def observe_pull(self, size_bytes: int, duration_s: float) -> None:
        self._pull_s.labels(_name_size(size_bytes)).observe(duration_s)

    @contextmanager
    def measure_group(self, operation: str) -> Iterator[None]:
        """Measures the duration of the block. `operation` is create, update or destroy."""
        with self._group_s.labels(operation).time():
            yield

    @contextmanager
    def measure_worker(self, operation: str) -> Iterator[None]:
        """Measures the duration of the block. `operation` is create, update, sync or kill."""
        with self._worker_s.labels(operation).time():
            yield

    @contextmanager
    def measure_storage(self, operation: str, plugin: str) -> Iterator[None]:
        """Measures an operation such as `volume_mount` of a plugin such as `kubernetes.io/empty-dir`."""
        began_s, status = time.monotonic(), "fail-unknown"
        failures = self._failed_storage.labels(operation, plugin)
        try:
            yield
            status = "success"
        except Exception:
            failures.inc()
            raise
        finally:
            duration_s = time.monotonic() - began_s
            self._storage_s.labels(operation, plugin, status, "false").observe(duration_s)


def _name_operation(method: str) -> str:
    """Converts RunPodSandbox to run_podsandbox."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", method.replace("PodSandbox", "Podsandbox")).lower()


def _name_size(size_bytes: int) -> str:
    """Returns the label for the size of an image, such as `10MB-100MB`."""
    size_mb, lower = size_bytes / (1 << 20), 0
    for upper in _PULL_SIZES_MB:
        if size_mb < upper:
            return f"{_format_mb(lower)}-{_format_mb(upper)}"
        lower = upper
    return f"GT{_format_mb(lower)}"


def _format_mb(size_mb: int) -> str:
    return "0" if not size_mb else f"{size_mb // 1024}GB" if size_mb >= 1024 else f"{size_mb}MB"
