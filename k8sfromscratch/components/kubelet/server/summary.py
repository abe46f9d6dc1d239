"""Builds the parts of /stats/summary: objects with the names of upstream's Summary API."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.times import format_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.node.machine import (
    Capacity,
    read_boot_time,
    read_cpu_total_ns,
    read_machine_usage,
)
from k8sfromscratch.components.kubelet.pods.pod_usage import MeasuredContainer, MeasuredPod
from k8sfromscratch.components.kubelet.pressure.decisions.storage_limits import PodStorage
from k8sfromscratch.core.containers.cgroup_tree import ROOT, locate_slice
from k8sfromscratch.linux.cgroup_details import DetailsReader, GroupDetails, Pressure
from k8sfromscratch.linux.cgroup_usage import GroupReader, GroupUsage
from k8sfromscratch.linux.cgroups import find_group
from k8sfromscratch.linux.interface_usage import Interface, read_interfaces
from k8sfromscratch.node_interfaces.cri.interface import ContainerUsage

NODE, PODS = "node", "pods"
"""The keys of the measurements of the node and of all its pods. The others are uids of pods and ids of containers."""


def build_memory(usage: GroupUsage, details: GroupDetails, moment: str, available_bytes: int | None = None) -> Object:
    """`available_bytes` is set for the node. Groups have it if they have a limit."""
    if available_bytes is None and details.memory_limit_bytes:
        available_bytes = max(details.memory_limit_bytes - usage.working_set_bytes, 0)
    return {
        "time": moment,
        **({} if available_bytes is None else {"availableBytes": available_bytes}),
        "usageBytes": usage.memory_bytes,
        "workingSetBytes": usage.working_set_bytes,
        "rssBytes": usage.rss_bytes,
        "pageFaults": details.page_faults,
        "majorPageFaults": details.major_page_faults,
        **build_pressure(details, "memory"),
    }


def build_pressure(details: GroupDetails, resource: str) -> Object:
    """Returns the pressure stall information, or nothing if the kernel does not measure it for this group."""
    pressure = details.pressure.get(resource)
    if pressure is None:
        return {}
    return {"psi": {"full": _build_stall(pressure, "full"), "some": _build_stall(pressure, "some")}}


def _build_stall(pressure: Pressure, kind: str) -> Object:
    ten_s, minute, five_minutes = getattr(pressure, f"{kind}_averages")
    return {
        "total": getattr(pressure, f"{kind}_us") * 1000,
        "avg10": ten_s,
        "avg60": minute,
        "avg300": five_minutes,
    }


def build_swap(used_bytes: int, available_bytes: int, moment: str) -> Object:
    return {"time": moment, "swapAvailableBytes": available_bytes, "swapUsageBytes": used_bytes}


def build_file_system(
    capacity: Capacity, moment: str, used_bytes: int | None = None, inodes_used: int | None = None
) -> Object:
    """Describes the node's file system, or a directory on it with its own usage."""
    return {
        "time": moment,
        "availableBytes": capacity.filesystem_available_bytes,
        "capacityBytes": capacity.filesystem_bytes,
        "usedBytes": capacity.filesystem_bytes - capacity.filesystem_available_bytes
        if used_bytes is None
        else used_bytes,
        "inodesFree": capacity.filesystem_inodes_free,
        "inodes": capacity.filesystem_inodes,
        "inodesUsed": capacity.filesystem_inodes - capacity.filesystem_inodes_free
        if inodes_used is None
        else inodes_used,
    }


def build_network(interfaces: Mapping[str, Interface], moment: str) -> Object:
    """The fields of the first interface are repeated at the top."""
    listed = [
        {
            "name": name,
            "rxBytes": each.received_bytes,
            "rxErrors": each.received_errors,
            "txBytes": each.sent_bytes,
            "txErrors": each.sent_errors,
        }
        for name, each in interfaces.items()
    ]
    return {"time": moment, **(listed[0] if listed else {}), "interfaces": listed}


@record
class Measurement:
    """The processor time of a group at one time."""

    at: datetime
    cpu_ns: int


