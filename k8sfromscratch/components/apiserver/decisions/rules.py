"""x-kubernetes-validations: evaluates the CEL rules of a structural schema, and checks the rules of a new schema.

    Rules(schema).find_faults(obj, old)     the causes of all rules that fail
    find_definition_faults(definition)      the causes of all invalid rules in a definition

A rule that uses oldSelf is a transition rule. It is evaluated only if the field has an old value, or always if the rule
sets optionalOldSelf. Other rules are not evaluated for unchanged values (ratcheting, KEP-4008).

Source: apiextensions-apiserver's pkg/apiserver/schema/cel.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.api.custom_resources.jsonpath import parse_field_names
from k8sfromscratch.api.custom_resources.values import are_equal, build_item_key
from k8sfromscratch.api.encoding.json_body import PATH_CHARS_MAX
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.validation.field import NOWHERE, forbidden, invalid, not_supported, required
from k8sfromscratch.core.cel import (
    BOOL,
    STRING,
    CelError,
    CelEvaluationError,
    CelType,
    CostExceeded,
    Program,
    compile_expression,
    optional_of,
    schema_type,
)

CALL_COST_MAX = 1_000_000
"""The cost limit of one rule for one value. Upstream has the same limit."""
OBJECT_COST_MAX = 10_000_000
"""The cost limit of all rules for one object. Upstream has the same limit."""
_MESSAGE_LENGTH_MAX = 5 * 1024

_REASONS = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")


@dataclass(frozen=True, slots=True)
class _Rule:
    text: str
    program: Program
    message: str
    message_program: Program | None
    reason: str
    field_path: str
    is_transition: bool
    is_old_optional: bool


@dataclass(frozen=True, slots=True)
class _Node:
    """The CEL rules of one field of the schema, and of the fields below it. A field without any has no `_Node`.

    `map_keys` are the fields that identify the items of a list, so that rules can compare an item with its old value.
    It is None if the list has no such fields.
    """

    type: str
    rules: tuple[_Rule, ...]
    properties: Mapping[str, "_Node"]
    additional: "_Node | None"
    items: "_Node | None"
    map_keys: tuple[str, ...] | None


class Rules:
    """The rules of a schema. They must be valid (`find_definition_faults`)."""

    def __init__(self, schema: Mapping[str, Any]) -> None:
        self._root = _build_node(schema, is_resource=True)

    def __bool__(self) -> bool:
        """Returns whether the schema has rules."""
        return self._root is not None

    def find_faults(self, obj: Any, old: Any = None) -> list[Cause]:
        if self._root is None:
            return []
        return [
            cause if cause.field else replace(cause, field=NOWHERE)
            for cause in _Evaluation().check(self._root, obj, old, "")
        ]


class _Evaluation:
    """Evaluates the rules for one object, and limits their total cost."""

    def __init__(self) -> None:
        self._remaining_cost = OBJECT_COST_MAX

    def check(self, node: _Node, value: Any, old: Any, path: str, *, unchanged: bool = False) -> list[Cause]:
        """`unchanged` is true below an unchanged value. It also covers items of lists, which have no `old`."""
        if value is None:
            return []
        unchanged = unchanged or (old is not None and are_equal(old, value))
        causes = [
            cause for rule in node.rules for cause in self._evaluate(node, rule, value, old, path, unchanged=unchanged)
        ]
        if isinstance(value, dict):
            before = old if isinstance(old, dict) else {}
            for name, child_value in value.items():
                child = node.properties.get(name) or node.additional
                if child is not None:
                    inner = _extend_path(path, name, is_key=name not in node.properties)[:PATH_CHARS_MAX]
                    causes += self.check(child, child_value, before.get(name), inner, unchanged=unchanged)
        elif isinstance(value, list) and node.items is not None:
            keys = node.map_keys
            olds = (
                {build_item_key(child_value, keys): child_value for child_value in old}
                if keys is not None and isinstance(old, list)
                else {}
            )
            for index, child_value in enumerate(value):
                causes += self.check(
                    node.items,
                    child_value,
                    olds.get(build_item_key(child_value, keys)) if keys is not None else None,
                    f"{path}[{index}]",
                    unchanged=unchanged,
                )
        return causes

    def _evaluate(self, node: _Node, rule: _Rule, value: Any, old: Any, path: str, *, unchanged: bool) -> list[Cause]:
        if rule.is_transition and old is None and not rule.is_old_optional:
            return []
        if unchanged and not rule.is_transition:
            return []
        values = {"self": value} if old is None else {"self": value, "oldSelf": old}
        if self._remaining_cost <= 0:
            return []
        try:
            holds, cost = rule.program.evaluate_with_cost(values, cost_limit=min(CALL_COST_MAX, self._remaining_cost))
        except CostExceeded as error:
            self._remaining_cost = 0
            return [
                invalid(
                    path,
                    node.type,
                    f"'{error}': no further validation rules will be run due to call cost exceeds limit for rule:"
                    f" {rule.text}",
                )
            ]
        except CelEvaluationError as error:
            return [invalid(path, node.type, f"{error} evaluating rule: {rule.text}")]
        self._remaining_cost -= cost
        return [] if holds else [_build_cause(node, rule, path, self._build_message(rule, values))]

    def _build_message(self, rule: _Rule, values: Mapping[str, Any]) -> str:
        if rule.message_program is not None and self._remaining_cost > 0:
            try:
                message, cost = rule.message_program.evaluate_with_cost(
                    values, cost_limit=min(CALL_COST_MAX, self._remaining_cost)
                )
                self._remaining_cost -= cost
                if (
                    isinstance(message, str)
                    and message.strip()
                    and "\n" not in message
                    and len(message) <= _MESSAGE_LENGTH_MAX
                ):
                    return message.strip()
            except CelEvaluationError:
                pass  # use the fixed message instead
        return rule.message or f"failed rule: {' '.join(rule.text.split())}"


def _extend_path(path: str, name: str, *, is_key: bool) -> str:
    """Returns the path of a field for errors: `spec.size` for a property, and `sizes[small]` for the key of a map."""
    if is_key:
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name


def _build_cause(node: _Node, rule: _Rule, path: str, message: str) -> Cause:
    where = _extend_path(path, rule.field_path, is_key=False) if rule.field_path else path
    match rule.reason:
        case "FieldValueForbidden":
            return forbidden(where, message)
        case "FieldValueRequired":
            return required(where, message)
        case "FieldValueDuplicate":
            return Cause(rule.reason, f'Duplicate value: "{node.type}"', where)
    return invalid(where, node.type, message)


def _build_node(schema: Mapping[str, Any], *, is_resource: bool = False) -> _Node | None:
    rules = tuple(
        _compile_rule(schema, raw, is_resource=is_resource) for raw in schema.get("x-kubernetes-validations") or ()
    )
    properties = {
        name: node
        for name, child in (schema.get("properties") or {}).items()
        if (node := _build_node(child)) is not None
    }
    additional, items = (
        _build_node(child) if isinstance(child, Mapping) else None
        for child in (schema.get("additionalProperties"), schema.get("items"))
    )
    if not (rules or properties or additional or items):
        return None
    keys = (
        tuple(schema.get("x-kubernetes-list-map-keys") or ()) if schema.get("x-kubernetes-list-type") == "map" else None
    )
    return _Node(schema.get("type") or "object", rules, properties, additional, items, keys)


def declare_variables(schema: Mapping[str, Any], *, is_resource: bool, is_old_optional: bool) -> dict[str, CelType]:
    """Returns the types of the variables of a rule: `self` and `oldSelf`."""
    own = schema_type(schema, resource=is_resource)
    return {"self": own, "oldSelf": optional_of(own) if is_old_optional else own}


def _compile_rule(schema: Mapping[str, Any], raw: Mapping[str, Any], *, is_resource: bool) -> _Rule:
    """Compiles a rule. Raises CelError."""
    is_old_optional = bool(raw.get("optionalOldSelf"))
    variables = declare_variables(schema, is_resource=is_resource, is_old_optional=is_old_optional)
    program = compile_expression(raw["rule"], variables, result=BOOL)
    expression = raw.get("messageExpression")
    return _Rule(
        raw["rule"].strip(),
        program,
        (raw.get("message") or "").strip(),
        compile_expression(expression, variables, result=STRING) if expression else None,
        raw.get("reason") or "FieldValueInvalid",
        _resolve_field_path(schema, raw.get("fieldPath") or ""),
        program.uses("oldSelf"),
        is_old_optional,
    )


# Validation of rules


def find_definition_faults(definition: Mapping[str, Any]) -> list[Cause]:
    """Returns the invalid rules in all versions of a CustomResourceDefinition. Its other fields must be valid."""
    causes: list[Cause] = []
    for index, version in enumerate(definition["spec"].get("versions") or ()):
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        causes += find_rule_faults(schema, f"spec.versions[{index}].schema.openAPIV3Schema")
    return causes


def find_rule_faults(
    schema: Mapping[str, Any], path: str, *, is_resource: bool = True, is_correlatable: bool = True
) -> list[Cause]:
    """Returns the invalid rules in a structural schema. `path` is the path of the schema.

    oldSelf is invalid if `is_correlatable` is false: values below lists cannot be compared with old ones, except in
    lists of type map.
    """
    causes: list[Cause] = []
    for index, raw in enumerate(schema.get("x-kubernetes-validations") or ()):
        causes += _check_rule(
            schema,
            raw,
            f"{path}.x-kubernetes-validations[{index}]",
            is_resource=is_resource,
            is_correlatable=is_correlatable,
        )
    for name, child in (schema.get("properties") or {}).items():
        causes += find_rule_faults(
            child, f"{path}.properties[{name}]", is_resource=False, is_correlatable=is_correlatable
        )
    if isinstance(schema.get("additionalProperties"), Mapping):
        causes += find_rule_faults(
            schema["additionalProperties"],
            f"{path}.additionalProperties",
            is_resource=False,
            is_correlatable=is_correlatable,
        )
    if isinstance(schema.get("items"), Mapping):
        is_child_correlatable = is_correlatable and schema.get("x-kubernetes-list-type") == "map"
        causes += find_rule_faults(
            schema["items"], f"{path}.items", is_resource=False, is_correlatable=is_child_correlatable
        )
    return causes


def _check_rule(
    schema: Mapping[str, Any], raw: Mapping[str, Any], path: str, *, is_resource: bool, is_correlatable: bool
) -> list[Cause]:
    rule, message = (raw.get("rule") or "").strip(), raw.get("message")
    causes: list[Cause] = []
    if not rule:
        return [required(f"{path}.rule", "rule is not specified")]
    if message is not None and not message.strip():
        causes.append(invalid(f"{path}.message", message, "message must be non-empty if specified"))
    elif message and "\n" in message.strip():
        causes.append(invalid(f"{path}.message", message, "message must not contain line breaks"))
    elif not message and "\n" in rule and not raw.get("messageExpression"):
        causes.append(required(f"{path}.message", "message must be specified if rule contains line breaks"))
    if raw.get("reason") is not None and raw["reason"] not in _REASONS:
        causes.append(not_supported(f"{path}.reason", raw["reason"], _REASONS))
    if raw.get("fieldPath") and not _resolve_field_path(schema, raw["fieldPath"]):
        causes.append(
            invalid(
                f"{path}.fieldPath", raw["fieldPath"], "fieldPath must be a valid path: does not refer to a valid field"
            )
        )
    variables = declare_variables(schema, is_resource=is_resource, is_old_optional=bool(raw.get("optionalOldSelf")))
    try:
        program = compile_expression(rule, variables, result=BOOL)
    except CelError as error:
        return [*causes, invalid(f"{path}.rule", rule, f"compilation failed: {error}")]
    if program.uses("oldSelf") and not is_correlatable:
        causes.append(
            invalid(
                f"{path}.rule",
                rule,
                f"oldSelf cannot be used on the uncorrelatable portion of the schema within {path}",
            )
        )
    elif raw.get("optionalOldSelf") and not program.uses("oldSelf"):
        causes.append(invalid(f"{path}.optionalOldSelf", True, "may not be set if oldSelf is not used in rule"))
    if raw.get("messageExpression"):
        try:
            compile_expression(raw["messageExpression"], variables, result=STRING)
        except CelError as error:
            causes.append(
                invalid(
                    f"{path}.messageExpression",
                    raw["messageExpression"],
                    f"messageExpression compilation failed: {error}",
                )
            )
    return causes


def _resolve_field_path(schema: Mapping[str, Any], field_path: str) -> str:
    """Returns a fieldPath, such as `.spec.replicas` or `['a-b']`, as errors show it, or "" if it does not exist."""
    path = ""
    node: Any = schema
    for name in parse_field_names(field_path) or ():
        declared = (node.get("properties") or {}).get(name)
        node = declared or node.get("additionalProperties")
        if not isinstance(node, Mapping):
            return ""
        path = _extend_path(path, name, is_key=not declared)
    return path
