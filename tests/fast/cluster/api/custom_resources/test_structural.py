"""Tests the schemas of custom resources:

pruning, defaults, validation, paths into objects, and invariants with random schemas and values.
"""

from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api import names
from k8sfromscratch.api.columns.custom import CustomColumns
from k8sfromscratch.api.custom_resources.formats import has_format
from k8sfromscratch.api.custom_resources.jsonpath import PathError, compile_path, parse_field_names
from k8sfromscratch.api.custom_resources.rules import validate_schema
from k8sfromscratch.api.custom_resources.structural import StructuralSchema
from tests.support.characters import CHARACTERS

STRING = {"type": "string"}


def of(spec: dict[str, Any]) -> StructuralSchema:
    return StructuralSchema({"type": "object", "properties": {"spec": spec}})


def find_faults(spec: dict[str, Any], value: Any, old: Any = None) -> list[tuple[str, str]]:
    before = None if old is None else {"spec": old}
    return [(cause.field, cause.message) for cause in of(spec).validate({"spec": value}, before)]


def test_unknown_fields_are_removed() -> None:
    schema = of(
        {
            "type": "object",
            "properties": {
                "known": {"type": "array", "items": {"type": "object", "properties": {"a": STRING}}},
                "map": {"type": "object", "additionalProperties": {"type": "object", "properties": {"a": STRING}}},
                "open": {
                    "type": "object",
                    "x-kubernetes-preserve-unknown-fields": True,
                    "properties": {"shut": {"type": "object"}},
                },
                "pod": {
                    "type": "object",
                    "x-kubernetes-embedded-resource": True,
                    "properties": {"spec": {"type": "object"}},
                },
            },
        }
    )
    spec = {
        "known": [{"a": "1", "b": 2}],
        "map": {"k": {"a": "1", "b": 2}},
        "open": {"any": {"thing": 1}, "shut": {"x": 1}},
        "pod": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": {"x": 1}, "y": 1},
        "extra": 1,
    }
    obj = {"apiVersion": "g/v1", "kind": "K", "metadata": {"name": "n"}, "spec": spec, "zoo": 1}
    assert schema.prune(obj) == [
        "spec.known[0].b",
        "spec.map.k.b",
        "spec.open.shut.x",
        "spec.pod.spec.x",
        "spec.pod.y",
        "spec.extra",
        "zoo",
    ]
    assert obj["spec"] == {
        "known": [{"a": "1"}],
        "map": {"k": {"a": "1"}},
        "open": {"any": {"thing": 1}, "shut": {}},
        "pod": {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "x"}, "spec": {}},
    }


def test_preserved_lists_keep_the_fields_of_their_items() -> None:
    named = {"type": "object", "properties": {"a": {"type": "object"}}}
    preserved = {"type": "array", "x-kubernetes-preserve-unknown-fields": True}
    schema = of(
        {
            "type": "object",
            "properties": {
                "plain": {**preserved, "items": {"type": "object"}},
                "named": {**preserved, "items": named},
                "nested": {**preserved, "items": {"type": "array", "items": {"type": "object"}}},
                "any": {"type": "object", "additionalProperties": True},
            },
        }
    )
    obj = {
        "spec": {
            "plain": [{"x": {"y": 1}, "z": None}],
            "named": [{"a": {"b": 1}, "x": 1}],
            "nested": [[{"x": 1}]],
            "any": {"x": {"y": 1}, "list": [{"y": 1}], "number": 1},
        }
    }
    assert schema.prune(obj) == ["spec.named[0].a.b", "spec.any.x.y", "spec.any.list[0].y"]
    assert obj["spec"] == {
        "plain": [{"x": {"y": 1}, "z": None}],
        "named": [{"a": {}, "x": 1}],
        "nested": [[{"x": 1}]],
        "any": {"x": {}, "list": [{}], "number": 1},
    }