class SummaryBuilder:
    """Builds one summary. `before` contains the previous measurements, and `measured` receives the new ones."""

    def __init__(self, before: Mapping[str, Measurement], measured: dict[str, Measurement], capacity: Capacity) -> None:
        self._before, self._measured, self._capacity = before, measured, capacity
        self._details = DetailsReader()

    def build_node(self, now: datetime) -> Object:
        capacity, moment = self._capacity, format_time(now)
        details = self._details.read("/")
        used_bytes = capacity.memory_bytes - capacity.memory_available_bytes
        usage = replace(read_machine_usage(), memory_bytes=used_bytes, working_set_bytes=used_bytes)
        return {
            "startTime": format_time(read_boot_time()),
            "cpu": self._build_cpu(NODE, now, read_cpu_total_ns(), details),
            "memory": build_memory(usage, details, moment, capacity.memory_available_bytes),
        }

    def build_node_details(self, now: datetime) -> Object:
        capacity, moment = self._capacity, format_time(now)
        swap_used_bytes = capacity.swap_bytes - capacity.swap_free_bytes
        return {
            "io": {"time": moment, **build_pressure(self._details.read("/"), "io")},
            "swap": build_swap(swap_used_bytes, capacity.swap_free_bytes, moment),
            "network": build_network(read_interfaces(), moment),
            "fs": build_file_system(capacity, moment),
            "rlimit": {"time": moment, "maxpid": capacity.pids_max, "curproc": capacity.pids},
            "systemContainers": self._build_all_pods(now, moment),
        }

    def _build_all_pods(self, now: datetime, moment: str) -> list[Object]:
        """Describes the group that contains all pods. It is missing before the first pod."""
        group = find_group([ROOT, locate_slice(ROOT)])
        usage = None if group is None else GroupReader().read(group)
        if group is None or usage is None:
            return []
        details = self._details.read(group)
        return [
            {
                "name": PODS,
                "startTime": format_time(read_boot_time()),
                "cpu": self._build_cpu(PODS, now, usage.cpu_ns, details),
                "memory": build_memory(usage, details, moment),
            }
        ]

    def build_pod(self, pod: MeasuredPod) -> Object:
        metadata, moment = pod.pod["metadata"], format_time(pod.at)
        details = self._details.read(pod.group)
        return {
            "podRef": {key: metadata[key] for key in ("name", "namespace", "uid")},
            "startTime": status_of(pod.pod).get("startTime") or moment,
            "containers": [self._build_container(pod, each) for each in pod.containers],
            "cpu": self._build_cpu(metadata["uid"], pod.at, pod.usage.cpu_ns, details),
            "memory": build_memory(pod.usage, details, moment),
        }

    def _build_container(self, pod: MeasuredPod, each: MeasuredContainer) -> Object:
        container, moment = each.container, format_time(pod.at)
        details = self._details.read(each.group)
        return {
            "name": container.name,
            "startTime": format_time(container.started_at or container.created_at),
            "cpu": self._build_cpu(container.id, pod.at, each.usage.cpu_ns, details),
            "memory": build_memory(each.usage, details, moment),
        }

    def add_pod_details(
        self,
        described: Object,
        pod: MeasuredPod,
        layers: Mapping[str, ContainerUsage],
        sizes: PodStorage,
        inodes: PodStorage,
    ) -> None:
        """Adds the network, swap and disk usage to a pod and its containers. `layers` contains the writable layers by id."""
        capacity, moment = self._capacity, format_time(pod.at)
        described["swap"] = build_swap(pod.usage.swap_bytes, 0, moment)
        described["io"] = {"time": moment, **build_pressure(self._details.read(pod.group), "io")}
        described["ephemeral-storage"] = build_file_system(capacity, moment, sizes.total, inodes.total)
        described["volume"] = [
            {**build_file_system(capacity, moment, size_bytes, inodes.volumes.get(name, 0)), "name": name}
            for name, size_bytes in sizes.volumes.items()
        ]
        if pod.interfaces:
            described["network"] = build_network(pod.interfaces, moment)
        for of_container, each in zip(described["containers"], pod.containers, strict=True):
            name, layer = each.container.name, layers.get(each.container.id)
            of_container["swap"] = build_swap(each.usage.swap_bytes, 0, moment)
            logs_bytes, log_inodes = sizes.logs.get(name, 0), inodes.logs.get(name, 0)
            of_container["logs"] = build_file_system(capacity, moment, logs_bytes, log_inodes)
            if layer is not None:
                used = layer.filesystem_used_bytes, layer.filesystem_inodes_used
                of_container["rootfs"] = build_file_system(capacity, moment, *used)

    def _build_cpu(self, key: str, at: datetime, cpu_ns: int, details: GroupDetails) -> Object:
        cpu: Object = {"time": format_time(at), "usageCoreNanoSeconds": cpu_ns, **build_pressure(details, "cpu")}
        before = self._before.get(key)
        if before is not None and at > before.at:
            cpu["usageNanoCores"] = max(int((cpu_ns - before.cpu_ns) / (at - before.at).total_seconds()), 0)
        self._measured[key] = Measurement(at, cpu_ns)
        return cpu
