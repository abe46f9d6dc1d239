"""Filters over single nodes: each function returns for all rows at once whether a pod can run there.

The functions named `…_reasons` group the rejected rows by reason and yield (text, rows) pairs. Names and messages are
those of upstream's plugins: NodeUnschedulable, NodeName, TaintToleration, NodeAffinity, NodePorts, NodeResourcesFit.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import numpy as np

from k8sfromscratch.api.selectors.labels import compare_numbers
from k8sfromscratch.components.scheduler.decisions.cluster import UNSCHEDULABLE_TAINT, ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.domain_counts import Ints
from k8sfromscratch.components.scheduler.decisions.template_cache import Rows
from k8sfromscratch.core.pods.tolerations import tolerates
from k8sfromscratch.core.scheduling.pod import PodInfo

HARD_EFFECTS = ("NoSchedule", "NoExecute")

TOO_MANY_PODS = "Too many pods"
NAMED_RESOURCES_MAX = 100
"""A pod can request thousands of resources. A reason for each one would delay all other pods."""


def untolerated(pod: PodInfo, cluster: ClusterState, effects: Sequence[str]) -> list[tuple[tuple[str, str, str], int]]:
    """Returns the taints with these effects that the pod does not tolerate, with their column.

    Covers the taints of all nodes.
    """
    return [
        (taint, column)
        for taint, column in cluster.taint_id.items()
        if taint[2] in effects and not any(tolerates(t, taint) for t in pod.tolerations)
    ]


def unschedulable(pod: PodInfo, cluster: ClusterState) -> Mask:
    column = cluster.taint_id.get(UNSCHEDULABLE_TAINT)
    if column is None or any(tolerates(t, UNSCHEDULABLE_TAINT) for t in pod.tolerations):
        return np.ones(cluster.rows, dtype=np.bool_)
    free: Mask = np.logical_not(cluster.taints[: cluster.rows, column])
    return free


def taint_toleration(pod: PodInfo, cluster: ClusterState) -> Mask:
    columns = [column for _, column in untolerated(pod, cluster, HARD_EFFECTS)]
    tolerated: Mask = np.logical_not(cluster.taints[: cluster.rows, columns].any(axis=1))
    return tolerated


def taint_reasons(pod: PodInfo, cluster: ClusterState, refused: Mask) -> Iterable[tuple[str, Mask]]:
    """Groups the nodes by the first taint that the pod does not tolerate. The pod's owner may not be allowed to read
    nodes, so the text does not name it.
    """
    left = refused
    for _, column in untolerated(pod, cluster, HARD_EFFECTS):
        rows = left & cluster.taints[: cluster.rows, column]
        left = left & ~rows
        yield "node(s) had untolerated taint(s)", rows


def find_taint(pod: PodInfo, cluster: ClusterState, row: int) -> tuple[str, str]:
    """Returns key and value of the first taint that keeps the pod away from a node that `taint_toleration` rejects."""
    return next(taint[:2] for taint, column in untolerated(pod, cluster, HARD_EFFECTS) if cluster.taints[row, column])


def names_nodes(pod: PodInfo) -> bool:
    """Returns whether each term of the pod's required node affinity lists nodes by name, like that of a daemon pod."""
    return bool(pod.required_node_terms) and all(map(_list_name_fields, pod.required_node_terms or ()))


