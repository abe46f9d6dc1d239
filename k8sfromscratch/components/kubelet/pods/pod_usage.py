"""Reads what the running pods use, from their cgroups and network namespaces.

    GROUP                    all processes of the pod (`core.containers.cgroup_tree`)
    GROUP/CONTAINER-ID       one container
    GROUP/SANDBOX-ID         the process that holds the pod's network namespace

Reading these files costs about a tenth of the same request to the runtime, which asks a process for each container.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.kubelet.node.pod_groups import locate_container_group, locate_pod_group
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, PodRuntime
from k8sfromscratch.linux.cgroup_usage import GroupReader, GroupUsage
from k8sfromscratch.linux.interface_usage import Interface, read_interfaces


@record
class MeasuredContainer:
    """`group` is the path of its cgroup."""

    container: Container
    usage: GroupUsage
    group: str


@record
class MeasuredPod:
    """`interfaces` is empty for pods on the host's network, which have none of their own."""

    pod: Object
    group: str
    """The path of its cgroup."""
    at: datetime
    usage: GroupUsage
    containers: tuple[MeasuredContainer, ...]
    sandbox_id: str
    interfaces: Mapping[str, Interface]


def read_pods(
    pods: Iterable[tuple[Object, PodRuntime]], clock: Clock, *, with_disks: bool = False
) -> list[MeasuredPod]:
    """Reads the usage of all pods that have a running container. Takes about 0.1 ms for each cgroup."""
    reader = GroupReader()
    found = []
    for pod, runtime in pods:
        group = locate_pod_group(pod)
        running = [each for each in runtime.containers if each.state is ContainerState.RUNNING]
        at, usage = clock.now(), reader.read(group) if running else None
        if usage is None:
            continue
        groups = [locate_container_group(group, each.id) for each in running]
        usages = [reader.read(path, with_disks=with_disks) for path in groups]
        sandbox_id = runtime.sandbox.id if runtime.sandbox is not None else ""
        pids = [] if spec.is_on_host_network(pod) else reader.pids(locate_container_group(group, sandbox_id))
        found.append(
            MeasuredPod(
                pod,
                group,
                at,
                usage,
                tuple(
                    MeasuredContainer(each, used, path)
                    for each, used, path in zip(running, usages, groups, strict=True)
                    if used is not None
                ),
                sandbox_id,
                read_interfaces(pids[0]) if pids else {},
            )
        )
    return found
