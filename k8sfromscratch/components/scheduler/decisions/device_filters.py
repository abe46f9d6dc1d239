"""DynamicResources: compares the ResourceClaims of a pod with nodes, and reserves devices on the selected node.

    allocated claim      the node must be among those that can use its devices
    other claims         the allocator must find devices on the node

The allocator's search can be long. `algorithm` therefore first orders the nodes by their scores, and then searches until
one node has the devices. The results are cached for all pods whose claims have the same spec, until the devices of the
node change.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

import numpy as np
import orjson

from k8sfromscratch.api.objects import Object, controller_uid_of, is_deleting, status_of
from k8sfromscratch.components.scheduler.decisions import filters
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.dra.allocator import AllocationError, NodeRefused, Picks, allocate
from k8sfromscratch.components.scheduler.decisions.dra.inventory import Inventory
from k8sfromscratch.components.scheduler.decisions.dra.requests import find_class_names, has_preferences, has_selectors
from k8sfromscratch.components.scheduler.decisions.dra.results import build_allocation
from k8sfromscratch.core.dra.claims import has_allocation
from k8sfromscratch.core.dra.extended import build_claim, build_mappings
from k8sfromscratch.core.scheduling.pod import PodInfo

PLUGIN = "DynamicResources"
NOT_AVAILABLE = "resourceclaim not available on the node"
NOT_ALLOCATED = "cannot allocate all claims"

Refused: TypeAlias = tuple[str, Mask]
"""A reason, and the rows that were refused for it."""

RANKS_MAX = 8
"""Maximum number of options of a request (FirstAvailableDeviceRequestMaxSize). The first one has this score."""


@dataclass(slots=True)
class _Results:
    """The results for claims with the same specs."""

    by_node: dict[str, tuple[object, Picks | str]] = field(default_factory=dict)
    """Node -> the state of its devices, and the selected devices or why the node lacks them."""


@dataclass(frozen=True, slots=True)
class DeviceReservation:
    """What must be written before a pod with claims can be bound."""

    claims: Sequence[Object]
    """All claims of the pod."""
    allocations: dict[str, Object]
    """Uid of a claim -> its new allocation."""
    mappings: Sequence[Object] = ()
    """The requests of the claim for extended resources, by container. Not empty if there is such a claim. It must be
    created first, and is the last one.
    """


def needs_devices(pod: PodInfo, cluster: ClusterState) -> bool:
    """Returns whether the scheduler must find devices for the pod."""
    return bool(pod.resource_claims or (pod.device_resources and filters.device_columns(pod, cluster)))


def find_claims(pod: PodInfo, inventory: Inventory) -> list[Object]:
    """Returns the pod's claims that exist."""
    keys = [f"{pod.namespace}/{claim.name}" for claim in pod.resource_claims]
    return [inventory.claims[key] for key in keys if key in inventory.claims]


def is_waiting_for_controller(pod: PodInfo, inventory: Inventory) -> bool:
    """Returns whether a claim is not created yet from its template. This takes a moment, and is no failure."""
    return any(
        claim.is_created and f"{pod.namespace}/{claim.name}" not in inventory.claims for claim in pod.resource_claims
    )


def explain_claims(pod: PodInfo, inventory: Inventory) -> str:
    """Returns why the pod cannot run on any node now, or an empty string."""
    if pod.uid in inventory.extended_claims:  # an attempt to bind the pod has failed
        return "cannot schedule extended resource claim"
    for reference in pod.resource_claims:
        key = f"{pod.namespace}/{reference.name}"
        claim = inventory.claims.get(key)
        if claim is None:
            return f'resourceclaim.resource.k8s.io "{reference.name}" not found'
        if is_deleting(claim):
            return f'resourceclaim "{reference.name}" is being deleted'
        if reference.is_created and controller_uid_of(claim) != pod.uid:
            return f"ResourceClaim {key} was not created for Pod {pod.key} (Pod is not owner)"
        if has_allocation(claim):
            continue
        if claim["metadata"]["uid"] in inventory.pending:
            return f"resource claim {key} is in the process of being allocated"
        for request, class_name in find_class_names(claim):
            if class_name not in inventory.classes:
                return f"request {request}: device class {class_name} does not exist"
    return ""


