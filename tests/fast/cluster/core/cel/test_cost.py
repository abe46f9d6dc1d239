"""Tests the cost estimates of rules. kube-apiserver 1.34.3 returned the costs in rule_costs.txt.

To read the cost of an expression from upstream, put it below a list with so large a `maxItems` that its error contains the
factor by which the estimate exceeds the limit.
"""

from pathlib import Path

import pytest

from k8sfromscratch.core.cel.bounds import find_bounds
from k8sfromscratch.core.cel.cost import UnknownCost, estimate_cost
from k8sfromscratch.core.cel.schema import schema_type


def text(length_max: int, **more: object) -> dict[str, object]:
    return {"type": "string", "maxLength": length_max, **more}


def items(count_max: int, item: dict[str, object]) -> dict[str, object]:
    return {"type": "array", "maxItems": count_max, "items": item}


def values(count_max: int, value: dict[str, object]) -> dict[str, object]:
    return {"type": "object", "maxProperties": count_max, "additionalProperties": value}


SCHEMA = {
    "type": "object",
    "required": ["s"],
    "properties": {
        "s": text(10),
        "t": text(63),
        "u": {"type": "string", "enum": ["abc", "defgh"]},
        "un": {"type": "string"},
        "i": {"type": "integer"},
        "n": {"type": "number"},
        "b": {"type": "boolean"},
        "d": {"type": "string", "format": "date-time"},
        "du": {"type": "string", "format": "duration"},
        "by": text(20, format="byte"),
        "ios": {"x-kubernetes-int-or-string": True, "maxLength": 12},
        "l": items(7, text(5)),
        "li": items(9, {"type": "integer"}),
        "lo": items(
            6,
            {
                "type": "object",
                "required": ["name"],
                "properties": {"name": text(20), "p": {"type": "integer"}, "tags": items(3, text(4))},
            },
        ),
        "m": values(5, text(8)),
        "mo": values(4, {"type": "object", "properties": {"x": text(9)}}),
        "o": {"type": "object", "properties": {"a-b": text(30), "namespace": text(31)}},
        "ul": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["k"],
                "properties": {"k": {"type": "string"}, "v": {"type": "integer"}},
            },
        },
    },
}
TYPE, BOUNDS = schema_type(SCHEMA), find_bounds(SCHEMA)
ROWS = [row.split(" ", 1) for row in Path(__file__).with_name("rule_costs.txt").read_text().splitlines()[1:]]


def test_estimates_agree_with_upstreams() -> None:
    assert BOUNDS is not None
    estimates = {rule: estimate_cost(rule, {"self": TYPE, "oldSelf": TYPE}, BOUNDS) for _, rule in ROWS}
    assert estimates == {rule: int(cost) for cost, rule in ROWS}


def test_functions_that_upstream_does_not_have_have_no_estimate() -> None:
    assert BOUNDS is not None
    with pytest.raises(UnknownCost, match="distinct"):
        estimate_cost("self.l.distinct().size() > 1", {"self": TYPE}, BOUNDS)
