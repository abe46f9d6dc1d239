"""Pools of devices, built from the ResourceSlices that drivers publish.

A driver can split a pool into several slices. It replaces them one after the other, and increases the generation:

    pool gpus, generation 2, 3 slices     slice-a (2)   slice-b (2)   slice-c (1)     incomplete: no allocation
                                          slice-a (2)   slice-b (2)   slice-c (2)     complete

Devices are ordered by the names of their slices, and then by their place in the slice. The allocator takes the first
ones that fit, so drivers can influence its choice.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, TypeAlias

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_quantity

DeviceId: TypeAlias = tuple[str, str, str]
"""(driver, pool, device)."""
PoolId: TypeAlias = tuple[str, str]
"""(driver, pool)."""
Counter: TypeAlias = tuple[str, str]
"""(counter set, counter) of a pool. Devices that are parts of one device share counters."""


@dataclass(slots=True, eq=False)
class Device:
    """A device of a pool."""

    id: DeviceId
    spec: Object
    """The device in its ResourceSlice."""
    placement: Object
    """The object with the fields `nodeName`, `nodeSelector` and `allNodes`: the slice's spec, or the device."""
    taints: tuple[Object, ...]
    matches: dict[str, bool | str] = field(default_factory=dict)
    """CEL expression -> whether the device matches, or the error. Only `selectors` uses it."""

    @property
    def is_shareable(self) -> bool:
        """True if several claims can use the device, as far as its capacity allows."""
        return bool(self.spec.get("allowMultipleAllocations"))

    def consumed_counters(self) -> Iterable[tuple[Counter, Decimal]]:
        for consumption in self.spec.get("consumesCounters") or ():
            for name, counter in consumption["counters"].items():
                yield (consumption["counterSet"], name), parse_quantity(str(counter["value"]))


@dataclass(frozen=True, slots=True, eq=False)
class Pool:
    """The newest generation of a pool. Without all its slices, or with a `problem`, it has no devices."""

    id: PoolId
    devices: tuple[Device, ...] = ()
    counters: Mapping[Counter, Decimal] = field(default_factory=dict)
    is_incomplete: bool = False
    problem: str = ""

    @property
    def name(self) -> str:
        return "/".join(self.id)


def is_selected(rule: Mapping[str, Any], device: DeviceId) -> bool:
    """Returns whether the spec of a DeviceTaintRule selects the device. An empty selector selects all, a missing one
    none.
    """
    selector = rule.get("deviceSelector")
    return selector is not None and all(
        selector.get(key) in (None, value) for key, value in zip(("driver", "pool", "device"), device, strict=True)
    )


def build_pool(pool_id: PoolId, slices: Iterable[Object], taint_rules: Iterable[Object] = ()) -> Pool:
    """Builds a pool from all its slices. `taint_rules` are DeviceTaintRules, which add taints to devices."""
    ordered = sorted(slices, key=lambda obj: str(obj["metadata"]["name"]))
    generation = max(obj["spec"]["pool"].get("generation", 0) for obj in ordered)
    current = [obj["spec"] for obj in ordered if obj["spec"]["pool"].get("generation", 0) == generation]
    if len(current) != current[0]["pool"]["resourceSliceCount"]:
        return Pool(pool_id, is_incomplete=True)
    rules = [rule["spec"] for rule in taint_rules]
    devices = tuple(
        Device(
            id=(*pool_id, device["name"]),
            spec=device,
            placement=device if spec.get("perDeviceNodeSelection") else spec,
            taints=(
                *(device.get("taints") or ()),
                *(rule["taint"] for rule in rules if is_selected(rule, (*pool_id, device["name"]))),
            ),
        )
        for spec in current
        for device in spec.get("devices") or ()
    )
    counters: dict[Counter, Decimal] = {}
    for spec in current:
        for counter_set in spec.get("sharedCounters") or ():
            for name, counter in counter_set["counters"].items():
                counters[counter_set["name"], name] = parse_quantity(str(counter["value"]))
    problem = _find_problem(devices, counters)
    return Pool(pool_id, problem=problem) if problem else Pool(pool_id, devices, counters)


def _find_problem(devices: Sequence[Device], counters: Mapping[Counter, Decimal]) -> str:
    names = [device.id[2] for device in devices]
    if len(set(names)) < len(names):
        return f"duplicate device name {next(name for name in names if names.count(name) > 1)}"
    missing = (counter for device in devices for counter, _ in device.consumed_counters() if counter not in counters)
    counter = next(missing, None)
    return f"counter {counter[1]} not found in counter set {counter[0]}" if counter is not None else ""


def is_reached(device: Device, node: str, selects: Callable[[Object], bool]) -> bool:
    """Returns whether the node can use the device. `selects(node_selector)` evaluates a selector for the node."""
    placement = device.placement
    if placement.get("nodeName"):
        return bool(placement["nodeName"] == node)
    if placement.get("allNodes"):
        return True
    return placement.get("nodeSelector") is not None and selects(placement["nodeSelector"])
