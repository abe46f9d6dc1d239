"""Compares all nodes for one pod with the scheduler's own filters and scores.

    Snapshot ──► build_cluster ──► compare_nodes ──► Placement: a score or a reason for each node

The pod itself does not count on its node. For a running pod, the result is therefore what the scheduler would decide
now, which can differ from its decision in the past.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import (
    REPLICA_SETS,
    SERVICES,
    STATEFUL_SETS,
)
from k8sfromscratch.components.scheduler.decisions import scores
from k8sfromscratch.components.scheduler.decisions.algorithm import Refusal, diagnose, feasible_rows
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.device_filters import PLUGIN
from k8sfromscratch.components.scheduler.decisions.filters import TOO_MANY_PODS, find_taint, node_affinity
from k8sfromscratch.components.scheduler.decisions.from_view import build_cluster
from k8sfromscratch.components.scheduler.decisions.topology_spread import find_default_constraints
from k8sfromscratch.components.scheduler.decisions.volume_filters import explain_missing_claims
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod
from k8sfromscratch.tools.explain.devices import describe_device_refusal, explain_missing_claim, suggest_for_devices
from k8sfromscratch.tools.explain.types import NodeResult, Snapshot

LOST_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


@dataclass(frozen=True, slots=True)
class Placement:
    """`nodes` are sorted: the best score first, rejected nodes last. `cause` and `remedy` are empty if a node fits."""

    nodes: tuple[NodeResult, ...]
    cause: str = ""
    remedy: str = ""

    @property
    def best(self) -> NodeResult | None:
        """The node with the highest score, or None if no node fits."""
        return self.nodes[0] if self.nodes and not self.nodes[0].plugin else None


def place_pod(pod: Object, snapshot: Snapshot) -> Placement:
    """Compares all nodes for the pod. `pod` needs a name, but need not exist."""
    info, cluster = read_pod(pod), build_cluster(snapshot)
    cluster.remove_pod(info.key)
    # The name of the present node would reject all others.
    info = read_pod({**pod, "spec": {**pod["spec"], "nodeName": ""}})
    if not cluster.row_of:
        return Placement((), "the cluster has no nodes", "Add a node to the cluster.")
    if info.claims and (problem := explain_missing_claims(info, cluster.storage)):
        results = tuple(NodeResult(name, plugin="VolumeBinding", reason=problem) for name in sorted(cluster.row_of))
        return Placement(results, problem, _suggest_for_claims(info, cluster))
    problem, remedy = explain_missing_claim(pod, info, cluster, snapshot)
    if problem:
        results = tuple(NodeResult(name, plugin=PLUGIN, reason=problem) for name in sorted(cluster.row_of))
        return Placement(results, problem, remedy)
    return compare_nodes(info, cluster, snapshot)


def _suggest_for_claims(pod: PodInfo, cluster: ClusterState) -> str:
    missing = [name for name in pod.claims if f"{pod.namespace}/{name}" not in cluster.storage.claims]
    if missing:
        return f"Create the PersistentVolumeClaim {missing[0]}, or correct the pod's volumes."
    return f"Run {' and '.join(f'`kfs why pvc/{name}`' for name in sorted(pod.claims))}."


def compare_nodes(pod: PodInfo, cluster: ClusterState, snapshot: Snapshot) -> Placement:
    feasible, refusals = feasible_rows(pod, cluster), diagnose(pod, cluster).refusals
    owners = (obj for r in (SERVICES, REPLICA_SETS, STATEFUL_SETS) for obj in snapshot.list(r, pod.namespace))
    total = scores.total(pod, cluster, feasible, find_default_constraints(pod, owners)) if feasible.any() else None
    results = []
    for name, row in cluster.row_of.items():
        if feasible[row] and total is not None:
            results.append(NodeResult(name, score=float(total[row])))
            continue
        reasons = [refusal for refusal in refusals if refusal.rows[row]]
        text = ", ".join(refusal.reason.removeprefix("node(s) ") for refusal in reasons)
        if reasons[0].plugin == "TaintToleration":
            text = "had untolerated taint {{{}: {}}}".format(*find_taint(pod, cluster, row))
        results.append(NodeResult(name, plugin=reasons[0].plugin, reason=text))
    results.sort(key=lambda result: (bool(result.plugin), -result.score, result.node))
    if feasible.any():
        return Placement(tuple(results))
    closest = _find_closest(pod, cluster, refusals)
    ordered = [closest, *(refusal for refusal in reversed(refusals) if refusal is not closest)]
    clauses = [_describe_refusal(pod, cluster, refusal) for refusal in ordered]
    return Placement(tuple(results), "; ".join(clauses), _suggest_remedy(pod, cluster, closest))


def _find_closest(pod: PodInfo, cluster: ClusterState, refusals: Sequence[Refusal]) -> Refusal:
    """Returns the problem that the user should solve first.

    It belongs to a node that the pod selects by labels, if there is one, and that passed the most filters.
    """
    selected = node_affinity(pod, cluster)
    return next((refusal for refusal in reversed(refusals) if (refusal.rows & selected).any()), refusals[-1])


def _describe_refusal(pod: PodInfo, cluster: ClusterState, refusal: Refusal) -> str:
    """Returns a clause such as `2 of 3 nodes have less than 4 free cpu`."""
    count, total = int(np.count_nonzero(refusal.rows)), len(cluster.row_of)
    subject = "the only node" if total == 1 else f"all {total} nodes" if count == total else f"{count} of {total} nodes"
    be, have, lack = ("is", "has", "lacks") if count == 1 else ("are", "have", "lack")
    match refusal.plugin:
        case "NodeUnschedulable":
            return f"{subject} {be} cordoned"
        case "TaintToleration":
            return f"{subject} {have} the taint {_taint_of(pod, cluster, refusal)}, which the pod does not tolerate"
        case "NodeAffinity" if refusal.reason.endswith("[NodeAffinity]"):
            return f"{subject} {be} not among the nodes that the pod names"
        case "NodeAffinity":
            return f"{subject} {lack} the labels that the pod requires"
        case "NodePorts":
            return f"{subject} {have} no free host port {_list_ports(pod)}"
        case "NodeResourcesFit" if refusal.reason.startswith("Insufficient "):
            resource = refusal.reason.removeprefix("Insufficient ")
            return f"{subject} {have} less than {_amount(resource, pod.requests[resource])} free {resource}"
        case "NodeResourcesFit" if refusal.reason == TOO_MANY_PODS:
            return f"{subject} {have} too many pods"
        case "DynamicResources":
            return describe_device_refusal(pod, cluster, refusal, subject, have)
    return f"{subject} {refusal.reason.removeprefix('node(s) ')}"


def _taint_of(pod: PodInfo, cluster: ClusterState, refusal: Refusal) -> str:
    """Returns the taint for which TaintToleration rejected the nodes, `KEY` or `KEY=VALUE`."""
    key, value = find_taint(pod, cluster, int(refusal.rows.argmax()))
    return f"{key}={value}" if value else key


def _list_ports(pod: PodInfo) -> str:
    return " and ".join(sorted({str(port) for _, _, port in pod.ports}))


def _amount(resource: str, amount: int) -> str:
    """Returns an amount as users write it: 1500 milli-units of cpu are `1500m`, 2**30 bytes are `1Gi`."""
    if resource == "cpu":
        return f"{amount // 1000}" if amount % 1000 == 0 else f"{amount}m"
    if resource in ("memory", "ephemeral-storage") or resource.startswith("hugepages-"):
        for unit, size in (("Gi", 2**30), ("Mi", 2**20), ("Ki", 2**10)):
            if amount and amount % size == 0:
                return f"{amount // size}{unit}"
    return str(amount)


def _suggest_remedy(pod: PodInfo, cluster: ClusterState, refusal: Refusal) -> str:
    """Returns a remedy for the nodes that passed the most filters, which are the last in `refusals`."""
    node = min(name for name, row in cluster.row_of.items() if refusal.rows[row])
    match refusal.plugin:
        case "NodeUnschedulable":
            return f"Run `kubectl uncordon {node}`."
        case "TaintToleration":
            key = _taint_of(pod, cluster, refusal).partition("=")[0]
            if key in LOST_TAINTS:
                return f"Start the kubelet of the node {node} again; `kfs why node/{node}` shows its state."
            return f"Add a toleration for {key} to the pod, or remove the taint: `kubectl taint nodes {node} {key}-`."
        case "NodeAffinity":
            if pod.node_selector:
                wanted = " ".join(f"{key}={value}" for key, value in sorted(pod.node_selector.items()))
                return f"Correct the pod's nodeSelector, or label a node: `kubectl label node {node} {wanted}`."
            return "Correct the pod's nodeAffinity, or label a node so that it matches."
        case "NodePorts":
            return "Remove hostPort from the pod and use a Service, or add a node where the port is free."
        case "NodeResourcesFit":
            resource = refusal.reason.removeprefix("Insufficient ")
            column = cluster.resources.get(resource)
            if column is None:
                return "Delete pods, or add a node."
            free = cluster.allocatable[: cluster.rows, column] - cluster.requested[: cluster.rows, column]
            most = int(free[refusal.rows].max())
            return f"Request at most {_amount(resource, max(most, 0))} {resource}, delete other pods, or add a node."
        case "PodTopologySpread" | "InterPodAffinity":
            return f"Relax the pod's rules for {refusal.plugin}, or add a node in another topology domain."
        case "DynamicResources":
            return suggest_for_devices(pod, cluster, refusal)
        case _:
            text = _suggest_for_claims(pod, cluster).rstrip(".")
            return f"{text}: the pod can only run on nodes that its volumes can reach."
