"""Validates label selectors and node selectors."""

from collections.abc import Iterator, Mapping
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.validation.field import check_string, forbidden, invalid, iterate_items, required
from k8sfromscratch.api.validation.metadata import validate_labels


def validate_label_selector(selector: Mapping[str, Any] | None, path: str) -> list[Cause]:
    if selector is None:
        return []
    causes = validate_labels(selector.get("matchLabels"), f"{path}.matchLabels")
    for at, expression in iterate_items(selector, "matchExpressions", path):
        causes += _validate_expression(expression, at)
        for index, value in enumerate(expression.get("values") or ()):
            causes += check_string(f"{at}.values[{index}]", value, names.check_label_value)
    return causes


def _validate_expression(expression: Mapping[str, Any], at: str, *, can_compare: bool = False) -> Iterator[Cause]:
    """Checks the key, the operator and the number of values. With `can_compare`, also `Gt` and `Lt` are operators."""
    values = expression.get("values") or ()
    match expression.get("operator", ""):
        case "In" | "NotIn":
            if not values:
                yield required(f"{at}.values", "must be specified when `operator` is 'In' or 'NotIn'")
        case "Exists" | "DoesNotExist":
            if values:
                yield forbidden(f"{at}.values", "may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
        case "Gt" | "Lt" if can_compare:
            if len(values) != 1:
                yield required(f"{at}.values", "must be specified single value when `operator` is 'Lt' or 'Gt'")
        case operator:
            yield invalid(f"{at}.operator", operator, "not a valid selector operator")
    yield from check_string(f"{at}.key", expression.get("key", ""), names.check_qualified_name)


def validate_node_selector(selector: Object, path: str) -> list[Cause]:
    if not selector.get("nodeSelectorTerms"):
        return [required(f"{path}.nodeSelectorTerms", "must have at least one node selector term")]
    return [
        cause
        for at, term in iterate_items(selector, "nodeSelectorTerms", path)
        for cause in validate_node_selector_term(term, at)
    ]


def validate_node_selector_term(term: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for at, expression in iterate_items(term, "matchExpressions", path):
        causes += _validate_expression(expression, at, can_compare=True)
    for at, expression in iterate_items(term, "matchFields", path):
        if expression.get("operator") not in ("In", "NotIn"):
            causes.append(invalid(f"{at}.operator", expression.get("operator", ""), "not a valid selector operator"))
        elif len(expression.get("values") or ()) != 1:
            causes.append(
                required(
                    f"{at}.values", "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
                )
            )
        if expression.get("key") != "metadata.name":
            causes.append(invalid(f"{at}.key", expression.get("key", ""), "not a valid field selector key"))
            continue
        for index, name in enumerate(expression.get("values") or ()):
            causes += check_string(f"{at}.values[{index}]", name, names.check_dns_subdomain)
    return causes
