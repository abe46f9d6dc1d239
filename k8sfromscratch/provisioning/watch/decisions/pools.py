"""Decides with the scheduler's own filters whether a pool needs another machine, or can spare its last one.

The machines of a pool are numbered without gaps, so only the last one can leave. Importing this module loads numpy.
"""

from collections.abc import Sequence
from dataclasses import replace

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import DAEMON_SETS, NODES, POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.api.selectors import labels
from k8sfromscratch.components.controller_manager.decisions.workloads import daemon_nodes
from k8sfromscratch.components.scheduler.decisions.algorithm import feasible_rows
from k8sfromscratch.components.scheduler.decisions.from_view import build_cluster
from k8sfromscratch.components.scheduler.decisions.volume_filters import explain_missing_claims
from k8sfromscratch.core import objects
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod
from k8sfromscratch.core.view import View
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool

_REPLACING_KINDS = ("ReplicaSet", "ReplicationController", "StatefulSet")


def list_unschedulable(pods: Sequence[Object]) -> list[Object]:
    """Leaves out the pods for which the scheduler already preempts others."""
    return [
        pod
        for pod in pods
        if (condition_of(pod, "PodScheduled") or {}).get("reason") == "Unschedulable"
        and not (spec_of(pod).get("nodeName") or status_of(pod).get("nominatedNodeName") or is_deleting(pod))
    ]


def predict_node(pool: Pool, view: View) -> Object:
    """Returns the Node of the pool's next machine. Another machine of the pool has the best data about it."""
    assert pool.next_node is not None
    nodes = view.list(NODES)
    sibling = next((node for node in nodes if objects.name(node) in pool.machines), None)
    allocatable = status_of(sibling or nodes[0]).get("allocatable") or {}
    if sibling is None:
        shared = {name: allocatable[name] for name in ("cpu", "pods", "ephemeral-storage") if name in allocatable}
        allocatable = shared | status_of(pool.next_node)["allocatable"]
    system = {key: value for key, value in labels_of(sibling or nodes[0]).items() if key.endswith(("io/os", "io/arch"))}
    metadata = pool.next_node["metadata"] | {"labels": system | labels_of(pool.next_node)}
    return pool.next_node | {"metadata": metadata, "status": {"allocatable": allocatable}}


def find_fitting_pod(pool: Pool, pending: Sequence[Object], view: View) -> Object | None:
    """Returns a pod that fits on no node, but on the pool's next one beside the pods of its DaemonSets."""
    cluster = build_cluster(view)
    infos = [(pod, read_pod(pod)) for pod in pending]
    waiting = [
        (pod, info)
        for pod, info in infos
        if not explain_missing_claims(info, cluster.storage) and not feasible_rows(info, cluster).any()
    ]
    node = predict_node(pool, view)
    name = objects.name(node)
    cluster.set_node(node)
    for daemon_set in view.list(DAEMON_SETS):
        if daemon_nodes.should_run(daemon_set, node)[0]:
            template = spec_of(daemon_set)["template"]
            metadata = {"namespace": objects.namespace(daemon_set), "name": f"{objects.name(daemon_set)}/{name}"}
            cluster.add_pod(read_pod(template | {"metadata": metadata | {"labels": labels_of(template)}}), name)
    return next((pod for pod, info in waiting if feasible_rows(info, cluster)[cluster.row_of[name]]), None)


def explain_need(name: str, leaving: Sequence[Object], view: View) -> str:
    """Returns why the node must stay, or "". `leaving` are the pods that its drain would evict."""
    for pod in leaving:
        if (controller_of(pod) or {}).get("kind") not in _REPLACING_KINDS:
            return f"the pod {key_of(pod)} would lose its work"
        if budget := _find_exhausted_budget(pod, view):
            return f"the budget {key_of(budget)} allows no eviction"
    cluster = build_cluster(view)
    cluster.remove_node(name)
    for info in sorted(map(_read_unbound, leaving), key=lambda info: -info.requests.get("memory", 0)):
        rows = feasible_rows(info, cluster)
        if not rows.any():
            return f"the pod {info.key} fits on no other node"
        cluster.add_pod(info, str(cluster.names[int(rows.argmax())]))
    return ""


def list_pods(name: str, view: View) -> list[Object]:
    return [pod for pod in view.list(PODS) if spec_of(pod).get("nodeName") == name]


def _read_unbound(pod: Object) -> PodInfo:
    """Returns the pod as its controller creates it again."""
    return replace(read_pod(pod | {"spec": spec_of(pod) | {"nodeName": ""}}), is_deleting=False)


def _find_exhausted_budget(pod: Object, view: View) -> Object | None:
    for budget in view.list(POD_DISRUPTION_BUDGETS, objects.namespace(pod)):
        selector = labels.parse_object(spec_of(budget).get("selector"))
        if (
            selector is not None
            and selector.matches(labels_of(pod))
            and not status_of(budget).get("disruptionsAllowed")
        ):
            return budget
    return None
