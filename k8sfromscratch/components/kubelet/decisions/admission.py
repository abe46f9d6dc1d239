"""Pod admission: decides whether the kubelet runs a pod that is bound to its node.

The scheduler has already checked most of this. The kubelet checks again because a client can bind a pod itself
(`spec.nodeName`), and because the node can change between the decision and the start. A test compares the results
with those of the scheduler's filters.

The checks run in upstream's order. If one fails, the pod gets the phase Failed with the reason of this check. Of the
taints, only NoExecute matters: NoSchedule applies to the scheduler, not to pods that are already bound.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from k8sfromscratch.api.objects import Object, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.resources import is_device_resource
from k8sfromscratch.api.pods.spec import has_strict_groups
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.eviction import EVICTED
from k8sfromscratch.components.kubelet.decisions.signals import is_refused
from k8sfromscratch.core.containers.app_armor import requires_app_armor
from k8sfromscratch.core.containers.device_allocations import list_claimed_resources
from k8sfromscratch.core.containers.runtime_state import Ending
from k8sfromscratch.core.containers.sysctls import forbidden_sysctl
from k8sfromscratch.core.pods.node_selection import is_selected_by_pod
from k8sfromscratch.core.pods.requests import amount_of
from k8sfromscratch.core.pods.tolerations import find_tolerations
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod

OS_LABEL = "kubernetes.io/os"


@record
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
    wanted, running = _without_unknown_resources(pod, node), [read_pod(other) for other in others]
    yield from _shortages(wanted, node, running)
    if not is_selected_by_pod(node, pod["spec"]):
        yield _failed_predicate("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
    if any(_share_port(wanted, other) for other in running):
        yield _failed_predicate("NodePorts", "node(s) didn't have free ports for the requested pod ports")
    taints = (taint for taint in spec_of(node).get("taints") or () if taint["effect"] == "NoExecute")
    if not all(find_tolerations(pod["spec"].get("tolerations") or (), taint) for taint in taints):
        yield _failed_predicate("TaintToleration", "node(s) had taints that the pod didn't tolerate")


def _share_port(pod: PodInfo, other: PodInfo) -> bool:
    """Returns whether both use a host port on the same address, or one of them uses it on all addresses."""
    return any(
        port == used_port and (address == used or "0.0.0.0" in (address, used))
        for address, *port in pod.ports
        for used, *used_port in other.ports
    )


def _failed_predicate(plugin: str, message: str) -> tuple[str, str]:
    return plugin, f"Predicate {plugin} failed: {message}"


def _without_unknown_resources(pod: Object, node: Object) -> PodInfo:
    """Removes extended resources that the node does not report, or that come from a claim.

    The scheduler or its extenders count them for the whole cluster.
    """
    known = (status_of(node).get("allocatable") or {}).keys() - list_claimed_resources(pod)
    info = read_pod(pod)
    requests = {n: amount for n, amount in info.requests.items() if n in known or not is_device_resource(n)}
    return replace(info, requests=requests)


def _shortages(pod: PodInfo, node: Object, running: Sequence[PodInfo]) -> Iterator[tuple[str, str]]:
    """Yields the resources that the node lacks.

    Cpu is in thousandths, memory and storage are in bytes. The number of pods comes first, like in upstream's check.
    """
    allocatable = status_of(node).get("allocatable") or status_of(node).get("capacity") or {}
    for name, requested in sorted(pod.requests.items(), key=lambda item: item[0] != "pods"):
        capacity = amount_of(name, allocatable[name]) if name in allocatable else 0
        used = sum(other.requests.get(name, 0) for other in running)
        if 0 < requested > capacity - used:
            amounts = f"requested: {requested}, used: {used}, capacity: {capacity}"
            yield f"OutOf{name}", f"Node didn't have enough resource: {name}, {amounts}"
