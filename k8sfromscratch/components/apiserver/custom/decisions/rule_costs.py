"""Rejects CEL rules of a CustomResourceDefinition that could take too long for the largest valid objects.

    cost of a rule  =  highest cost of its expression (`core.cel.cost`)  ×  number of values that it can apply to

A rule below a list with maxItems 10 applies to 10 values. Without maxItems, the size of a request limits their number.

Source: apiextensions-apiserver's pkg/apis/apiextensions/validation.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.validation.field import forbidden
from k8sfromscratch.components.apiserver.decisions.rules import declare_variables
from k8sfromscratch.core.cel.bounds import REQUEST_BYTES_MAX, find_bounds
from k8sfromscratch.core.cel.cost import UnknownCost, estimate_cost

RULE_COST_MAX = 10_000_000
"""The highest estimated cost of one rule for one object. Upstream has the same limit."""
SCHEMA_COST_MAX = 100_000_000
"""The highest estimated cost of all rules of a schema. Upstream has the same limit."""
_SHOWN_MAX = 4
_REMEDY = (
    "(try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are"
    " declared)"
)

Schema = Mapping[str, Any]


class _Expression(NamedTuple):
    path: str
    name: str
    cost: int


def find_cost_faults(definition: Mapping[str, Any], old: Mapping[str, Any] | None) -> list[Cause]:
    """Returns the causes for all expensive rules of a valid definition. Ignores versions whose schema is unchanged."""
    versions = (old or {"spec": {}})["spec"].get("versions") or ()
    unchanged = {version["name"]: version.get("schema") for version in versions}
    causes: list[Cause] = []
    for index, version in enumerate(definition["spec"].get("versions") or ()):
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        if version["name"] not in unchanged or unchanged[version["name"]] != version.get("schema"):
            causes += _check_schema(schema, f"spec.versions[{index}].schema.openAPIV3Schema")
    return causes


def _check_schema(schema: Schema, path: str) -> list[Cause]:
    expressions = list(_estimate_expressions(schema, path, 1, is_resource=True))
    causes = [
        forbidden(
            expression.path, _describe_excess(f"estimated {expression.name} cost", expression.cost, RULE_COST_MAX)
        )
        for expression in expressions
        if expression.cost > RULE_COST_MAX
    ]
    total = sum(expression.cost for expression in expressions)
    if total <= SCHEMA_COST_MAX:
        return causes
    expensive = sorted(
        (each for each in expressions if each.cost >= SCHEMA_COST_MAX // 100), key=lambda each: -each.cost
    )
    message = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
    causes += [forbidden(expression.path, message) for expression in expensive[:_SHOWN_MAX]]
    name = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
    return [*causes, forbidden(path, _describe_excess(name, total, SCHEMA_COST_MAX))]


def _estimate_expressions(
    schema: Schema, path: str, count: int | None, *, is_resource: bool = False
) -> Iterator[_Expression]:
    """Yields the costs of all rules and message expressions. Omits those with functions whose cost is unknown.

    `count` is the number of values in an object that have this schema, or None if the schema does not limit it.
    """
    is_resource = is_resource or bool(schema.get("x-kubernetes-embedded-resource"))
    for name, child in (schema.get("properties") or {}).items():
        yield from _estimate_expressions(child, f"{path}.properties[{name}]", count)
    for key, limit in (("additionalProperties", "maxProperties"), ("items", "maxItems")):
        if isinstance(schema.get(key), Mapping):
            below = None if count is None or schema.get(limit) is None else count * max(schema[limit], 0)
            yield from _estimate_expressions(schema[key], f"{path}.{key}", below)
    rules = schema.get("x-kubernetes-validations") or ()
    bounds = find_bounds(schema, is_resource=is_resource) if rules else None
    if bounds is None:
        return
    for index, rule in enumerate(rules):
        variables = declare_variables(
            schema, is_resource=is_resource, is_old_optional=bool(rule.get("optionalOldSelf"))
        )
        repetitions = REQUEST_BYTES_MAX // (bounds.bytes_min + 1) if count is None else count
        for key, name, factor in (("rule", "rule", repetitions), ("messageExpression", "messageExpression", 1)):
            if rule.get(key):
                try:
                    cost = estimate_cost(rule[key], variables, bounds)
                except UnknownCost:
                    continue
                yield _Expression(f"{path}.x-kubernetes-validations[{index}].{key}", name, cost * factor)


def _describe_excess(name: str, cost: int, cost_max: int) -> str:
    factor = cost / cost_max
    shown = "more than 100x" if factor > 100 else f"{factor:f}x" if factor < 1.5 else f"{factor:.1f}x"
    return f"{name} exceeds budget by factor of {shown} {_REMEDY}"
