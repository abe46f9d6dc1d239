"""Usage of simulated nodes, which `kubectl top` and autoscalers read.

A running container uses what the annotations of its pod say, by default half of its requests. A load that several pods
share has priority over the requests. A node uses the sum of its pods.
"""

from collections.abc import Mapping
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.resources import amounts_of
from k8sfromscratch.api.quantity import parse_bytes, parse_cpu_m
from k8sfromscratch.api.registry import (
    DEPLOYMENTS,
    NODES,
    PODS,
    REPLICA_SETS,
    REPLICATION_CONTROLLERS,
    STATEFUL_SETS,
)
from k8sfromscratch.client import Client
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.pods.decisions.container_status import find_container_status
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import Behavior, InvalidBehavior, behavior_of
from k8sfromscratch.components.kubelet.simulated.decisions.load import share_load_m
from k8sfromscratch.core.telemetry.metrics.usage import ClusterUsage, Usage

WINDOW_S = 10.0
_PART_OF_REQUESTS = 2
"""Published charts often have autoscalers with a target of 80 %. With the whole requests, all would add pods at once."""

_WORKLOADS = (DEPLOYMENTS, REPLICA_SETS, STATEFUL_SETS, REPLICATION_CONTROLLERS)


class SimulatedUsage:
    def __init__(self, client: Client, env: Env) -> None:
        self._client, self._env = client, env

    async def read(self) -> ClusterUsage:
        """Returns the present usage. Raises BadRequest if the annotation of a workload is invalid."""
        workloads = [item for kind in _WORKLOADS for item in (await self._client.list(kind))["items"]]
        pods, nodes = (await self._client.list(PODS))["items"], (await self._client.list(NODES))["items"]
        shares, now = share_load_m(pods, workloads), self._env.clock.now()
        used = {node["metadata"]["name"]: [0, 0] for node in nodes}
        usages: dict[tuple[str, str], Mapping[str, Usage]] = {}
        for pod in pods:
            containers = _compute_usages(pod, shares.get(pod["metadata"]["uid"]), now)
            if containers:
                usages[pod["metadata"]["namespace"], pod["metadata"]["name"]] = containers
            total = used.get(pod["spec"].get("nodeName", ""), [0, 0])
            total[0] += sum(usage.cpu_n for usage in containers.values())
            total[1] += sum(usage.memory_bytes for usage in containers.values())
        return ClusterUsage({name: Usage(now, WINDOW_S, *total) for name, total in used.items()}, usages)


def _compute_usages(pod: Object, share_m: int | None, now: datetime) -> dict[str, Usage]:
    """Returns what each running container uses. `share_m` is the pod's part of a shared load."""
    return {
        container["name"]: _compute_usage(pod, container, share_m, now)
        for container in spec.all_containers(pod)
        if "running" in (find_container_status(pod, container["name"]).get("state") or {})
    }


def _compute_usage(pod: Object, container: Object, share_m: int | None, now: datetime) -> Usage:
    try:
        behavior = behavior_of(pod, container)
    except InvalidBehavior:
        # The pod itself shows the invalid annotation.
        behavior = Behavior()
    requests = amounts_of(container, "requests")
    cpu_m = behavior.cpu_m
    if cpu_m is None and share_m is not None:
        # The regular containers use equal parts.
        regular = [each["name"] for each in spec.regular_containers(pod)]
        cpu_m = share_m // len(regular) if container["name"] in regular else 0
    if cpu_m is None:
        cpu_m = parse_cpu_m(requests.get("cpu", "0")) // _PART_OF_REQUESTS
    memory = behavior.memory_bytes
    if memory is None:
        memory = parse_bytes(requests.get("memory", "0")) // _PART_OF_REQUESTS
    return Usage(now, WINDOW_S, cpu_m * 1_000_000, memory)