def test_null_fields_are_removed_unless_they_are_nullable_or_have_a_default() -> None:
    schema = of(
        {
            "type": "object",
            "x-kubernetes-preserve-unknown-fields": True,
            "properties": {
                "text": STRING,
                "kept": {"type": "string", "nullable": True},
                "filled": {"type": "string", "default": "x"},
                "map": {"type": "object", "additionalProperties": STRING},
                "list": {"type": "array", "items": {"type": "object", "properties": {"text": STRING}}},
            },
        }
    )
    nulls = {
        "text": None,
        "kept": None,
        "filled": None,
        "map": {"a": None},
        "list": [None, {"text": None}],
        "other": None,
    }
    obj: dict[str, Any] = {"spec": nulls}
    assert schema.prune(obj) == []
    schema.apply_defaults(obj)
    assert obj == {"spec": {"kept": None, "filled": "x", "map": {}, "list": [None, {}], "other": None}}
    assert [cause.field for cause in schema.validate(obj)] == ["spec.list[0]"]
    empty: dict[str, Any] = {"spec": None}
    assert of({"type": "object"}).prune(empty) == []
    assert empty == {}


def test_a_type_beside_int_or_string_has_no_effect() -> None:
    schema = of({"type": "string", "x-kubernetes-int-or-string": True})
    assert validate_schema(schema.raw, "s") == []
    assert schema.validate({"spec": 5}) == schema.validate({"spec": "5"}) == []


def test_defaults_are_set_and_not_shared() -> None:
    schema = of(
        {
            "type": "object",
            "default": {},
            "properties": {
                "mode": {"type": "string", "default": "a"},
                "note": {"type": "string", "nullable": True, "default": "x"},
                "list": {
                    "type": "array",
                    "items": {"type": "object", "properties": {"n": {"type": "integer", "default": 1}}},
                },
                "deep": {
                    "type": "object",
                    "default": {"x": 1},
                    "properties": {"x": {"type": "integer"}, "y": {"type": "integer", "default": 2}},
                },
            },
        }
    )
    first: dict[str, Any] = {}
    schema.apply_defaults(first)
    assert first == {"spec": {"mode": "a", "note": "x", "deep": {"x": 1, "y": 2}}}
    first["spec"]["deep"]["x"] = 9  # changing an object does not change the default of the schema
    second: dict[str, Any] = {"spec": {"mode": None, "note": None, "list": [{}, {"n": 5}]}}
    schema.apply_defaults(second)
    assert second == {"spec": {"mode": "a", "note": None, "list": [{"n": 1}, {"n": 5}], "deep": {"x": 1, "y": 2}}}


