"""Tests the limits for the costs of CEL rules. The causes are those of kube-apiserver 1.34.3."""

from typing import Any

import pytest

from k8sfromscratch.components.apiserver.custom.decisions.rule_costs import find_cost_faults

REMEDY = (
    " (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are"
    " declared)"
)
TOTAL = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema exceeds budget by factor of "
CONTRIBUTED = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
TEXT = {"type": "string"}
NUMBERS = {"type": "array", "items": {"type": "integer"}}


def make_definition(spec: dict[str, Any]) -> dict[str, Any]:
    schema = {"type": "object", "properties": {"spec": spec}}
    return {"spec": {"versions": [{"name": "v1", "schema": {"openAPIV3Schema": schema}}]}}


def make_object(properties: dict[str, Any], *rules: str, **more: Any) -> dict[str, Any]:
    validations = [{"rule": rule} for rule in rules]
    return {"type": "object", "properties": properties, "x-kubernetes-validations": validations, **more}


def list_faults(spec: dict[str, Any], old: dict[str, Any] | None = None) -> list[tuple[str, str]]:
    prefix = "spec.versions[0].schema.openAPIV3Schema"
    return [
        (cause.field.removeprefix(prefix), cause.message.removeprefix("Forbidden: ").removesuffix(REMEDY))
        for cause in find_cost_faults(make_definition(spec), None if old is None else make_definition(old))
    ]


@pytest.mark.parametrize(
    ("spec", "path", "excess"),
    [
        (make_object({"a": TEXT}, "self.a.matches('^[a-z]{3,}$')"), "", ""),
        (make_object({"a": TEXT}, f"self.a.contains('{'x' * 400}')"), "", "1.258292x"),
        (
            {
                "type": "object",
                "additionalProperties": make_object(
                    {"a": TEXT}, f"self.a.startsWith('{'a' * 35}') && self.a.size() > 3"
                ),
            },
            ".additionalProperties",
            "1.048576x",
        ),
        ({"type": "array", "items": make_object({"a": TEXT}, f"self.a == '{'a' * 41}'", required=["a"])}, "", ""),
        ({"type": "array", "maxItems": 10, "items": make_object({"a": TEXT}, "self.a.matches('^a$')")}, "", ""),
    ],
)
def test_a_rule_has_a_limit(spec: dict[str, Any], path: str, excess: str) -> None:
    rule = f".properties[spec]{path}.x-kubernetes-validations[0].rule"
    assert list_faults(spec) == (
        [(rule, f"estimated rule cost exceeds budget by factor of {excess}")] if excess else []
    )


def test_all_rules_of_a_schema_have_a_limit() -> None:
    rules = [f"self.a.all(x, x > {number})" for number in range(30)]
    assert list_faults(make_object({"a": NUMBERS}, *rules)) == [
        *((f".properties[spec].x-kubernetes-validations[{index}].rule", CONTRIBUTED) for index in range(4)),
        ("", f"{TOTAL}2.4x"),
    ]


def test_message_expressions_have_the_same_limit() -> None:
    spec = make_object({"a": {"type": "array", "items": TEXT}}, "self.a.size() > 1")
    spec["x-kubernetes-validations"][0]["messageExpression"] = "self.a.join(',')"
    path = ".properties[spec].x-kubernetes-validations[0].messageExpression"
    assert list_faults(spec) == [
        (path, "estimated messageExpression cost exceeds budget by factor of more than 100x"),
        (path, CONTRIBUTED),
        ("", f"{TOTAL}more than 100x"),
    ]


def test_definitions_with_an_unchanged_schema_can_be_updated() -> None:
    expensive = make_object({"a": TEXT}, f"self.a.contains('{'x' * 400}')")
    assert list_faults(expensive, old=expensive) == []
    assert list_faults(expensive, old=make_object({"a": TEXT})) != []


def test_functions_without_an_estimate_are_accepted() -> None:
    assert list_faults(make_object({"a": NUMBERS}, "self.a.all(x, self.a.distinct().all(y, y > x))")) == []
