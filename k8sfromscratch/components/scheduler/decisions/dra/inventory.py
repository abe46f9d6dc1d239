"""All devices of the cluster, and which claims have them.

The inventory follows the API objects. It also counts allocations that the scheduler has decided, but not written yet:

    decision ──► `pending` ──► the claim is written ──► `put_claim` with the answer ──► `pending` ends
                                                                                        the informer reports the claim

So a device is never free between these steps. An informer's older version of a claim does not replace a newer one.

`version_of` returns another value after each change that can concern a node. Results for a node can therefore be cached.
"""

import itertools
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import TypeVar

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods.resources import DEVICE_CLASS_PREFIX
from k8sfromscratch.components.scheduler.decisions.dra.capacity import Amounts, read_amounts
from k8sfromscratch.core.dra.effort import Effort
from k8sfromscratch.core.dra.extended import find_pod
from k8sfromscratch.core.dra.pools import Counter, DeviceId, Pool, PoolId, build_pool

T = TypeVar("T")


class Inventory:
    """Stored objects must not be changed. Implements `allocator.Usage`."""

    def __init__(self) -> None:
        self.classes: dict[str, Object] = {}
        self.claims: dict[str, Object] = {}
        """By namespace/name."""
        self.extended_claims: dict[str, str] = {}
        """Uid of a pod -> the key of the claim that the scheduler created for its extended resources."""
        self.pending: dict[str, Object] = {}
        """Uid of a claim -> the allocation that the scheduler is writing."""
        self.effort = Effort()
        """The limit for the searches of the present decision."""
        self._class_of_resource: dict[str, str] = {}
        self._providers: dict[str, Object] = {}
        """The classes with an extended resource."""
        self._taint_rules: dict[str, Object] = {}
        self._slices: dict[PoolId, dict[str, Object]] = {}
        self._pool_of_slice: dict[str, PoolId] = {}
        self._pools: dict[PoolId, Pool] = {}
        """Built pools. A change of a slice removes its pool from here."""
        self._home: dict[PoolId, str] = {}
        """The only node that can use the pool, or an empty string if there may be several."""
        self._pools_of_node: dict[str, set[PoolId]] = {}
        """The pools of each home. The key "" has those that several nodes may use."""
        self._taken: dict[DeviceId, int] = {}
        self._shares: dict[DeviceId, list[Amounts]] = {}
        self._versions: dict[str, int] = {"": 0}
        """Home -> the number of its last change. Has only homes with pools."""
        self._changes = itertools.count(1)

    def version_of(self, node: str) -> tuple[int, int]:
        return self._versions[""], self._versions.get(node, 0)

    # Changes

    def put_class(self, name: str, device_class: Object | None) -> None:
        _put(self.classes, name, device_class)
        _put(
            self._providers,
            name,
            device_class if device_class and device_class["spec"].get("extendedResourceName") else None,
        )
        ordered = sorted(self._providers.values(), key=lambda obj: str(obj["metadata"].get("creationTimestamp")))
        self._class_of_resource = {obj["spec"]["extendedResourceName"]: obj["metadata"]["name"] for obj in ordered}
        self._changed("")

    def put_taint_rule(self, name: str, rule: Object | None) -> None:
        _put(self._taint_rules, name, rule)
        self._pools.clear()
        self._changed("")

    def put_slice(self, name: str, resource_slice: Object | None) -> None:
        old = self._pool_of_slice.pop(name, None)
        if old is not None:
            del self._slices[old][name]
            self._pool_changed(old)
        if resource_slice is not None:
            spec = resource_slice["spec"]
            pool_id = self._pool_of_slice[name] = (spec["driver"], spec["pool"]["name"])
            self._slices.setdefault(pool_id, {})[name] = resource_slice
            self._pool_changed(pool_id)

    def put_claim(self, key: str, claim: Object | None) -> bool:
        """Stores or removes a claim. Returns False for an older version, which is ignored."""
        old = self.claims.get(key)
        if old is not None and claim is not None and _version(claim) < _version(old):
            return False
        _put(self.claims, key, claim)
        for obj in (old, claim):
            if obj is not None and (owner := find_pod(obj)):
                _put(self.extended_claims, owner, key if obj is claim else None)
        before, after = (None if obj is None else status_of(obj).get("allocation") for obj in (old, claim))
        if before != after:
            self._count(before, -1)
            self._count(after, 1)
        return True

    def start_allocation(self, claim: Object, allocation: Object) -> None:
        """Counts an allocation before it is written."""
        self.pending[claim["metadata"]["uid"]] = allocation
        self._count(allocation, 1)

    def end_allocation(self, claim: Object) -> None:
        """Ends `start_allocation`, after the claim was written or the scheduler gave up."""
        self._count(self.pending.pop(claim["metadata"]["uid"], None), -1)

    # Queries

    def find_class(self, resource: str) -> str | None:
        """Returns the DeviceClass that provides an extended resource. Of several ones, the newest has priority."""
        implied = resource.removeprefix(DEVICE_CLASS_PREFIX)
        return implied if implied != resource and implied in self.classes else self._class_of_resource.get(resource)

    def pools_of(self, node: str) -> list[Pool]:
        """Returns the pools that may have devices for the node, by driver and name."""
        ids = self._pools_of_node.get("", set()) | self._pools_of_node.get(node, set())
        return [self._get_pool(pool_id) for pool_id in sorted(ids)]

    def has_pools(self, node: str) -> bool:
        return bool(self._pools_of_node.get("") or self._pools_of_node.get(node))

    def is_taken(self, device: DeviceId) -> bool:
        return device in self._taken

    def shares_of(self, device: DeviceId) -> Sequence[Amounts]:
        return self._shares.get(device, ())

    def free_counters(self, pool: Pool) -> Mapping[Counter, Decimal]:
        left = dict(pool.counters)
        for device in pool.devices:
            if device.id in self._taken or device.id in self._shares:
                for counter, amount in device.consumed_counters():
                    left[counter] -= amount
        return left

    # Internal

    def _get_pool(self, pool_id: PoolId) -> Pool:
        pool = self._pools.get(pool_id)
        if pool is None:
            pool = build_pool(pool_id, self._slices[pool_id].values(), self._taint_rules.values())
            self._pools[pool_id] = pool
        return pool

    def _pool_changed(self, pool_id: PoolId) -> None:
        self._pools.pop(pool_id, None)
        old = self._home.pop(pool_id, None)
        if old is not None:
            self._pools_of_node[old].discard(pool_id)
            if not self._pools_of_node[old]:
                del self._pools_of_node[old]
            self._changed(old)
        if not self._slices[pool_id]:
            del self._slices[pool_id]
            return
        home = self._home[pool_id] = _find_state_directory(self._slices[pool_id].values())
        self._pools_of_node.setdefault(home, set()).add(pool_id)
        self._changed(home)

    def _changed(self, home: str) -> None:
        self._versions[home] = next(self._changes)
        if home and home not in self._pools_of_node:
            del self._versions[home]

    def _count(self, allocation: Object | None, difference: int) -> None:
        for result in ((allocation or {}).get("devices") or {}).get("results") or ():
            if result.get("adminAccess"):
                continue
            device = (result["driver"], result["pool"], result["device"])
            if result.get("shareID"):
                shares = self._shares.setdefault(device, [])
                amounts = read_amounts(result.get("consumedCapacity") or {})
                if difference > 0:
                    shares.append(amounts)
                else:
                    shares.remove(amounts)
                if not shares:
                    del self._shares[device]
            else:
                count = self._taken.pop(device, 0) + difference
                if count:
                    self._taken[device] = count
            self._changed(self._home.get(device[:2], ""))


def _find_state_directory(slices: Iterable[Object]) -> str:
    nodes = {obj["spec"].get("nodeName") or "" for obj in slices}
    return nodes.pop() if len(nodes) == 1 else ""


def _put(table: dict[str, T], key: str, value: T | None) -> None:
    if value is None:
        table.pop(key, None)
    else:
        table[key] = value


def _version(obj: Object) -> int:
    return int(obj["metadata"].get("resourceVersion") or 0)