VALUES: list[tuple[dict[str, Any], Any, list[tuple[str, str]]]] = [
    ({"type": "integer"}, 1.0, []),
    ({"type": "integer"}, 1.5, [("spec", 'Invalid value: "number": spec in body must be of type integer: "number"')]),
    (
        {"type": "integer"},
        True,
        [("spec", 'Invalid value: "boolean": spec in body must be of type integer: "boolean"')],
    ),
    ({"type": "number"}, 1, []),
    ({"type": "string"}, None, [("spec", 'Invalid value: "null": spec in body must be of type string: "null"')]),
    ({"type": "string", "nullable": True}, None, []),
    (
        {"type": "integer", "minimum": 1, "exclusiveMinimum": True},
        1,
        [("spec", "Invalid value: 1: spec in body should be greater than 1")],
    ),
    (
        {"type": "number", "multipleOf": 0.5},
        0.7,
        [("spec", "Invalid value: 0.7: spec in body should be a multiple of 0.5")],
    ),
    (
        {"type": "number", "multipleOf": 0},
        1,
        [("spec", "Invalid value: 0: factor MultipleOf declared for spec must be positive: 0")],
    ),
    (
        {"type": "integer", "multipleOf": -1},
        1,
        [("spec", "Invalid value: -1: factor MultipleOf declared for spec must be positive: -1")],
    ),
    ({"type": "number", "multipleOf": 0.1}, 0.3, []),
    ({"type": "number", "maximum": 2.5}, 2.5, []),
    ({"type": "number", "format": "int32"}, 2**31, []),
    (
        {"type": "integer"},
        1.8e19,
        [("spec", 'Invalid value: "number": spec in body must be of type integer: "number"')],
    ),
    ({"type": "string", "pattern": r"^[\w-.]+$"}, "a-b.c", []),
    (
        {"type": "string", "pattern": r"^\w$"},
        "ä",
        [("spec", "Invalid value: \"ä\": spec in body should match '^\\w$'")],
    ),
    ({"type": "string", "maxLength": 2}, "äöü", [("spec", "Too long: may not be more than 2 bytes")]),
    (
        {"type": "string", "minLength": 2},
        "a",
        [("spec", 'Invalid value: "a": spec in body should be at least 2 chars long')],
    ),
    ({"type": "string", "pattern": "^a+$"}, "b", [("spec", "Invalid value: \"b\": spec in body should match '^a+$'")]),
    ({"type": "string", "enum": ["a", "b"]}, "c", [("spec", 'Unsupported value: "c": supported values: "a", "b"')]),
    ({"type": "integer", "enum": [1, 2]}, 3, [("spec", 'Unsupported value: 3: supported values: "1", "2"')]),
    (
        {"type": "array", "items": STRING, "maxItems": 1},
        ["a", "b"],
        [("spec", "Too many: 2: must have at most 1 item")],
    ),
    (
        {"type": "array", "items": STRING, "x-kubernetes-list-type": "set"},
        ["a", "a"],
        [("spec[1]", 'Duplicate value: "a"')],
    ),
    (
        {"type": "object", "minProperties": 1},
        {},
        [("spec", "Invalid value: 0: spec in body should have at least 1 properties")],
    ),
    (
        {"type": "string", "format": "date-time"},
        "now",
        [("spec", 'Invalid value: "now": spec in body must be of type date-time: "now"')],
    ),
    (
        {"type": "integer", "format": "int32"},
        2**31,
        [("<nil>", 'Invalid value: "": Checked value must be of type integer with format int32 in spec')],
    ),
    ({"x-kubernetes-int-or-string": True, "anyOf": [{"type": "integer"}, {"type": "string"}], "pattern": "^1$"}, 5, []),
    (
        {"type": "string", "not": {"enum": ["x"]}},
        "x",
        [("<nil>", 'Invalid value: "": "spec" must not validate the schema (not)')],
    ),
    (
        {"type": "string", "allOf": [{"minLength": 2}, {"pattern": "^b"}]},
        "ba",
        [],
    ),
    (
        {"type": "string", "anyOf": [{"minLength": 3}, {"pattern": "^b"}]},
        "a",
        [
            ("<nil>", 'Invalid value: "": "spec" must validate at least one schema (anyOf)'),
            ("spec", 'Invalid value: "a": spec in body should be at least 3 chars long'),
        ],
    ),
]


@pytest.mark.parametrize(("schema", "value", "wanted"), VALUES)
def test_invalid_values_are_reported_with_upstreams_message(
    schema: dict[str, Any], value: Any, wanted: list[tuple[str, str]]
) -> None:
    assert find_faults(schema, value) == wanted


def test_unchanged_invalid_values_are_accepted() -> None:
    ports = {
        "type": "array",
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name"],
        "items": {"type": "object", "properties": {"name": STRING, "port": {"type": "integer", "maximum": 10}}},
    }
    old = [{"name": "a", "port": 99}, {"name": "b", "port": 1}]
    assert find_faults(ports, [{"name": "b", "port": 2}, {"name": "a", "port": 99}], old) == []
    assert [field for field, _ in find_faults(ports, [{"name": "a", "port": 98}], old)] == ["spec[0].port"]
    assert [
        field
        for field, _ in find_faults({**ports, "x-kubernetes-list-type": "atomic"}, [{"name": "a", "port": 99}], old)
    ] == ["spec[0].port"]


