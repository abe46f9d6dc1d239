"""Nodes and the pods on them, as numpy arrays with one row per node.

A node keeps its row until it is removed. Then another node can get the row. Arrays grow by doubling, so views must end
at `rows`, the number of rows that were ever used.

    invariant: requested[r] is the sum of the requests of the pods in pods_on[r].
               port_users, the terms and requested_by_priority count exactly the same pods, once each.
               So do pods_by_group and terminating_by_group together.

Each resource, taint and label key has a column, which is removed when no node or pod has it any more. `cache` and the
counts are notified of each change, and update or drop their results.
"""

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import compress
from typing import Any

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api.objects import Object, labels_of, spec_of, status_of
from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.components.scheduler.decisions.disruption_budgets import Budget
from k8sfromscratch.components.scheduler.decisions.domain_counts import (
    Domains,
    GroupCounts,
    Ints,
    Selection,
    TermCounts,
    list_namespaces,
    selects,
    tally,
)
from k8sfromscratch.components.scheduler.decisions.dra.inventory import Inventory
from k8sfromscratch.components.scheduler.decisions.label_columns import LabelColumn, replace_labels
from k8sfromscratch.components.scheduler.decisions.storage import Storage
from k8sfromscratch.components.scheduler.decisions.template_cache import KEYS_BYTES_MAX, TemplateCache
from k8sfromscratch.core.pods.requests import AMOUNT_MAX, amount_of
from k8sfromscratch.core.scheduling.pod import AffinityTerm, Group, PodInfo

Mask = npt.NDArray[np.bool_]

_BASE_RESOURCES = ("cpu", "memory", "ephemeral-storage", "pods")
_INITIAL_ROWS = 16

UNSCHEDULABLE_TAINT = ("node.kubernetes.io/unschedulable", "", "NoSchedule")
DEVICE_RESULTS_MAX = 64
"""Maximum number of different claims whose results are cached."""


