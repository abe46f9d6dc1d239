"""Taints of devices, which come from the driver or from a DeviceTaintRule.

`NoSchedule` keeps new claims away from a device. `NoExecute` also evicts the pods that use it. A claim's request can
tolerate taints. The scheduler copies these tolerations to the allocation, for the controller that evicts pods.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.core.dra.pools import DeviceId, PoolId, is_selected
from k8sfromscratch.core.pods.tolerations import find_tolerations

NO_EXECUTE = "NoExecute"


def find_end(taint: Object, tolerations: Sequence[Object], default: datetime) -> datetime | None:
    """Returns when a NoExecute taint ends the use of a device, or None if it is tolerated without a limit.

    `default` is the time of taints without `timeAdded`.
    """
    added = parse_optional_time(taint.get("timeAdded")) or default
    matching = find_tolerations(tolerations, taint)
    if any(t.get("effect") != NO_EXECUTE or t.get("tolerationSeconds") is None for t in matching):
        return None
    return added + timedelta(seconds=max(0, min((t["tolerationSeconds"] for t in matching), default=0)))


class Cause(NamedTuple):
    """A taint of a device, and the uid of its DeviceTaintRule, which is empty for a taint of the driver."""

    taint: Object
    rule: str = ""


class EvictingTaints:
    """The NoExecute taints of all devices. Lookups do not depend on the number of devices without taints."""

    def __init__(self) -> None:
        self._rules: dict[str, Object] = {}
        """Name -> rule, only with the effect NoExecute."""
        self._generations: dict[PoolId, dict[str, int]] = {}
        """Pool -> name of a slice -> generation. Older generations than the newest do not count."""
        self._slices: dict[PoolId, dict[str, dict[str, tuple[Object, ...]]]] = {}
        """Pool -> name of a slice -> device -> taints. Contains only slices and devices with such taints."""

    def __bool__(self) -> bool:
        return bool(self._rules or self._slices)

    def put_rule(self, name: str, rule: Object | None) -> None:
        self._rules.pop(name, None)
        if rule is not None and rule["spec"]["taint"]["effect"] == NO_EXECUTE:
            self._rules[name] = rule

    def replace_slice(self, old: Object | None, new: Object | None) -> list[PoolId]:
        """Returns the pools whose taints have changed."""
        pools = {_pool_of(obj) for obj in (old, new) if obj is not None}
        before = {pool: self._of_pool(pool) for pool in pools}
        if old is not None:
            pool, name = _pool_of(old), old["metadata"]["name"]
            _remove(self._generations, pool, name)
            _remove(self._slices, pool, name)
        if new is not None:
            pool, name = _pool_of(new), new["metadata"]["name"]
            self._generations.setdefault(pool, {})[name] = new["spec"]["pool"].get("generation", 0)
            tainted = {
                device["name"]: taints
                for device in new["spec"].get("devices") or ()
                if (taints := tuple(t for t in device.get("taints") or () if t.get("effect") == NO_EXECUTE))
            }
            if tainted:
                self._slices.setdefault(pool, {})[name] = tainted
        return [pool for pool in pools if before[pool] != self._of_pool(pool)]

    def find_causes(self, device: DeviceId) -> Iterator[Cause]:
        """Yields the taints of a device."""
        for devices in self._newest(device[:2]):
            yield from (Cause(taint) for taint in devices.get(device[2], ()))
        for rule in self._rules.values():
            if is_selected(rule["spec"], device):
                yield Cause(rule["spec"]["taint"], rule["metadata"]["uid"])

    def list_rules(self, devices: Iterable[DeviceId]) -> list[str]:
        """Returns the names of the rules that select one of the devices."""
        ids = list(devices)
        return [name for name, rule in self._rules.items() if any(is_selected(rule["spec"], each) for each in ids)]

    def _newest(self, pool: PoolId) -> Iterator[dict[str, tuple[Object, ...]]]:
        slices = self._slices.get(pool)
        if slices:
            generations = self._generations[pool]
            newest = max(generations.values())
            yield from (devices for name, devices in slices.items() if generations[name] == newest)

    def _of_pool(self, pool: PoolId) -> dict[str, tuple[Object, ...]]:
        return {name: taints for devices in self._newest(pool) for name, taints in devices.items()}


def _pool_of(resource_slice: Object) -> PoolId:
    return resource_slice["spec"]["driver"], resource_slice["spec"]["pool"]["name"]


def _remove(table: dict[PoolId, dict[str, Any]], pool: PoolId, name: str) -> None:
    entries = table.get(pool, {})
    entries.pop(name, None)
    if not entries:
        table.pop(pool, None)
