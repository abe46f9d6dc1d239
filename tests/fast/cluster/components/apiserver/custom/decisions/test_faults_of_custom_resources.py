"""The causes of an invalid custom resource, and their order. The expected causes are those of kube-apiserver 1.34.3."""

from typing import Any

import pytest

from k8sfromscratch.api.registry import CONFIG_MAPS
from k8sfromscratch.components.apiserver.decisions.custom_version import CustomVersion
from k8sfromscratch.components.apiserver.decisions.rules import Rules

PROPERTIES = {
    "count": {"type": "integer", "maximum": 10},
    "text": {"type": "string", "minLength": 2, "pattern": "^a+$"},
    "items": {"type": "array", "maxItems": 1, "items": {"type": "string", "maxLength": 1}},
    "part": {"type": "object", "required": ["b"], "properties": {"a": {"type": "string", "maxLength": 1}}},
}
RULE = {"rule": "self.count > 3", "message": "too small"}
SKIPPED = ("<nil>", "some validation rules were not checked because the object was invalid")


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"count": 5}, []),
        ({"count": 1, "text": "b"}, [("spec.text", "should be at least 2 chars long"), ("spec", "too small")]),
        ({"count": 11}, [("spec.count", "should be less than or equal to 10")]),
        ({"count": "1"}, [("spec.count", "must be of type integer"), SKIPPED]),
        (
            {"count": 1, "items": ["aa", "b"]},
            [("spec.items[0]", "Too long"), ("spec.items", "must have at most 1 item"), SKIPPED],
        ),
        ({"count": 1, "part": {"a": "xx"}}, [("spec.part.a", "Too long"), ("spec.part.b", "Required value"), SKIPPED]),
    ],
)
def test_rules_are_evaluated_unless_a_type_or_size_is_wrong(spec: Any, expected: list[tuple[str, str]]) -> None:
    schema = {"type": "object", "properties": PROPERTIES, "x-kubernetes-validations": [RULE]}
    raw = {"name": "v1", "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": schema}}}}
    version = CustomVersion(CONFIG_MAPS, CONFIG_MAPS, raw, is_terminating=False)
    causes = version.find_faults({"metadata": {"name": "a"}, "spec": spec}, None)
    assert [cause.field for cause in causes] == [field for field, _ in expected]
    assert all(text in cause.message for cause, (_, text) in zip(causes, expected, strict=True))


POSITIVE = {"type": "integer", "x-kubernetes-validations": [{"rule": "self > 0"}]}
NUMBERS = {"type": "object", "additionalProperties": {"type": "integer"}}


def find_fields(schema: Any, spec: Any, old_spec: Any = None) -> list[str]:
    rules = Rules({"type": "object", "properties": {"spec": schema}})
    return [cause.field for cause in rules.find_faults({"spec": spec}, old_spec and {"spec": old_spec})]


def test_a_failed_rule_names_the_key_of_a_map_in_brackets() -> None:
    schema = {"type": "object", "additionalProperties": {"type": "object", "properties": {"size": POSITIVE}}}
    assert find_fields(schema, {"a.b": {"size": 0}}) == ["spec[a.b].size"]


@pytest.mark.parametrize(
    ("schema", "field_path", "expected"),
    [
        ({"type": "object", "properties": {"a-b": NUMBERS}}, "['a-b']", "spec.a-b"),
        ({"type": "object", "properties": {"sizes": NUMBERS}}, ".sizes.small", "spec.sizes[small]"),
        (NUMBERS, "['small']", "spec.[small]"),
    ],
)
def test_the_field_path_of_a_rule_has_the_form_of_other_paths(schema: Any, field_path: str, expected: str) -> None:
    rule = {"rule": "false", "fieldPath": field_path}
    assert find_fields({**schema, "x-kubernetes-validations": [rule]}, {}) == [expected]


def test_invalid_items_can_stay_only_in_an_unchanged_list() -> None:
    schema = {"type": "object", "properties": {"size": POSITIVE, "sizes": {"type": "array", "items": POSITIVE}}}
    old = {"size": 1, "sizes": [0]}
    assert find_fields(schema, {"size": 2, "sizes": [0]}, old) == []
    assert find_fields(schema, {"size": 1, "sizes": [0, 1]}, old) == ["spec.sizes[0]"]
