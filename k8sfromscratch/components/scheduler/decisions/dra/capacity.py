"""Consumable capacity: how much of a device a request uses, if several claims can share the device (KEP-5075).

A device's `requestPolicy` defines which amounts are possible. A request is rounded up to the next one:

    validRange {min: 1Gi, step: 2Gi}    request 2Gi → 3Gi
    validValues [1Gi, 4Gi]              request 2Gi → 4Gi
    no request                          the default of the policy, or else the whole capacity
"""

from collections.abc import Iterable, Mapping
from decimal import ROUND_CEILING, Decimal
from typing import TypeAlias

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import parse_quantity

Amounts: TypeAlias = Mapping[str, Decimal]
"""Name of a capacity -> amount."""


def read_amounts(quantities: Mapping[str, object]) -> dict[str, Decimal]:
    return {name: parse_quantity(str(quantity)) for name, quantity in quantities.items()}


def find_consumption(device: Object, requests: Mapping[str, object]) -> Amounts | None:
    """Returns the amounts that a request uses of each capacity of a device.

    Returns None if the device lacks a requested capacity, or if its policy does not allow the amount.
    """
    capacities = device.get("capacity") or {}
    if not requests.keys() <= capacities.keys():
        return None
    consumed = {}
    for name, capacity in capacities.items():
        policy = capacity.get("requestPolicy") or {}
        if name in requests:
            amount = _round_up(parse_quantity(str(requests[name])), policy)
            if not _is_allowed(amount, policy):
                return None
        else:
            amount = parse_quantity(str(policy.get("default") or capacity["value"]))
        consumed[name] = amount
    return consumed


def has_room(device: Object, wanted: Amounts, used: Iterable[Amounts]) -> bool:
    """Returns whether the device has the wanted amounts in addition to the used ones."""
    used = list(used)
    return all(
        wanted[name] + sum((amounts.get(name, Decimal(0)) for amounts in used), Decimal(0))
        <= parse_quantity(str(capacity["value"]))
        for name, capacity in (device.get("capacity") or {}).items()
    )


def _round_up(amount: Decimal, policy: Object) -> Decimal:
    valid_range = policy.get("validRange")
    if valid_range is not None:
        lowest = parse_quantity(str(valid_range.get("min", 0)))
        if amount <= lowest:
            return lowest
        if "step" not in valid_range:
            return amount
        step = parse_quantity(str(valid_range["step"]))
        return lowest + ((amount - lowest) / step).to_integral_value(ROUND_CEILING) * step
    values = [parse_quantity(str(value)) for value in policy.get("validValues") or ()]
    return min((value for value in values if value >= amount), default=amount)


def _is_allowed(amount: Decimal, policy: Object) -> bool:
    if "validRange" in policy:
        highest = policy["validRange"].get("max")
        return highest is None or amount <= parse_quantity(str(highest))
    values = policy.get("validValues")
    return not values or amount in [parse_quantity(str(value)) for value in values]
