"""Calculates amounts of resources for limits and quotas. They are exact, and keep the format of their suffix."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.pods.resources import sum_pod
from k8sfromscratch.api.quantity import Form, format_quantity, parse_quantity
from k8sfromscratch.common.records import record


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

    def __lt__(self, other: "Amount") -> bool:
        return self.value < other.value

    def __sub__(self, other: "Amount") -> "Amount":
        return Amount(self.value - other.value, self.form if self.value else other.form)


Amounts = dict[str, Amount]

ZERO = Amount(Decimal(0))
ONE = Amount(Decimal(1))


def parse(resources: Mapping[str, Any] | None) -> Amounts:
    return {name: Amount.parse(value) for name, value in (resources or {}).items()}


def format_amounts(amounts: Mapping[str, Amount]) -> dict[str, str]:
    return {name: str(amount) for name, amount in amounts.items()}


def subtract(first: Mapping[str, Amount], second: Mapping[str, Amount]) -> Amounts:
    """Returns the difference for all names in either argument. It is negative for names that only `second` contains."""
    return {name: first.get(name, ZERO) - second.get(name, ZERO) for name in {**first, **second}}


def find_maximum(first: Mapping[str, Amount], second: Mapping[str, Amount]) -> Amounts:
    return {
        name: max(first.get(name, ZERO), second.get(name, ZERO), key=lambda amount: amount.value)
        for name in {**first, **second}
    }


def sum_pod_requests(pod: Object) -> Amounts:
    return sum_pod(spec_of(pod), "requests", lambda _, quantity: Amount.parse(quantity))


def sum_pod_limits(pod: Object) -> Amounts:
    return sum_pod(spec_of(pod), "limits", lambda _, quantity: Amount.parse(quantity))
