"""Converts requests and limits to kernel settings: cpu shares, cpu quota, memory limit and OOM score.

Sources: the kernel's cgroup documentation, and upstream's kubelet for the constants.
"""

from collections.abc import Mapping

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.resources import compute_qos_class, sum_pod
from k8sfromscratch.api.pods.spec import init_containers, regular_containers
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m
from k8sfromscratch.core.containers.runtime_config import Resources
from k8sfromscratch.core.pods.requests import amount_of, pod_requests

CPU_PERIOD_US = 100_000
CPU_QUOTA_US_MIN = 1000
CPU_SHARES_MIN, CPU_SHARES_MAX = 2, 262_144
SHARES_PER_CPU = 1024

OOM_SCORE_GUARANTEED = -997
OOM_SCORE_BEST_EFFORT = 1000


def cpu_shares(cpu_m: int) -> int:
    return min(max(cpu_m * SHARES_PER_CPU // 1000, CPU_SHARES_MIN), CPU_SHARES_MAX)


def cpu_quota_us(cpu_m: int) -> int:
    """Returns the cpu quota per period, or 0 for no limit."""
    return max(cpu_m * CPU_PERIOD_US // 1000, CPU_QUOTA_US_MIN) if cpu_m > 0 else 0


def container_resources(pod: Object, container: Object, memory_capacity_bytes: int) -> Resources:
    """A container without a limit gets that of its pod, because programs such as Java read only their own cgroup."""
    of_pod = (pod["spec"].get("resources") or {}).get("limits") or {}
    amounts = container.get("resources") or {}
    limits, requests = amounts.get("limits") or {}, amounts.get("requests") or {}
    limit_m = parse_cpu_m(str(limits.get("cpu", "0"))) or parse_cpu_m(str(of_pod.get("cpu", "0")))
    request_m = parse_cpu_m(str(requests["cpu"])) if "cpu" in requests else limit_m
    return Resources(
        cpu_shares=cpu_shares(request_m),
        cpu_quota_us=cpu_quota_us(limit_m),
        cpu_period_us=CPU_PERIOD_US,
        memory_limit_bytes=_read_memory(container, "limits") or _read_memory(pod["spec"], "limits"),
        oom_score_adj=oom_score(pod, container, memory_capacity_bytes),
    )


def pod_limits(pod: Object) -> Resources:
    """Returns the limits of the pod as a whole (KEP-2837), and the shares of all its containers.

    The overhead of the pod's RuntimeClass is added, because the runtime itself uses these resources.
    """
    limits, overhead = (pod["spec"].get("resources") or {}).get("limits") or {}, pod["spec"].get("overhead") or {}
    limit_m, limit_bytes = parse_cpu_m(str(limits.get("cpu", "0"))), parse_bytes(str(limits.get("memory", "0")))
    return Resources(
        cpu_shares=cpu_shares(pod_requests(pod["spec"]).get("cpu", 0)),
        cpu_quota_us=cpu_quota_us(limit_m + parse_cpu_m(str(overhead.get("cpu", "0")))) if limit_m else 0,
        memory_limit_bytes=limit_bytes + parse_bytes(str(overhead.get("memory", "0"))) if limit_bytes else 0,
    )


def size_memory_volume(pod: Object, empty_dir: Object, node_allocatable: Mapping[str, str]) -> int:
    """Returns the least of an emptyDir's `sizeLimit`, the pod's memory limit and the node's memory, in bytes (KEP-1967).

    Without its own limit, a pod has one only if each of its containers has one.
    """
    pod_bytes = pod_limits(pod).memory_limit_bytes
    if not pod_bytes and all(_read_memory(each, "limits") for each in init_containers(pod) + regular_containers(pod)):
        pod_bytes = sum_pod(pod["spec"], "limits", amount_of).get("memory", 0)
    others = (parse_bytes(str(text or 0)) for text in (empty_dir.get("sizeLimit"), node_allocatable.get("memory")))
    return min(filter(None, (pod_bytes, *others)), default=0)


def oom_score(pod: Object, container: Object, memory_capacity_bytes: int) -> int:
    """Returns the OOM score adjustment. The kernel kills processes with higher values first.

    Burstable containers get a value between those of the other classes. The larger the requested share of the node's
    memory, the lower the value. The class `system-cluster-critical` has no effect on it.
    """
    if pod["spec"].get("priorityClassName") == "system-node-critical":
        return OOM_SCORE_GUARANTEED
    match compute_qos_class(pod):
        case "Guaranteed":
            return OOM_SCORE_GUARANTEED
        case "BestEffort":
            return OOM_SCORE_BEST_EFFORT
    amounts = container.get("resources") or {}
    wanted = (amounts.get("requests") or {}).get("memory") or (amounts.get("limits") or {}).get("memory") or "0"
    score = 1000 - 1000 * (parse_bytes(str(wanted)) + _share_pod_request(pod)) // max(memory_capacity_bytes, 1)
    return min(max(score, 1000 + OOM_SCORE_GUARANTEED), OOM_SCORE_BEST_EFFORT - 1)


def _share_pod_request(pod: Object) -> int:
    """Returns each container's part of the memory that the pod requests beyond its containers."""
    if not (pod_bytes := _read_memory(pod["spec"], "requests")):
        return 0
    used_bytes = pod_requests({**pod["spec"], "resources": {}, "overhead": {}}).get("memory", 0)
    return (pod_bytes - used_bytes) // len(init_containers(pod) + regular_containers(pod))


def _read_memory(owner: Object, side: str) -> int:
    return parse_bytes(str(((owner.get("resources") or {}).get(side) or {}).get("memory", "0")))