def named_nodes(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows whose names a term lists. Only for pods for which `names_nodes` is true."""
    return any_term(cluster, [{"matchFields": _list_name_fields(term)} for term in pod.required_node_terms or ()])


def _list_name_fields(term: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [
        each for each in term.get("matchFields") or () if (each["key"], each["operator"]) == ("metadata.name", "In")
    ]


def node_affinity(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Evaluates nodeSelector and the required node affinity.

    A node must match the whole selector and at least one term.
    """
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for key, value in pod.node_selector.items():
        mask &= expression(cluster, key, "In", [value])
    if pod.required_node_terms is not None:
        mask &= any_term(cluster, pod.required_node_terms)
    return mask


def added_affinity(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Evaluates the node affinity that the profile adds to each pod."""
    return any_term(cluster, pod.profile.added_node_terms or ())


def any_term(cluster: ClusterState, terms: Iterable[Mapping[str, Any]]) -> Mask:
    mask = np.zeros(cluster.rows, dtype=np.bool_)
    for term in terms:
        mask |= node_term(cluster, term)
    return mask


def node_term(cluster: ClusterState, term: Mapping[str, Any]) -> Mask:
    """Evaluates one NodeSelectorTerm. An empty term matches no node."""
    expressions, fields = term.get("matchExpressions") or (), term.get("matchFields") or ()
    if not expressions and not fields:
        return np.zeros(cluster.rows, dtype=np.bool_)
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for e in expressions:
        mask &= expression(cluster, e["key"], e["operator"], e.get("values") or ())
    for e in fields:
        named = np.zeros(cluster.rows, dtype=np.bool_)
        if e["key"] == "metadata.name":
            named[[cluster.row_of[name] for name in e.get("values") or () if name in cluster.row_of]] = True
        mask &= named if e["operator"] == "In" else ~named
    return mask


def expression(cluster: ClusterState, key: str, operator: str, values: Sequence[str]) -> Mask:
    """Evaluates one node selector requirement.

    In contrast to a pod's label selector, it supports Gt and Lt for integers.
    """
    column = cluster.labels.get(key)
    if column is None:
        return np.full(cluster.rows, operator in ("NotIn", "DoesNotExist"), dtype=np.bool_)
    ids = column.ids[: cluster.rows]
    if operator == "Exists":
        return ids >= 0
    if operator == "DoesNotExist":
        return ids < 0
    if operator in ("Gt", "Lt"):
        return np.isin(ids, [i for i, text in enumerate(column.values) if compare_numbers(text, operator, values)])
    matching = np.isin(ids, [column.id_of[value] for value in values if value in column.id_of])
    return matching if operator == "In" else ~matching


def node_name(pod: PodInfo, cluster: ClusterState) -> Mask:
    mask = np.zeros(cluster.rows, dtype=np.bool_)
    row = cluster.row_of.get(pod.node_name)
    if row is not None:
        mask[row] = True
    return mask


def node_ports(pod: PodInfo, cluster: ClusterState) -> Mask:
    """Returns the rows with free host ports for the pod.

    A port is in use if another pod uses it on the same address, or if one of the two pods uses it on all addresses.
    """
    mask = np.ones(cluster.rows, dtype=np.bool_)
    for address, protocol, port in pod.ports:
        for used, rows in cluster.port_users.get((protocol, port), {}).items():
            if address == "0.0.0.0" or used in ("0.0.0.0", address):
                mask[list(rows)] = False
    return mask


def fits(pod: PodInfo, cluster: ClusterState, rows: Rows) -> Mask:
    """Returns the rows with enough free resources. Resources that the pod does not request may be overcommitted."""
    enough: Mask = np.logical_not(_lacking_resources(pod, cluster, rows).any(axis=1))
    return enough


def fit_reasons(pod: PodInfo, cluster: ClusterState, refused: Mask) -> Iterable[tuple[str, Mask]]:
    """Groups the nodes by the resources that they lack. A node can be in several groups."""
    return group_by_resource(cluster, _lacking_resources(pod, cluster, slice(0, cluster.rows)), refused)


def group_by_resource(cluster: ClusterState, lacking: Mask, refused: Mask) -> Iterable[tuple[str, Mask]]:
    """Groups the `refused` rows by the columns in which `lacking` is true. Names at most NAMED_RESOURCES_MAX of them."""
    names, columns = [*cluster.resources], np.flatnonzero(lacking[refused].any(axis=0))
    for column in columns[:NAMED_RESOURCES_MAX].tolist():
        reason = TOO_MANY_PODS if names[column] == "pods" else f"Insufficient {names[column]}"
        yield reason, refused & lacking[:, column]
    if len(further := columns[NAMED_RESOURCES_MAX:]):
        yield "node(s) lacked further resources", refused & lacking[:, further].any(axis=1)


def needed_resources(pod: PodInfo, cluster: ClusterState) -> Ints:
    """Returns what a node must have free, in the order of the resource columns."""
    if "NodeResourcesFit" in pod.profile.unused_filters:
        return np.zeros(len(cluster.resources), dtype=np.int64)
    if pod.profile.ignored_resources:
        return cluster.request_vector({name: n for name, n in pod.requests.items() if not pod.profile.ignores(name)})
    return cluster.request_vector(pod.requests)


def _lacking_resources(pod: PodInfo, cluster: ClusterState, rows: Rows) -> Mask:
    wanted = needed_resources(pod, cluster)
    lacking: Mask = (wanted > cluster.allocatable[rows] - cluster.requested[rows]) & (wanted > 0)
    for column in device_columns(pod, cluster):
        lacking[:, column] &= cluster.allocatable[rows, column] > 0
    return lacking


def device_columns(pod: PodInfo, cluster: ClusterState) -> list[int]:
    """Returns the columns of the pod's resources that DRA drivers provide on nodes which do not report them."""
    names = {use.resource for use in pod.device_resources if cluster.devices.find_class(use.resource)}
    return [cluster.column(name) for name in names]
