"""Allocator: selects devices of one node for claims.

It tries the devices for each request in their order, and goes back to another device if a later request fails:

    requests a (2 devices), b (1 device)    devices 1 2 3; b needs device 2
    a: 1 2, b: -  ─►  a: 1 3, b: 2          the first solution is the result

The devices of one request are tried in ascending order only, since their order does not matter. The search is exhaustive.
It therefore ends with an error after STEPS_MAX attempts. Source of the rules: dynamic-resource-allocation/structured.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods.resources import CLAIM_DEVICES_MAX
from k8sfromscratch.components.scheduler.decisions.dra.capacity import Amounts, find_consumption, has_room
from k8sfromscratch.components.scheduler.decisions.dra.requests import Option, Request, read_requests
from k8sfromscratch.core.dra.effort import STEP, Effort
from k8sfromscratch.core.dra.pools import Counter, Device, DeviceId, Pool, PoolId, is_reached
from k8sfromscratch.core.dra.selectors import SelectorError, is_match
from k8sfromscratch.core.pods.tolerations import find_tolerations

STEPS_MAX = 100_000
"""Maximum number of devices that the search tries on one node. This takes less than a second."""

TIMED_OUT = "timed out trying to allocate devices"
_HARD_EFFECTS = ("NoSchedule", "NoExecute")


class AllocationError(ValueError):
    """A claim or a device class is invalid, so that no node can satisfy the claim."""


class NodeRefused(ValueError):
    """The devices of this node cannot be allocated now, for a reason that the user should know."""


class Usage(Protocol):
    """The devices that claims have."""

    def is_taken(self, device: DeviceId) -> bool:
        """Returns whether a claim has the device for itself."""

    def shares_of(self, device: DeviceId) -> Sequence[Amounts]:
        """Returns what each claim consumes of a shareable device."""

    def free_counters(self, pool: Pool) -> Mapping[Counter, Decimal]:
        """Returns the counters of a pool, less those of allocated devices."""


@dataclass(frozen=True, slots=True, eq=False)
class Pick:
    """A device for an option of a request."""

    option: Option
    device: Device
    consumed: Amounts | None
    """The used part of a shareable device."""


Picks = Sequence[Sequence[Pick]]
"""The devices of each claim."""


def allocate(
    claims: Sequence[Object],
    classes: Mapping[str, Object],
    pools: Sequence[Pool],
    usage: Usage,
    node: str,
    selects: Callable[[Object], bool],
    effort: Effort,
) -> Picks | None:
    """Returns the devices for all claims, or None if the node does not have them.

    `pools` are all pools with devices for the node, in the order in which to try them. `selects` evaluates a node
    selector for this node. Devices that must be attached first are the last choice. Raises AllocationError, NodeRefused
    and Paused.
    """
    effort.check()
    reached = [device for pool in pools for device in pool.devices if is_reached(device, node, selects)]
    reached.sort(key=lambda device: bool(device.spec.get("bindingConditions")))
    search = _Search(claims, [read_requests(claim, classes) for claim in claims], pools, reached, usage, effort)
    try:
        if search.fill(0, 0):
            return search.picks
    finally:
        effort.spent += STEP * (len(reached) + search.steps)
    if any(pool.problem for pool in pools):
        raise NodeRefused("invalid resource pools were encountered")
    return None


@dataclass(slots=True, eq=False)
class _Search:
    """The state of a search. `fill` changes it, and restores it if it returns False."""

    claims: Sequence[Object]
    requests: Sequence[Sequence[Request]]
    """The requests of each claim."""
    pools: Sequence[Pool]
    devices: Sequence[Device]
    usage: Usage
    effort: Effort
    picks: list[list[Pick]] = field(init=False)
    steps: int = 0
    _taken: dict[DeviceId, int] = field(default_factory=dict)
    """Devices that this search has selected -> number of claims. Only requests with admin access can share them."""
    _shares: dict[DeviceId, list[Amounts]] = field(default_factory=dict)
    _counters: dict[PoolId, dict[Counter, Decimal]] = field(default_factory=dict)
    _candidates: dict[tuple[int, int, int], list[Device]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.picks = [[] for _ in self.claims]

    def fill(self, claim: int, request: int) -> bool:
        """Selects devices for this request and all later ones. Returns False if this is impossible."""
        if claim == len(self.claims):
            return True
        if request == len(self.requests[claim]):
            return self.fill(claim + 1, 0)
        return any(self._fill_option(claim, request, option) for option in self.requests[claim][request])

    def _fill_option(self, claim: int, request: int, option: Option) -> bool:
        candidates = self._find_candidates(claim, request, option)
        count = len(candidates) if option.count is None else option.count
        if not count or count > len(candidates) or len(self.picks[claim]) + count > CLAIM_DEVICES_MAX:
            return False
        return self._add(claim, request, option, candidates, 0, count)

    def _add(
        self, claim: int, request: int, option: Option, candidates: Sequence[Device], start: int, missing: int
    ) -> bool:
        """Selects the `missing` devices from `candidates[start:]`, and then those of the later requests."""
        if not missing:
            return self.fill(claim, request + 1)
        for index in range(start, len(candidates) - missing + 1):
            self.steps += 1
            if self.steps > STEPS_MAX:
                raise NodeRefused(TIMED_OUT)
            pick = self._try(claim, option, candidates[index])
            if pick is not None:
                self._take(claim, pick, 1)
                if self._add(claim, request, option, candidates, index + 1, missing - 1):
                    return True
                self._take(claim, pick, -1)
        return False

    def _find_candidates(self, claim: int, request: int, option: Option) -> list[Device]:
        """Returns the devices that match an option, regardless of the other requests."""
        key = (claim, request, option.rank)
        if key not in self._candidates:
            if option.count is None:
                self._check_pools(claim, option)
            self._candidates[key] = [device for device in self.devices if self._matches(claim, option, device)]
        return self._candidates[key]

    def _check_pools(self, claim: int, option: Option) -> None:
        """Raises NodeRefused if a pool is not known completely, so that "all devices" cannot be determined."""
        for pool in self.pools:
            if pool.is_incomplete or pool.problem:
                state = "being updated" if pool.is_incomplete else "invalid"
                raise NodeRefused(
                    f"{_describe(self.claims[claim])}, request {option.request}: asks for all devices, but resource pool"
                    f" {pool.name} is currently {state}"
                )

    def _matches(self, claim: int, option: Option, device: Device) -> bool:
        if option.count is not None and not option.has_admin_access and self.usage.is_taken(device.id):
            return False  # this is the cheapest check. "All devices" includes those in use.
        for selectors, owner in (
            (option.device_class["spec"].get("selectors") or (), f"class {option.device_class['metadata']['name']}"),
            (option.selectors, _describe(self.claims[claim])),
        ):
            try:
                if not is_match(device, selectors, self.effort):
                    return False
            except SelectorError as error:
                raise AllocationError(f"{owner}: {error}") from error
        return find_consumption(device.spec, option.capacity) is not None

    def _try(self, claim: int, option: Option, device: Device) -> Pick | None:
        """Returns the pick if the device is free, and if the taints, counters and constraints allow it."""
        if not option.has_admin_access:
            if self.usage.is_taken(device.id) or self._taken.get(device.id):
                return None
        elif any(pick.device is device for pick in self.picks[claim]):
            return None
        if not all(
            find_tolerations(option.tolerations, taint)
            for taint in device.taints
            if taint.get("effect") in _HARD_EFFECTS
        ):
            return None
        consumed = None
        if device.is_shareable or option.capacity:
            consumed = find_consumption(device.spec, option.capacity) or {}
            used = [*self.usage.shares_of(device.id), *self._shares.get(device.id, ())]
            if not has_room(device.spec, consumed, used):
                return None
        pick = Pick(option, device, consumed if device.is_shareable else None)
        if not self._has_counters(pick):
            return None
        constraints = self.claims[claim]["spec"]["devices"].get("constraints") or ()
        return pick if all(is_allowed(constraint, pick, self.picks[claim]) for constraint in constraints) else None

    def _needs_counters(self, pick: Pick) -> bool:
        """Returns whether the pick consumes counters. A shareable device consumes them only for its first claim."""
        if not pick.device.spec.get("consumesCounters"):
            return False
        return pick.consumed is None or not (self.usage.shares_of(pick.device.id) or self._shares.get(pick.device.id))

    def _has_counters(self, pick: Pick) -> bool:
        if not self._needs_counters(pick):
            return True
        pool_id = pick.device.id[:2]
        if pool_id not in self._counters:
            pool = next(pool for pool in self.pools if pool.id == pool_id)
            self._counters[pool_id] = dict(self.usage.free_counters(pool))
        left = self._counters[pool_id]
        return all(amount <= left[counter] for counter, amount in pick.device.consumed_counters())

    def _take(self, claim: int, pick: Pick, sign: int) -> None:
        """Adds (1) or removes (-1) a pick."""
        device = pick.device.id
        if sign < 0:
            self.picks[claim].pop()
            if pick.consumed is not None:
                self._shares[device].pop()
        if self._needs_counters(pick):
            left = self._counters[device[:2]]
            for counter, amount in pick.device.consumed_counters():
                left[counter] -= sign * amount
        if pick.consumed is None:
            self._taken[device] = self._taken.get(device, 0) + sign
        if sign > 0:
            self.picks[claim].append(pick)
            if pick.consumed is not None:
                self._shares.setdefault(device, []).append(pick.consumed)


def is_allowed(constraint: Object, pick: Pick, earlier: Sequence[Pick]) -> bool:
    """Returns whether a constraint of a claim allows another device in addition to the earlier ones."""
    names = constraint.get("requests")
    if not pick.option.is_named_in(names):
        return True
    is_distinct = bool(constraint.get("distinctAttribute"))
    attribute = constraint.get("distinctAttribute") or constraint.get("matchAttribute") or ""
    value = _find_attribute(pick.device, attribute)
    if value is None:
        return False
    others = (_find_attribute(other.device, attribute) for other in earlier if other.option.is_named_in(names))
    return all((other == value) != is_distinct for other in others)


def _find_attribute(device: Device, name: str) -> tuple[str, Any] | None:
    """Returns the (type, value) of an attribute with a qualified name. The driver's own domain can be omitted."""
    attributes = device.spec.get("attributes") or {}
    domain, _, identifier = name.partition("/")
    found = attributes.get(name)
    if found is None and domain == device.id[0]:
        found = attributes.get(identifier)
    return next(iter(found.items())) if found else None


def _describe(claim: Object) -> str:
    return f"claim {claim['metadata']['namespace']}/{claim['metadata']['name']}"