class ClusterState:
    """The scheduler's view of the cluster."""

    def __init__(self) -> None:
        self.rows = 0
        self.node_version = 0
        """Increases when a relevant field of a node object changes."""
        self.row_of: dict[str, int] = {}
        self.names: list[str] = []
        self.valid: Mask = np.zeros(_INITIAL_ROWS, dtype=np.bool_)
        self.resources: dict[str, int] = {name: i for i, name in enumerate(_BASE_RESOURCES)}
        self.allocatable: Ints = np.zeros((_INITIAL_ROWS, len(self.resources)), dtype=np.int64)
        self.requested: Ints = np.zeros((_INITIAL_ROWS, len(self.resources)), dtype=np.int64)
        self.nonzero: Ints = np.zeros((_INITIAL_ROWS, 2), dtype=np.int64)
        self.taint_id: dict[tuple[str, str, str], int] = {}
        self.taints: Mask = np.zeros((_INITIAL_ROWS, 4), dtype=np.bool_)
        self.labels: dict[str, LabelColumn] = {}
        self.pods_on: list[dict[str, PodInfo]] = []
        self.pod_row: dict[str, int] = {}
        self.cache = TemplateCache()
        self.pods_by_group = GroupCounts()
        self.terminating_by_group = GroupCounts()
        """Pods that are being deleted. They count for affinity, but not for topology spread."""
        self.anti_terms = TermCounts()
        """Required anti-affinity terms of running pods."""
        self.soft_terms = TermCounts()
        """Preferred terms of running pods. Required affinity terms count with weight 1."""
        self.requested_by_priority: dict[int, Ints] = {}
        """Priority -> the part of `requested` that belongs to pods of this priority."""
        self._pods_by_priority: dict[int, int] = {}
        self.port_users: dict[tuple[str, int], dict[str, dict[int, int]]] = {}
        """(protocol, host port) -> host IP -> row -> number of pods."""
        self.images: dict[str, dict[int, int]] = {}
        """Image name -> row -> size in bytes."""
        self.claim_users: dict[str, dict[int, int]] = {}
        """Persistent volume claim -> row -> number of pods that use it."""
        self.storage = Storage()
        self.last_volume_search: tuple[object, Any] | None = None
        """The last result of `volume_filters.find_volumes`."""
        self.devices = Inventory()
        self.device_results = RecentCache[bytes, Any](DEVICE_RESULTS_MAX, KEYS_BYTES_MAX)
        """Results of `device_filters.DeviceCheck`, by the specs of the claims."""
        self.namespace_labels: dict[str, Mapping[str, str]] = {}
        self.budgets: dict[str, dict[str, Budget]] = {}
        """Disruption budgets, by namespace and name."""
        self._shown: list[Object] = []
        """The relevant fields of each node, as `set_node` last read them."""
        self._free: list[int] = []

    # Nodes

    def set_node(self, obj: Object) -> bool:
        """Adds or updates a node. Returns False if no relevant field has changed, for example after a heartbeat."""
        name, status, spec = obj["metadata"]["name"], status_of(obj), spec_of(obj)
        shown: Object = {
            "labels": labels_of(obj),
            "taints": spec.get("taints") or (),
            "unschedulable": bool(spec.get("unschedulable")),
            "allocatable": status.get("allocatable") or status.get("capacity") or {},
            "images": status.get("images") or (),
        }
        row = self.row_of.get(name)
        before = self._shown[row] if row is not None else {}
        if shown == before:
            return False
        if row is None:
            row = self._new_row(name)
        self._shown[row] = shown
        wanted = {r: amount_of(r, q) for r, q in shown["allocatable"].items()}
        offered = self.request_vector(wanted)  # can replace the array
        self.allocatable[row] = offered
        if shown["labels"] != before.get("labels"):
            self._set_labels(row, before.get("labels", {}), shown["labels"])
        self._set_taints(row, shown)
        self._set_images(row, before.get("images", ()), shown["images"])
        if not before.get("allocatable", {}).keys() <= wanted.keys():
            self.remove_unused_resources()
        self.cache.nodes_changed()
        self.node_version += 1
        return True

    def remove_node(self, name: str) -> None:
        """Forgets the node and the pods on it (their deletion comes as events of their own)."""
        row = self.row_of.pop(name, None)
        if row is None:
            return
        for key in list(self.pods_on[row]):
            self.remove_pod(key)
        self.valid[row] = False
        self.allocatable[row] = 0
        self._set_taints(row, {"taints": (), "unschedulable": False})
        self._set_labels(row, self._shown[row]["labels"], {})
        self._set_images(row, self._shown[row]["images"], ())
        self._shown[row] = {}
        self.names[row] = ""
        self._free.append(row)
        self.remove_unused_resources()
        self.device_results.clear()
        self.cache.nodes_changed()
        self.node_version += 1

    # Pods

    def add_pod(self, pod: PodInfo, node: str) -> bool:
        """Adds a pod to a node, or moves it there. Returns False if the node is unknown."""
        self.remove_pod(pod.key)
        row = self.row_of.get(node)
        if row is None:
            return False
        self.pods_on[row][pod.key] = pod
        self.pod_row[pod.key] = row
        self._count(pod, row, 1)
        return True

    def remove_pod(self, key: str) -> None:
        row = self.pod_row.pop(key, None)
        if row is not None:
            self._count(self.pods_on[row].pop(key), row, -1)

    def mark_deleting(self, key: str, is_deleting: bool) -> None:
        """Records that a counted pod is being deleted, or that its deletion failed."""
        row = self.pod_row.get(key)
        if row is not None:
            self.add_pod(dataclasses.replace(self.pods_on[row][key], is_deleting=is_deleting), self.names[row])

    def remove_unused_resources(self) -> None:
        """Removes the columns of resources that no node offers and no counted pod requests. A query adds them again.

        Must not be called during a decision, because the numbers of the columns change.
        """
        if len(self.resources) == len(_BASE_RESOURCES):
            return
        is_kept = np.logical_or(self.allocatable.any(axis=0), self.requested.any(axis=0))
        is_kept[: len(_BASE_RESOURCES)] = True
        if not is_kept.all():
            self.resources = {name: column for column, name in enumerate(compress(self.resources, is_kept))}
            self.allocatable, self.requested = self.allocatable[:, is_kept], self.requested[:, is_kept]
            self.requested_by_priority = {
                priority: share[:, is_kept] for priority, share in self.requested_by_priority.items()
            }
            self.cache.nodes_changed()

    # Queries of filters and scores

    def request_vector(self, requests: Mapping[str, int]) -> Ints:
        """Returns the requests in the order of the resource columns.

        Adds an empty column for a resource that no node offers.
        """
        if not requests.keys() <= self.resources.keys():
            self._add_columns(requests)
        vector = np.zeros(len(self.resources), dtype=np.int64)
        for resource, amount in requests.items():
            vector[self.resources[resource]] = amount
        return vector

    def domains(self, topology_key: str) -> Domains | None:
        """Returns the domains of a topology key, or None if no node has this label."""
        column = self.labels.get(topology_key)
        return Domains(column.ids, len(column.values)) if column is not None else None

    def selected_in_domain(self, term: AffinityTerm) -> Ints:
        """Returns per row the number of pods in the node's domain that a term selects."""
        domains = self.domains(term.topology_key)
        if domains is None:
            return np.zeros(self.rows, dtype=np.int64)
        selection = Selection(partial(self.term_selects, term), term.selector, list_namespaces(term))
        sums = self.pods_by_group.sums(term.identity, selection, domains)
        if self.terminating_by_group.rows:
            sums = sums + self.terminating_by_group.sums(term.identity, selection, domains)
        return sums[domains.ids[: self.rows]]

    def term_selects(self, term: AffinityTerm, group: Group) -> bool:
        return selects(term.selector, term.namespaces, term.namespace_selector, group, self.namespace_labels)

    def terms_in_domain(self, terms: TermCounts, group: Group) -> list[tuple[AffinityTerm, Ints]]:
        """Returns those terms of running pods that select `group`, each with the number of its pods per row's
        domain.
        """
        found = []
        for term, rows in terms.selecting(group, self.term_selects):
            domains = self.domains(term.topology_key)
            if domains is not None:
                found.append((term, terms.sums(term, rows, domains)[domains.ids[: self.rows]]))
        return found

    def set_namespace(self, name: str, labels: Mapping[str, str] | None) -> None:
        if labels == self.namespace_labels.get(name):
            return
        if labels is None:
            self.namespace_labels.pop(name, None)
        else:
            self.namespace_labels[name] = labels
        self._forget_sums()

    def set_budget(self, namespace: str, name: str, budget: Budget | None) -> None:
        of_namespace = self.budgets.setdefault(namespace, {})
        of_namespace.pop(name, None)
        if budget is not None:
            of_namespace[name] = budget
        if not of_namespace:
            del self.budgets[namespace]

    # Internal

    def _forget_sums(self) -> None:
        for counts in (self.pods_by_group, self.terminating_by_group, self.anti_terms, self.soft_terms):
            counts.forget_sums()

    def _count(self, pod: PodInfo, row: int, difference: int) -> None:
        requests = difference * self.request_vector(pod.requests)
        self.requested[row] += requests
        if pod.priority not in self.requested_by_priority:
            self.requested_by_priority[pod.priority] = np.zeros_like(self.requested)
        self.requested_by_priority[pod.priority][row] += requests
        tally(self._pods_by_priority, pod.priority, difference)
        if pod.priority not in self._pods_by_priority:
            del self.requested_by_priority[pod.priority]
        self.nonzero[row] += (difference * pod.nonzero_cpu_m, difference * pod.nonzero_memory)
        (self.terminating_by_group if pod.is_deleting else self.pods_by_group).change(pod.group, row, difference)
        for term in pod.required_anti_affinity:
            self.anti_terms.change(term, row, difference)
        for term in (*pod.required_affinity, *pod.preferred_affinity):
            self.soft_terms.change(term, row, difference)
        for address, protocol, port in pod.ports:
            users = self.port_users.setdefault((protocol, port), {})
            tally(users.setdefault(address, {}), row, difference)
            if not users[address]:
                del users[address]
            if not users:
                del self.port_users[protocol, port]
        for name in pod.claims:
            key = f"{pod.namespace}/{name}"
            tally(self.claim_users.setdefault(key, {}), row, difference)
            if not self.claim_users[key]:
                del self.claim_users[key]
        self.cache.row_changed(row)

    def _new_row(self, name: str) -> int:
        if self._free:
            row = self._free.pop()
            self.names[row] = name
        else:
            row = self.rows
            self.rows += 1
            self.names.append(name)
            self.pods_on.append({})
            self._shown.append({})
            if row >= len(self.valid):
                self._grow()
        self.row_of[name] = row
        self.valid[row] = True
        return row

    def _grow(self) -> None:
        def doubled(array: npt.NDArray[Any], fill: int = 0) -> npt.NDArray[Any]:
            larger = np.full((2 * array.shape[0], *array.shape[1:]), fill, dtype=array.dtype)
            larger[: array.shape[0]] = array
            return larger

        self.valid, self.taints = doubled(self.valid), doubled(self.taints)
        self.allocatable, self.requested, self.nonzero = (
            doubled(self.allocatable),
            doubled(self.requested),
            doubled(self.nonzero),
        )
        self.requested_by_priority = {
            priority: doubled(share) for priority, share in self.requested_by_priority.items()
        }
        for column in self.labels.values():
            column.ids = doubled(column.ids, -1)

    def column(self, resource: str) -> int:
        """Returns the column of a resource, and adds one if it is new."""
        if resource not in self.resources:
            self._add_columns([resource])
        return self.resources[resource]

    def _add_columns(self, resources: Iterable[str]) -> None:
        """Adds empty columns for the new resources. Copies the arrays only once."""
        if not (new := [resource for resource in resources if resource not in self.resources]):
            return
        for resource in new:
            self.resources[resource] = len(self.resources)
        empty = np.zeros((len(self.valid), len(new)), dtype=np.int64)
        self.allocatable = np.hstack([self.allocatable, empty])
        self.requested = np.hstack([self.requested, empty])
        self.requested_by_priority = {
            priority: np.hstack([share, empty]) for priority, share in self.requested_by_priority.items()
        }

    def _set_labels(self, row: int, before: Mapping[str, str], after: Mapping[str, str]) -> None:
        replace_labels(self.labels, len(self.valid), row, before, after)
        self._forget_sums()

    def _set_taints(self, row: int, shown: Object) -> None:
        wanted = {(t["key"], t.get("value") or "", t["effect"]) for t in shown["taints"]}
        if shown["unschedulable"]:
            wanted.add(UNSCHEDULABLE_TAINT)
        for taint in wanted:
            if taint not in self.taint_id:
                self.taint_id[taint] = len(self.taint_id)
        if len(self.taint_id) > self.taints.shape[1]:
            self.taints = np.hstack([self.taints, np.zeros((len(self.valid), len(self.taint_id)), dtype=np.bool_)])
        had_taints = self.taints[row].any()
        self.taints[row] = False
        for taint in wanted:
            self.taints[row, self.taint_id[taint]] = True
        if had_taints and not (is_kept := np.asarray(self.taints.any(axis=0)))[: len(self.taint_id)].all():
            self.taint_id = {taint: column for column, taint in enumerate(compress(self.taint_id, is_kept))}
            self.taints = self.taints[:, is_kept]

    def _set_images(self, row: int, before: Sequence[Object], after: Sequence[Object]) -> None:
        for name in {name for image in before for name in image.get("names") or ()}:
            del self.images[name][row]
            if not self.images[name]:
                del self.images[name]
        for image in after:
            for name in image.get("names") or ():
                self.images.setdefault(name, {})[row] = min(int(image.get("sizeBytes") or 0), AMOUNT_MAX)