class DeviceCheck:
    """Compares the claims of one pod with single nodes. All claims and their classes must exist."""

    def __init__(self, pod: PodInfo, cluster: ClusterState) -> None:
        self._cluster, self._inventory = cluster, cluster.devices
        claims = find_claims(pod, self._inventory)
        self._wanted = [claim for claim in claims if not has_allocation(claim)]
        self._available = np.ones(cluster.rows, dtype=np.bool_)
        for claim in claims:
            if has_allocation(claim):
                self._available &= find_nodes(claim, cluster)
        self._pod, self._columns = pod, filters.device_columns(pod, cluster) if pod.device_resources else []
        self._by_resources: dict[tuple[str, ...], tuple[list[Object], _Results]] = {}
        """Resources without a device plugin -> the claims that need devices, and their results."""
        self.has_preferences = any(has_preferences(claim) for claim in self._wanted)
        self.has_selectors = any(has_selectors(claim) for claim in self._wanted)
        self.error = ""
        """Set by the first node for which a claim or a device class turned out to be invalid."""

    def explain(self, row: int) -> str:
        """Returns why the pod cannot run on the node, or an empty string."""
        if not self._available[row]:
            return NOT_AVAILABLE
        found = self.find_picks(row)
        return found if isinstance(found, str) else ""

    def rank(self, row: int) -> int:
        """Returns how well the node satisfies the preferences of the claims. `explain` must return "" for it."""
        found = self.find_picks(row)
        options = {pick.option for picks in found if not isinstance(picks, str) for pick in picks}
        return sum(RANKS_MAX - option.rank for option in options if "/" in option.name)

    def find_resources(self, row: int) -> tuple[str, ...]:
        """Returns the pod's extended resources that need devices on this node, because it has no device plugin."""
        missing = {column for column in self._columns if not self._cluster.allocatable[row, column]}
        return tuple(sorted(name for name in self._pod.requests if self._cluster.resources[name] in missing))

    def find_wanted(self, row: int) -> list[Object]:
        """Returns the claims that need devices on this node. The claim for extended resources is the last one."""
        return self._prepare(self.find_resources(row) if self._columns else ())[0]

    def find_picks(self, row: int) -> Picks | str:
        """Returns the devices for `find_wanted`, or the reason why the node has none."""
        wanted, results = self._prepare(self.find_resources(row) if self._columns else ())
        if not wanted:
            return ()
        node = self._cluster.names[row]
        if not self._inventory.has_pools(node):
            return NOT_ALLOCATED
        version = (self._inventory.version_of(node), self._cluster.node_version)
        known = results.by_node.get(node)
        if known is None or known[0] != version:
            known = version, self._search(wanted, node, row)
            if not self.error:  # an error names the claim, which is not the same for all pods
                results.by_node[node] = known
        return known[1]

    def _prepare(self, resources: tuple[str, ...]) -> tuple[list[Object], _Results]:
        if resources not in self._by_resources:
            wanted = list(self._wanted)
            if resources:
                identity = {"namespace": self._pod.namespace, "name": self._pod.name, "uid": self._pod.uid}
                classes = {name: self._inventory.find_class(name) or "" for name in resources}
                wanted.append(build_claim(identity, self._pod.device_resources, classes))
            self._by_resources[resources] = wanted, self._find_results(wanted) if wanted else _Results()
        return self._by_resources[resources]

    def _search(self, wanted: Sequence[Object], node: str, row: int) -> Picks | str:
        inventory = self._inventory
        try:
            found = allocate(
                wanted,
                inventory.classes,
                inventory.pools_of(node),
                inventory,
                node,
                self._selector(row),
                inventory.effort,
            )
        except NodeRefused as refused:
            return str(refused)
        except AllocationError as error:
            self.error = self.error or str(error)
            return str(error)
        return NOT_ALLOCATED if found is None else found

    def _selector(self, row: int) -> Callable[[Object], bool]:
        return lambda selector: bool(select_nodes(selector, self._cluster)[row])

    def _find_results(self, wanted: Sequence[Object]) -> _Results:
        cache = self._cluster.device_results
        signature = orjson.dumps([claim["spec"] for claim in wanted], option=orjson.OPT_SORT_KEYS)
        results: _Results = cache.get(signature) or _Results()
        cache.put(signature, results)
        return results