@pytest.mark.parametrize(
    ("form", "good", "bad"),
    [
        ("date", "2024-02-29 0000-02-29", "2023-02-29 2024-2-9 24-02-29"),
        (
            "date-time",
            "2024-01-02T03:04:05Z 2024-01-02t03:04:05.123+01:00",
            "2024-01-02T24:00:00Z 2024-01-02 2024-01-02T03:04:05",
        ),
        ("duration", "1h30m -1.5h 0 PT1H 3days 5weeks", "soon 5 h 1x"),
        ("ipv4", "10.0.0.1 010.0.0.1 ::ffff:10.0.0.1", "::1 10.0.0 x"),
        ("ipv6", "::1 ::ffff:10.0.0.1", "10.0.0.1 fe80::1%eth0"),
        ("cidr", "10.0.0.0/8 10.0.0.1/8 ::/0", "10.0.0.1 10.0.0.0/33 10.0.0.0/255.0.0.0 a/8"),
        ("uuid", "123e4567-e89b-12d3-a456-426614174000 123E4567E89B12D3A456426614174000", "123"),
        ("byte", "aGk= aGkh", "? aGk aGk=="),
        ("email", "a@example.com A<a@b> a@[1]", "a a@ @b a@b@c"),
        (
            "uri",
            "https://example.com/ /x a:b * https://a:1/%20 urn:x https://[::1]/",
            "x :a https://a:b/ /%zz https://a|b/",
        ),
        ("hostname", "a example.com a-b bücher.example my-host.example.com", "my-other-host 10.0.0.1 a_b.com a.b. -a"),
        (
            "mac",
            "01:23:45:67:89:ab 01-23-45-67-89-ab 0123.4567.89ab 01:23:45:67:89:ab:cd:ef",
            "01:23-45:67:89:ab 01:23",
        ),
        ("isbn", "0321751043 978-0321751041", "0321751044 978-0321751042"),
        ("creditcard", "4111-1111-1111-1111", "4111-1111-1111-1112 1"),
        ("ssn", "123-45-6789", "123456789"),
        ("rgbcolor", "rgb(255,0,10)", "rgb(256,0,10)"),
        ("k8s-short-name", "a-b", "A a.b"),
        ("k8s-long-name", "a-b.c", "A.b a..b"),
    ],
)
def test_formats_of_strings(form: str, good: str, bad: str) -> None:
    """`good` and `bad` are values separated by spaces."""
    assert [value for value in good.split() if not has_format(form, value)] == []
    assert [value for value in bad.split() if has_format(form, value)] == []
    assert has_format("no-such-format", bad)


