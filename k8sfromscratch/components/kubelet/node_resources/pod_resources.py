"""API for monitoring agents: the resources of each container (`v1.PodResourcesLister`, and `v1alpha1` with only `List`).

It returns devices, also those of ResourceClaims, exclusive processors, and memory in selected NUMA nodes. NVIDIA's
dcgm-exporter, for example, adds the names of pods to its metrics with it.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.component_base.grpc.server import Rejected, serve_socket
from k8sfromscratch.components.kubelet.decisions.prepared_claims import PreparedClaim
from k8sfromscratch.components.kubelet.node_resources.managers import NodeResources
from k8sfromscratch.node_interfaces.device_plugins.messages import resource_messages as messages

SOCKET = "kubelet.sock"


class PodResources:
    """Serves the API on the socket `kubelet.sock` in a directory, /var/lib/kubelet/pod-resources."""

    def __init__(
        self,
        directory: Path,
        list_pods: Callable[[], Iterable[Object]],
        resources: NodeResources,
        find_claims: Callable[[Object, Object], Iterable[tuple[PreparedClaim, str]]],
    ) -> None:
        """`find_claims` returns the claims of a container in a pod, each with the request that the container uses."""
        self._directory, self._list_pods, self._resources = directory, list_pods, resources
        self._find_claims = find_claims

    async def run(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o750)
        methods = {
            "List": (self._list, messages.ListPodResourcesRequest),
            "Get": (self._get, messages.GetPodResourcesRequest),
            "GetAllocatableResources": (self._get_allocatable, messages.AllocatableResourcesRequest),
        }
        # The messages of v1alpha1 have a part of the fields of v1, with the same numbers.
        services = {"v1.PodResourcesLister": methods, "v1alpha1.PodResourcesLister": {"List": methods["List"]}}
        async with serve_socket(self._directory / SOCKET, services):
            await asyncio.Event().wait()

    async def _list(self, request: Any) -> Any:
        pods = [self._describe(pod) for pod in self._list_pods() if not spec.is_terminal(pod)]
        return messages.ListPodResourcesResponse(pod_resources=pods)

    async def _get(self, request: Any) -> Any:
        key = f"{request.pod_namespace}/{request.pod_name}"
        for pod in self._list_pods():
            if key_of(pod) == key:
                return messages.GetPodResourcesResponse(pod_resources=self._describe(pod))
        raise Rejected(StatusCode.UNKNOWN, f"pod {request.pod_name} in namespace {request.pod_namespace} not found")

    async def _get_allocatable(self, request: Any) -> Any:
        cpus, memory = self._resources.cpus, self._resources.memory
        return messages.AllocatableResourcesResponse(
            devices=[
                _build_device(resource, device.id, device.numa_nodes)
                for resource, healthy in self._resources.devices.table().healthy().items()
                for device in healthy
            ],
            cpu_ids=sorted(cpus.policy.topology.all - cpus.policy.reserved) if cpus else (),
            memory=[
                _build_memory(type, size.allocatable, [node])
                for node, types in (memory.policy.machine if memory else {}).items()
                for type, size in types.items()
                if size.allocatable
            ],
        )

    def _describe(self, pod: Object) -> Any:
        containers = [*spec.sidecars(pod), *spec.regular_containers(pod)]
        return messages.PodResources(
            name=pod["metadata"]["name"],
            namespace=pod["metadata"]["namespace"],
            containers=[self._describe_container(pod, container) for container in containers],
        )

    def _describe_container(self, pod: Object, container: Object) -> Any:
        uid, name = pod["metadata"]["uid"], container["name"]
        cpus, memory = self._resources.cpus, self._resources.memory
        blocks = memory.policy.blocks.get((uid, name), ()) if memory else ()
        return messages.ContainerResources(
            name=name,
            devices=list(self._find_devices(uid, name)),
            cpu_ids=sorted(cpus.policy.exclusive.get((uid, name), ())) if cpus else (),
            memory=[_build_memory(block.type, block.size, block.nodes) for block in blocks],
            dynamic_resources=[_build_claim(claim, request) for claim, request in self._find_claims(pod, container)],
        )

    def _find_devices(self, uid: str, container: str) -> Iterator[Any]:
        for resource, allocation in self._resources.devices.table().of_container(uid, container).items():
            for name, nodes in allocation.devices.items():
                yield _build_device(resource, name, nodes)


def _build_claim(claim: PreparedClaim, request: str) -> Any:
    devices = [
        {
            "cdi_devices": [{"name": name} for name in device.cdi_devices],
            "driver_name": driver,
            "pool_name": device.pool,
            "device_name": device.device,
        }
        for driver, device in claim.find_devices(request)
    ]
    return messages.DynamicResource(claim_name=claim.name, claim_namespace=claim.namespace, claim_resources=devices)


def _build_device(resource: str, name: str, nodes: Iterable[int]) -> Any:
    return messages.ContainerDevices(resource_name=resource, device_ids=[name], topology=_build_topology(nodes))


def _build_memory(type: str, size: int, nodes: Iterable[int]) -> Any:
    return messages.ContainerMemory(memory_type=type, size=size, topology=_build_topology(nodes))


def _build_topology(nodes: Iterable[int]) -> Any:
    found = [{"ID": node} for node in nodes]
    return {"nodes": found} if found else None
