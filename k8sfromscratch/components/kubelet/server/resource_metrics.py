"""Metrics of the node's containers, with upstream's names.

/metrics/resource    processor time and memory, for metrics.k8s.io. Each sample has the time of its measurement.
/metrics/probes      results of probes
"""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.kubelet.pods.pod_usage import MeasuredContainer, MeasuredPod
from k8sfromscratch.core.telemetry.metrics.exposition import Family, Sample, counter, gauge, render

ProbeResults = Iterable[tuple[Object, str, str, bool, int]]
"""(pod, name of the container, kind of the probe, success, number of results)"""


def render_resource_metrics(
    pods: Iterable[MeasuredPod], node_cpu_ns: int, node_memory_bytes: int, node_swap_bytes: int, now: datetime
) -> str:
    """Returns the text of /metrics/resource.

    `node_memory_bytes` is the memory of the node that the kernel cannot easily free.
    """
    pods = list(pods)
    node = _build_node_metrics(node_cpu_ns, node_memory_bytes, node_swap_bytes, now)
    errors = gauge(
        "resource_scrape_error", "Always 0, because a failed measurement fails the request.", [Sample(0, {})]
    )
    return render([*_build_container_metrics(pods), *node, *_build_pod_metrics(pods), errors])


def _build_container_metrics(pods: Iterable[MeasuredPod]) -> list[Family]:
    def read(value: Callable[[MeasuredContainer], float | None], *, with_time: bool = True) -> Iterator[Sample]:
        for pod in pods:
            for each in pod.containers:
                labels = {"container": each.container.name, **_pod_labels(pod)}
                found = value(each)
                if found is not None:
                    yield Sample(found, labels, pod.at if with_time else None)

    return [
        counter(
            "container_cpu_usage_seconds_total",
            "Processor time of the container.",
            read(lambda each: each.usage.cpu_ns / 1e9),
        ),
        gauge(
            "container_memory_working_set_bytes",
            "Memory of the container that the kernel cannot easily free.",
            read(lambda each: each.usage.working_set_bytes),
        ),
        gauge(
            "container_start_time_seconds",
            "Unix time of the container's start.",
            read(_find_start_s, with_time=False),
        ),
        gauge(
            "container_swap_usage_bytes",
            "Memory of the container in the swap space.",
            read(lambda each: each.usage.swap_bytes),
        ),
    ]


def _build_node_metrics(cpu_ns: int, memory_bytes: int, swap_bytes: int, now: datetime) -> list[Family]:
    return [
        counter("node_cpu_usage_seconds_total", "Processor time of the machine.", [Sample(cpu_ns / 1e9, {}, now)]),
        gauge(
            "node_memory_working_set_bytes",
            "Memory of the machine that the kernel cannot easily free.",
            [Sample(memory_bytes, {}, now)],
        ),
        gauge("node_swap_usage_bytes", "Used swap space of the machine.", [Sample(swap_bytes, {}, now)]),
    ]


def _build_pod_metrics(pods: Iterable[MeasuredPod]) -> list[Family]:
    def read(value: Callable[[MeasuredPod], float]) -> Iterator[Sample]:
        return (Sample(value(pod), _pod_labels(pod), pod.at) for pod in pods)

    return [
        counter("pod_cpu_usage_seconds_total", "Processor time of the pod.", read(lambda pod: pod.usage.cpu_ns / 1e9)),
        gauge(
            "pod_memory_working_set_bytes",
            "Memory of the pod that the kernel cannot easily free.",
            read(lambda pod: pod.usage.working_set_bytes),
        ),
        gauge("pod_swap_usage_bytes", "Memory of the pod in the swap space.", read(lambda pod: pod.usage.swap_bytes)),
    ]


def render_probe_metrics(results: ProbeResults) -> str:
    return render(
        [
            counter(
                "prober_probe_total",
                "Results of the probes of containers.",
                (
                    Sample(
                        count,
                        {
                            "container": container,
                            "namespace": pod["metadata"]["namespace"],
                            "pod": pod["metadata"]["name"],
                            "pod_uid": pod["metadata"]["uid"],
                            "probe_type": kind.capitalize(),
                            "result": "successful" if is_successful else "failed",
                        },
                    )
                    for pod, container, kind, is_successful, count in results
                ),
            )
        ]
    )


def _pod_labels(pod: MeasuredPod) -> dict[str, str]:
    return {"namespace": pod.pod["metadata"]["namespace"], "pod": pod.pod["metadata"]["name"]}


def _find_start_s(each: MeasuredContainer) -> float | None:
    started = each.container.started_at
    return None if started is None else started.timestamp()