def test_embedded_objects_have_a_type_and_valid_metadata() -> None:
    embedded = {"type": "object", "x-kubernetes-embedded-resource": True, "x-kubernetes-preserve-unknown-fields": True}
    good = {"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "a-"}, "spec": {}}
    assert find_faults(embedded, good) == []
    assert find_faults(embedded, {"kind": "", "metadata": {"name": "a/b", "labels": {"a": "?"}}}) == [
        ("spec.apiVersion", "Required value"),
        ("spec.kind", 'Invalid value: "": must not be empty'),
        ("spec.metadata.name", "Invalid value: \"a/b\": may not contain '/'"),
        ("spec.metadata.labels", build_label_fault("?")),
    ]


def build_label_fault(value: str) -> str:
    (message,) = names.check_label_value(value)
    return f'Invalid value: "{value}": {message}'


OBJECT = {
    "spec": {"a": 1, "list": [{"n": "x", "v": 1}, {"n": "y", "v": 2}], "e.x/y": 3, "on": True},
    "status": {"conditions": [{"type": "Ready", "status": "True"}]},
}


@pytest.mark.parametrize(
    ("path", "found"),
    [
        (".spec.a", [1]),
        ("{.spec.a}", [1]),
        (".spec.none.below", []),
        (".spec.list[*].n", ["x", "y"]),
        (".spec.list[-1].v", [2]),
        (".spec.list[0:1].n", ["x"]),
        (".spec.list[].n", ["x"]),
        ('.status.conditions[?(@.type=="Ready")].status', ["True"]),
        (".spec.list[?(@.v>1)].n", ["y"]),
        (".spec.list[?(@.v!=1)].n", ["y"]),
        (".spec.e\\.x/y", [3]),
        (".spec['e.x/y']", [3]),
        ("..n", ["x", "y"]),
    ],
)
def test_values_at_json_paths(path: str, found: list[Any]) -> None:
    assert compile_path(path).find(OBJECT) == found


@pytest.mark.parametrize("path", [".spec[", ".a]b", ".spec[?(@.x=b)]", ".a[x]", ".a b"])
def test_invalid_json_paths_are_rejected(path: str) -> None:
    with pytest.raises(PathError):
        compile_path(path)


def test_field_names_of_json_paths() -> None:
    assert parse_field_names(".spec['a b'].c") == ("spec", "a b", "c")
    assert parse_field_names(".spec.list[0]") is parse_field_names("spec") is parse_field_names("") is None


def test_columns_end_before_the_first_invalid_path() -> None:
    paths = (".spec.a", ".spec.list[].n", ".spec[", ".spec.a")
    columns = CustomColumns([{"name": path, "type": "string", "jsonPath": path} for path in paths])
    assert [column.name for column in columns.columns] == ["Name", *paths[:2]]
    assert columns.cells({**OBJECT, "metadata": {"name": "n"}}, datetime.now(UTC)) == ["n", "1", "x"]


def test_cells_have_the_type_of_their_column() -> None:
    columns = CustomColumns(
        [
            {"name": kind, "type": kind, "jsonPath": path}
            for kind, path in (
                ("integer", ".spec.a"),
                ("integer", ".spec.on"),
                ("string", ".spec.on"),
                ("boolean", ".spec.on"),
                ("date", ".spec.a"),
                ("string", ".spec.list[0]"),
            )
        ]
    )
    now = datetime(2024, 1, 1, tzinfo=UTC)
    assert columns.cells({"metadata": {"name": "x"}, **OBJECT}, now) == [
        "x",
        1,
        None,
        "true",
        True,
        None,
        '{"n":"x","v":1}',
    ]


JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-5, 5) | st.text(CHARACTERS, max_size=3),
    lambda below: st.lists(below, max_size=3) | st.dictionaries(st.sampled_from("abcs"), below, max_size=3),
    max_leaves=12,
)
LEAVES = st.sampled_from(
    [
        STRING,
        {"type": "integer", "default": 3},
        {"type": "boolean", "nullable": True},
        {"x-kubernetes-int-or-string": True},
    ]
)
SCHEMAS = st.recursive(
    LEAVES,
    lambda below: st.one_of(
        st.builds(
            lambda p: {"type": "object", "properties": p}, st.dictionaries(st.sampled_from("abcs"), below, max_size=3)
        ),
        st.builds(lambda i: {"type": "array", "items": i}, below),
        st.builds(lambda a: {"type": "object", "additionalProperties": a}, below),
    ),
    max_leaves=8,
)


@given(SCHEMAS, JSON)
def test_pruning_and_defaults_are_idempotent(spec: dict[str, Any], value: Any) -> None:
    """Pruning and defaults change nothing the second time, and validation causes no internal error."""
    schema = of(spec)
    assert validate_schema(schema.raw, "s") == []
    obj = {"spec": value}
    schema.prune(obj)
    schema.apply_defaults(obj)
    again = {"spec": obj["spec"]} if "spec" in obj else {}
    assert schema.prune(again) == []
    schema.apply_defaults(again)
    assert again == obj
    schema.validate(obj)
    assert schema.validate(obj, obj) == []
