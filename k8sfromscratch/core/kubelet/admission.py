"""Pod admission: decides whether the kubelet runs a pod that is bound to its node.

The scheduler has already checked most of this. The kubelet checks again because a client can bind a pod itself
(`spec.nodeName`), and because the node can change between the decision and the start. The kubelet uses the scheduler's
filters on a cluster with one node, so that both get the same result.

The checks run in upstream's order. If one fails, the pod gets the phase Failed with the reason of this check. Of the
taints, only NoExecute matters: NoSchedule applies to the scheduler, not to pods that are already bound.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from k8sfromscratch.api.objects import Object, labels_of, status_of
from k8sfromscratch.api.pods.spec import has_strict_groups
from k8sfromscratch.core.dra.extended import is_device_resource
from k8sfromscratch.core.kubelet.containers.app_armor import requires_app_armor
from k8sfromscratch.core.kubelet.containers.sysctls import forbidden_sysctl
from k8sfromscratch.core.kubelet.pressure.eviction import EVICTED
from k8sfromscratch.core.kubelet.pressure.signals import is_refused
from k8sfromscratch.core.kubelet.runtime_state import Ending
from k8sfromscratch.core.scheduler import filters
from k8sfromscratch.core.scheduler.cluster import ClusterState
from k8sfromscratch.core.scheduler.pod import PodInfo, read_pod

OS_LABEL = "kubernetes.io/os"


@dataclass(frozen=True, slots=True)
class NodePolicy:
    """What the node allows and can enforce.

    `allowed_sysctls` are patterns that are allowed in addition to the safe sysctls.
    """

    allowed_sysctls: tuple[str, ...] = ()
    has_app_armor: bool = False


def find_rejection(
    pod: Object, node: Object, others: Iterable[Object], policy: NodePolicy, pressure: Sequence[str] = ()
) -> Ending | None:
    """Returns why the node must not run the pod, or None.

    `others` are the node's accepted pods that have not ended. `pressure` are its present conditions, such as
    MemoryPressure.
    """
    problem = (
        (EVICTED, f"The node had condition: [{' '.join(pressure)}]. ")
        if is_refused(pod, pressure)
        else next(_problems(pod, node, others, policy), None)
    )
    return None if problem is None else Ending(problem[0], f"Pod was rejected: {problem[1]}", rejected=True)


def _problems(pod: Object, node: Object, others: Iterable[Object], policy: NodePolicy) -> Iterator[tuple[str, str]]:
    """Checks whether the node can run the pod. Yields the reason and message of each failed check."""
    if forbidden := forbidden_sysctl(pod, policy.allowed_sysctls):
        yield "SysctlForbidden", f"forbidden sysctl: {forbidden}"
    if labels_of(pod).get(OS_LABEL, "linux") != "linux":
        yield (
            "PodOSSelectorNodeLabelDoesNotMatch",
            f"Failed to admit pod as the `{OS_LABEL}` label doesn't match node label",
        )
    if (pod["spec"].get("os") or {}).get("name", "linux") != "linux":
        yield "PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS"
    features = status_of(node).get("features") or {}
    if has_strict_groups(pod) and not features.get("supplementalGroupsPolicy"):
        yield "SupplementalGroupsPolicyNotSupported", "SupplementalGroupsPolicy=Strict is not supported in this node"
    yield from _failed_predicates(pod, node, others)
    if requires_app_armor(pod) and not policy.has_app_armor:
        yield "AppArmor", "Cannot enforce AppArmor: AppArmor is not enabled on the host"


def _failed_predicates(pod: Object, node: Object, others: Iterable[Object]) -> Iterator[tuple[str, str]]:
    cluster = ClusterState()
    cluster.set_node(node)
    name = node["metadata"]["name"]
    for other in others:
        cluster.add_pod(read_pod(other), name)
    wanted = _without_unknown_resources(read_pod(pod), node)
    yield from _shortages(wanted, cluster)
    if not filters.node_affinity(wanted, cluster)[0]:
        yield _failed_predicate("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
    if not filters.node_ports(wanted, cluster)[0]:
        yield _failed_predicate("NodePorts", "node(s) didn't have free ports for the requested pod ports")
    if any(cluster.taints[0, column] for _, column in filters.untolerated(wanted, cluster, ("NoExecute",))):
        yield _failed_predicate("TaintToleration", "node(s) had taints that the pod didn't tolerate")


def _failed_predicate(plugin: str, message: str) -> tuple[str, str]:
    return plugin, f"Predicate {plugin} failed: {message}"


def _without_unknown_resources(pod: PodInfo, node: Object) -> PodInfo:
    """Removes extended resources that the node does not report.

    The scheduler or its extenders count them for the whole cluster.
    """
    allocatable = status_of(node).get("allocatable") or {}
    requests = {n: amount for n, amount in pod.requests.items() if n in allocatable or not is_device_resource(n)}
    return replace(pod, requests=requests)


def _shortages(pod: PodInfo, cluster: ClusterState) -> Iterator[tuple[str, str]]:
    """Yields the resources that the node lacks.

    Cpu is in thousandths, memory and storage are in bytes. The number of pods comes first, like in upstream's check.
    """
    for name, requested in sorted(pod.requests.items(), key=lambda item: item[0] != "pods"):
        column = cluster.resources.get(name)
        capacity = 0 if column is None else int(cluster.allocatable[0, column])
        used = 0 if column is None else int(cluster.requested[0, column])
        if 0 < requested > capacity - used:
            amounts = f"requested: {requested}, used: {used}, capacity: {capacity}"
            yield f"OutOf{name}", f"Node didn't have enough resource: {name}, {amounts}"
