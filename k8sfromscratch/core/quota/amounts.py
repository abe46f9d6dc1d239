"""Calculates amounts of resources for limits and quotas. They are exact, and keep the format of their suffix.

requests of a pod   The sum of its containers and sidecars, or the requests of its largest init container if these are higher.
                    The requests in spec.resources (KEP-2837) replace them. The overhead is added.
"""

from collections.abc import Callable, Iterable, Mapping
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.quantity import Form, format_quantity, parse_quantity
from k8sfromscratch.api.records import record


@record
class Amount:
    value: Decimal
    form: Form = "DecimalSI"

    @classmethod
    def parse(cls, text: Any) -> "Amount":
        """Parses a quantity. Raises ValueError."""
        text_ = str(text)
        form: Form = (
            "BinarySI"
            if text_.endswith("i")
            else "DecimalExponent"
            if text_.rstrip("0123456789+-").endswith(("e", "E"))
            else "DecimalSI"
        )
        # An E at the end is the suffix exa, not an exponent.
        if form == "DecimalExponent" and not text_[-1].isdigit():
            form = "DecimalSI"
        return cls(parse_quantity(text_), form)

    def __str__(self) -> str:
        return format_quantity(self.value, self.form)

    def __add__(self, other: "Amount") -> "Amount":
        return Amount(self.value + other.value, self.form if self.value else other.form)

    def __sub__(self, other: "Amount") -> "Amount":
        return Amount(self.value - other.value, self.form if self.value else other.form)


Amounts = dict[str, Amount]

ZERO = Amount(Decimal(0))
ONE = Amount(Decimal(1))
_POD_LEVEL = ("cpu", "memory")


def parse(resources: Mapping[str, Any] | None) -> Amounts:
    return {name: Amount.parse(value) for name, value in (resources or {}).items()}


def format_amounts(amounts: Mapping[str, Amount]) -> dict[str, str]:
    return {name: str(amount) for name, amount in amounts.items()}


def add(*parts: Mapping[str, Amount]) -> Amounts:
    total: Amounts = {}
    for part in parts:
        for name, amount in part.items():
            total[name] = total[name] + amount if name in total else amount
    return total


def subtract(first: Mapping[str, Amount], second: Mapping[str, Amount]) -> Amounts:
    """Returns the difference for all names in either argument. It is negative for names that only `second` contains."""
    return {name: first.get(name, ZERO) - second.get(name, ZERO) for name in {**first, **second}}


def find_maximum(first: Mapping[str, Amount], second: Mapping[str, Amount]) -> Amounts:
    return {
        name: max(first.get(name, ZERO), second.get(name, ZERO), key=lambda amount: amount.value)
        for name in {**first, **second}
    }


def sum_pod_requests(pod: Object) -> Amounts:
    spec = pod.get("spec") or {}
    return add(
        _apply_pod_resources(
            spec, "requests", _sum_containers(spec, lambda container: _read_resources(container, "requests"))
        ),
        parse(spec.get("overhead")),
    )


def sum_pod_limits(pod: Object) -> Amounts:
    """Returns the limits of a pod. The overhead is added only to resources that have a limit."""
    spec = pod.get("spec") or {}
    limits = _apply_pod_resources(
        spec, "limits", _sum_containers(spec, lambda container: _read_resources(container, "limits"))
    )
    overhead = {
        name: amount for name, amount in parse(spec.get("overhead")).items() if name in limits and limits[name].value
    }
    return add(limits, overhead)


def _read_resources(container: Object, part: str) -> Amounts:
    return parse((container.get("resources") or {}).get(part))


def _sum_containers(spec: Object, amounts_of: Callable[[Object], Amounts]) -> Amounts:
    running = add(*(amounts_of(container) for container in _list_containers(spec, "containers")))
    sidecars: Amounts = {}
    starting: Amounts = {}
    for container in _list_containers(spec, "initContainers"):
        own = amounts_of(container)
        if container.get("restartPolicy") == "Always":
            running, sidecars = add(running, own), add(sidecars, own)
            starting = find_maximum(starting, sidecars)
        else:
            starting = find_maximum(starting, add(own, sidecars))
    return find_maximum(running, starting)


def _apply_pod_resources(spec: Object, part: str, amounts: Amounts) -> Amounts:
    pod_amounts = parse((spec.get("resources") or {}).get(part))
    return amounts | {
        name: amount for name, amount in pod_amounts.items() if name in _POD_LEVEL or name.startswith("hugepages-")
    }


def _list_containers(spec: Object, kind: str) -> Iterable[Object]:
    return spec.get(kind) or ()