def find_nodes(claim: Object, cluster: ClusterState) -> Mask:
    """Returns the rows that can use the devices of an allocated claim."""
    selector = claim["status"]["allocation"].get("nodeSelector")
    return np.ones(cluster.rows, dtype=np.bool_) if selector is None else select_nodes(selector, cluster)


def select_nodes(selector: Object, cluster: ClusterState) -> Mask:
    """Evaluates a NodeSelector: a node must match one of its terms."""
    return filters.any_term(cluster, selector.get("nodeSelectorTerms") or ())


def fits_devices(pod: PodInfo, cluster: ClusterState, rows: Mask) -> Mask:
    """Returns those of the rows on which all claims of the pod can be satisfied."""
    if explain_claims(pod, cluster.devices):
        return np.zeros(cluster.rows, dtype=np.bool_)
    check, fitting = DeviceCheck(pod, cluster), rows.copy()
    for row in np.flatnonzero(rows).tolist():
        fitting[row] = not check.explain(row)
    return fitting


def group_by_reason(pod: PodInfo, cluster: ClusterState, rows: Mask) -> dict[str, Mask]:
    """Returns reason -> rows, for those rows that cannot satisfy the pod's claims."""
    if problem := explain_claims(pod, cluster.devices):
        return {problem: rows}
    check, groups = DeviceCheck(pod, cluster), dict[str, Mask]()
    for row in np.flatnonzero(rows).tolist():
        if reason := check.explain(row):
            groups.setdefault(reason, np.zeros(cluster.rows, dtype=np.bool_))[row] = True
    return groups


def reserve_devices(pod: PodInfo, cluster: ClusterState, node: str, create_id: Callable[[], str]) -> DeviceReservation:
    """Reserves devices for the pod on a node that `DeviceCheck` accepted.

    Other pods cannot get them until `Inventory.end_allocation` is called for the claims in `allocations`.
    """
    inventory = cluster.devices
    check, row = DeviceCheck(pod, cluster), cluster.row_of[node]
    wanted, resources, found = check.find_wanted(row), check.find_resources(row), check.find_picks(row)
    assert not isinstance(found, str), "the node was selected because it has the devices"
    allocations = {}
    for claim, picks in zip(wanted, found, strict=True):
        allocation = allocations[claim["metadata"]["uid"]] = build_allocation(claim, picks, node, create_id)
        inventory.start_allocation(claim, allocation)
    claims = [*find_claims(pod, inventory), *(wanted[-1:] if resources else ())]
    return DeviceReservation(claims, allocations, build_mappings(pod.device_resources, resources))


def find_idle_claim(pod: PodInfo, cluster: ClusterState, refusals: Iterable[Refused]) -> Object | None:
    """Returns an allocated claim that keeps the pod away from some nodes, and that no other pod uses.

    Without its allocation, the claim can get devices on another node.
    """
    if (key := cluster.devices.extended_claims.get(pod.uid)) is not None:
        return cluster.devices.claims[key]
    rows = np.zeros(cluster.rows, dtype=np.bool_)
    for reason, refused in refusals:
        if reason == NOT_AVAILABLE:
            rows |= refused
    for claim in find_claims(pod, cluster.devices):
        users = status_of(claim).get("reservedFor") or ()
        is_idle = all(user.get("uid") == pod.uid for user in users)
        if has_allocation(claim) and is_idle and (rows & ~find_nodes(claim, cluster)).any():
            return claim
    return None
