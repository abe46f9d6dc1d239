"""Metrics of cgroups at /metrics/cadvisor, with the names and labels of cAdvisor, which upstream's kubelet contains.

Each series exists for every container, for every pod as a whole, and for the groups above the pods up to `/`, the whole
machine. The labels `container`, `image` and `name` are empty for all but containers, so that queries can exclude them.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime
from pathlib import Path

from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.node.machine import Capacity, Identity, read_machine_usage
from k8sfromscratch.components.kubelet.pods.pod_usage import MeasuredPod
from k8sfromscratch.core.containers.cgroup_tree import BEST_EFFORT, BURSTABLE, ROOT, locate_slice
from k8sfromscratch.core.telemetry.metrics.exposition import Family, Sample, counter, gauge, render
from k8sfromscratch.linux.cgroup_details import PRESSURE_RESOURCES, DetailsReader, GroupDetails
from k8sfromscratch.linux.cgroup_usage import DiskUsage, GroupReader, GroupUsage, find_device
from k8sfromscratch.linux.interface_usage import Interface, read_interfaces

PARENTS = ("/", *(place(group) for place in (str, locate_slice) for group in (ROOT, BURSTABLE, BEST_EFFORT)))
"""The groups above pods. Only those of the present cgroup driver exist."""
_NAMES = ("container", "id", "image", "name", "namespace", "pod")


@record
class Row:
    """A cgroup with the labels of its series. `started_at` is None for groups that are no containers."""

    labels: dict[str, str]
    usage: GroupUsage
    details: GroupDetails
    at: datetime
    started_at: datetime | None = None


def read_rows(pods: Sequence[MeasuredPod], now: datetime) -> list[Row]:
    """Reads the details of all groups. Takes about 0.3 ms for each."""
    usages, details = GroupReader(), DetailsReader()
    rows = []
    for group in PARENTS:
        usage = read_machine_usage() if group == "/" else usages.read(group)
        if usage is not None:
            rows.append(Row(_build_labels(id=group), usage, details.read(group), now))
    for pod in pods:
        metadata = pod.pod["metadata"]
        of_pod = {"namespace": metadata["namespace"], "pod": metadata["name"]}
        rows.append(Row(_build_labels(id=pod.group, **of_pod), pod.usage, details.read(pod.group), pod.at))
        for each in pod.containers:
            container = each.container
            labels = _build_labels(
                container=container.name,
                id=each.group,
                image=container.image or container.image_ref,
                name=container.id,
                **of_pod,
            )
            rows.append(Row(labels, each.usage, details.read(each.group), pod.at, container.started_at))
    return rows


def render_cadvisor_metrics(
    pods: Sequence[MeasuredPod], rows: Sequence[Row], capacity: Capacity, identity: Identity, root: Path
) -> str:
    """`root` is a path on the file system that pods use."""
    return render(
        [
            *_build_machine(capacity, identity),
            *_build_processor(rows),
            *_build_memory(rows),
            *_build_processes(rows),
            *_build_limits(rows),
            *_build_pressure(rows),
            *_build_disks(rows),
            *_build_file_system(capacity, root),
            *_build_networks(pods),
        ]
    )


def _build_labels(**given: str) -> dict[str, str]:
    return {name: given.get(name, "") for name in _NAMES}


def _sample(rows: Sequence[Row], value: Callable[[Row], float | None], **labels: str) -> Iterator[Sample]:
    for row in rows:
        found = value(row)
        if found is not None:
            yield Sample(found, {**row.labels, **labels}, row.at)


def _build_machine(capacity: Capacity, identity: Identity) -> Iterator[Family]:
    version = {
        "cadvisorRevision": "",
        "cadvisorVersion": "",
        "dockerVersion": "",
        "kernelVersion": identity.kernel_version,
        "osVersion": identity.os_image,
    }
    text = "1 with the versions of the kernel and the system as labels."
    yield gauge("cadvisor_version_info", text, [Sample(1, version)])
    yield gauge("container_scrape_error", "Always 0, because a failed measurement fails the request.", [Sample(0, {})])
    for name, text, value in (
        ("cpu_cores", "Processors that the kernel can use.", capacity.cpus),
        ("cpu_physical_cores", "Physical cores. Several processors can share one.", _count_cores("core_id")),
        ("cpu_sockets", "Sockets with processors.", _count_cores("physical_package_id")),
        ("memory_bytes", "Memory of the machine.", capacity.memory_bytes),
        ("swap_bytes", "Swap space of the machine.", capacity.swap_bytes),
        ("scrape_error", "Always 0, because a failed measurement fails the request.", 0),
    ):
        yield gauge(f"machine_{name}", text, [Sample(value, {})])


def _count_cores(file: str) -> int:
    """Counts the different values of a file in the topology of all processors."""
    found = set()
    for topology in Path("/sys/devices/system/cpu").glob("cpu[0-9]*/topology"):
        found.add(tuple((topology / name).read_text() for name in {"physical_package_id", file}))
    return len(found)


def _build_processor(rows: Sequence[Row]) -> Iterator[Family]:
    def seconds(name: str, text: str, value: Callable[[Row], float | None], **labels: str) -> Family:
        return counter(f"container_cpu_{name}_seconds_total", text, _sample(rows, value, **labels))

    yield seconds("usage", "Processor time.", lambda row: row.usage.cpu_ns / 1e9, cpu="total")
    yield seconds("user", "Processor time outside of the kernel.", lambda row: row.details.user_ns / 1e9)
    yield seconds("system", "Processor time in the kernel.", lambda row: row.details.system_ns / 1e9)
    limited = [row for row in rows if row.details.cpu_quota_us]  # also before the first period has ended
    yield counter(
        "container_cpu_cfs_throttled_seconds_total",
        "Time in which processes waited, because the processor limit was reached.",
        _sample(limited, lambda row: row.usage.throttled_ns / 1e9),
    )
    yield counter(
        "container_cpu_cfs_periods_total",
        "Periods in which the processor limit applied.",
        _sample(limited, lambda row: row.usage.periods),
    )
    yield counter(
        "container_cpu_cfs_throttled_periods_total",
        "Periods in which the processor limit was reached.",
        _sample(limited, lambda row: row.usage.throttled_periods),
    )


def _build_memory(rows: Sequence[Row]) -> Iterator[Family]:
    def size(name: str, text: str, value: Callable[[Row], float]) -> Family:
        return gauge(f"container_memory_{name}", text, _sample(rows, value))

    yield size(
        "usage_bytes",
        "Memory, with all caches.",
        lambda row: row.usage.memory_bytes,
    )
    yield size(
        "max_usage_bytes", "The most memory that was used at any time.", lambda row: row.details.memory_max_bytes
    )
    yield size(
        "working_set_bytes", "Memory that the kernel cannot easily free.", lambda row: row.usage.working_set_bytes
    )
    yield size("rss", "Memory that belongs to no file.", lambda row: row.usage.rss_bytes)
    yield size("cache", "Cached content of files.", lambda row: row.usage.cache_bytes)
    yield size("mapped_file", "Files that are mapped into memory.", lambda row: row.usage.mapped_bytes)
    yield size("swap", "Memory in the swap space.", lambda row: row.usage.swap_bytes)
    yield size("kernel_usage", "Memory that the kernel uses for the processes.", lambda row: row.details.kernel_bytes)
    for state in ("active", "inactive"):
        yield size(
            f"total_{state}_file_bytes",
            f"Cached content of files on the kernel's list of {state} pages.",
            lambda row, state=state: getattr(row.details, f"{state}_file_bytes"),  # type: ignore[misc]
        )
    yield counter(
        "container_memory_failcnt",
        "How often the memory limit was reached.",
        _sample(rows, lambda row: row.details.memory_failures),
    )
    yield counter(
        "container_memory_failures_total",
        "Page faults.",
        [
            *_sample(rows, lambda row: row.details.page_faults, failure_type="pgfault", scope="hierarchy"),
            *_sample(rows, lambda row: row.details.major_page_faults, failure_type="pgmajfault", scope="hierarchy"),
        ],
    )
    yield counter(
        "container_oom_events_total",
        "Processes that the kernel has killed for lack of memory.",
        _sample(rows, lambda row: row.details.oom_kills),
    )


def _build_processes(rows: Sequence[Row]) -> Iterator[Family]:
    for name, text, value in (
        ("processes", "Processes.", lambda row: row.details.processes),
        ("threads", "Threads.", lambda row: row.details.threads),
        ("threads_max", "Limit of threads. 0 stands for no limit.", lambda row: row.details.threads_max),
        ("file_descriptors", "Open files.", lambda row: row.details.file_descriptors),
        ("last_seen", "Unix time of the measurement.", lambda row: int(row.at.timestamp())),
        (
            "start_time_seconds",
            "Unix time of the start.",
            lambda row: None if row.started_at is None else row.started_at.timestamp(),
        ),
    ):
        yield gauge(f"container_{name}", text, _sample(rows, value))


def _build_limits(rows: Sequence[Row]) -> Iterator[Family]:
    for name, text, value in (
        (
            "cpu_period",
            "Length of the periods of the processor limit, in microseconds.",
            lambda row: row.details.cpu_period_us,
        ),
        (
            "cpu_quota",
            "Limit of processor time in each period, in microseconds.",
            lambda row: row.details.cpu_quota_us or None,
        ),
        ("cpu_shares", "Weight for the distribution of processor time.", lambda row: row.details.cpu_shares),
        ("memory_limit_bytes", "Limit of memory.", lambda row: row.details.memory_limit_bytes),
        (
            "memory_swap_limit_bytes",
            "Limit of swap space.",
            lambda row: row.details.memory_swap_limit_bytes,
        ),
    ):
        yield gauge(f"container_spec_{name}", text, _sample(rows, value))


def _build_pressure(rows: Sequence[Row]) -> Iterator[Family]:
    """Pressure stall information. Groups of version 1 have none."""
    for resource in PRESSURE_RESOURCES:
        measured = [row for row in rows if resource in row.details.pressure]
        for state, field, text in (
            ("waiting", "some_us", "Time in which at least one task waited for the resource."),
            ("stalled", "full_us", "Time in which all tasks waited for the resource."),
        ):
            yield counter(
                f"container_pressure_{resource}_{state}_seconds_total",
                text,
                [Sample(getattr(row.details.pressure[resource], field) / 1e6, row.labels, row.at) for row in measured],
            )


def _build_disks(rows: Sequence[Row]) -> Iterator[Family]:
    names: dict[str, str] = {}

    def samples(value: Callable[[DiskUsage], int]) -> Iterator[Sample]:
        for row in rows:
            for number, disk in row.usage.disks.items():
                device = names.get(number) or names.setdefault(number, find_device(number))
                yield Sample(value(disk), {**row.labels, "device": device}, row.at)

    for name, text, value in (
        ("reads", "Completed reads.", lambda disk: disk.reads),
        ("writes", "Completed writes.", lambda disk: disk.writes),
        ("reads_bytes", "Bytes read.", lambda disk: disk.read_bytes),
        ("writes_bytes", "Bytes written.", lambda disk: disk.written_bytes),
    ):
        yield counter(f"container_fs_{name}_total", text, samples(value))


def _build_file_system(capacity: Capacity, root: Path) -> Iterator[Family]:
    """The file system that pods use. Its series belong to `/`, because containers have no part of it for themselves."""
    device = root.stat().st_dev
    labels = {**_build_labels(id="/"), "device": find_device(f"{os.major(device)}:{os.minor(device)}")}
    for name, text, value in (
        ("limit_bytes", "Size of the file system.", capacity.filesystem_bytes),
        (
            "usage_bytes",
            "Used space of the file system.",
            capacity.filesystem_bytes - capacity.filesystem_available_bytes,
        ),
        ("inodes_total", "Inodes of the file system.", capacity.filesystem_inodes),
        ("inodes_free", "Unused inodes of the file system.", capacity.filesystem_inodes_free),
    ):
        yield gauge(f"container_fs_{name}", text, [Sample(value, labels)])


def _build_networks(pods: Sequence[MeasuredPod]) -> Iterator[Family]:
    """Counters of the machine's interfaces, and of those of each pod."""
    owners = [(_build_labels(id="/"), read_interfaces(), None)]
    for pod in pods:
        metadata = pod.pod["metadata"]
        labels = _build_labels(
            id=f"{pod.group}/{pod.sandbox_id}",
            name=pod.sandbox_id,
            namespace=metadata["namespace"],
            pod=metadata["name"],
        )
        owners.append((labels, dict(pod.interfaces), pod.at))  # type: ignore[arg-type]

    def samples(value: Callable[[Interface], int]) -> Iterator[Sample]:
        for labels, interfaces, at in owners:
            for name, interface in interfaces.items():
                yield Sample(value(interface), {**labels, "interface": name}, at)

    for name, text, value in (
        ("receive_bytes", "Received bytes.", lambda each: each.received_bytes),
        ("receive_packets", "Received packets.", lambda each: each.received_packets),
        (
            "receive_packets_dropped",
            "Received packets that were dropped.",
            lambda each: each.received_dropped,
        ),
        (
            "receive_errors",
            "Errors of received packets.",
            lambda each: each.received_errors,
        ),
        ("transmit_bytes", "Sent bytes.", lambda each: each.sent_bytes),
        ("transmit_packets", "Sent packets.", lambda each: each.sent_packets),
        (
            "transmit_packets_dropped",
            "Packets that were dropped instead of sent.",
            lambda each: each.sent_dropped,
        ),
        ("transmit_errors", "Errors of sent packets.", lambda each: each.sent_errors),
    ):
        yield counter(f"container_network_{name}_total", text, samples(value))
