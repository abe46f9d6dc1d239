"""Tests that YAML bodies have the same values as with Go's parser."""

from typing import Any

import pytest

from k8sfromscratch.api.encoding import yaml_body
from k8sfromscratch.api.errors import BadRequest


def read(text: str) -> Any:
    return yaml_body.parse(text.encode())[0]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("12:30:45", "12:30:45"),
        ("2024-01-01", "2024-01-01"),
        ("2024-01-01T00:00:00Z", "2024-01-01T00:00:00Z"),
        ("1.2.3", "1.2.3"),
        ("[y, Yes, ON, true, n, off, False]", [True, True, True, True, False, False, False]),
        ("[yEs, 'on', \"no\", !!str off]", ["yEs", "on", "no", "off"]),
        ("[null, ~, '', Null, nULL]", [None, None, "", None, "nULL"]),
        ("[0755, 0o17, 0x1F, 0b11, +5, -5, 1_000, 08]", [493, 15, 31, 3, 5, -5, 1000, 8]),
        ("[1.0, 1e3, .5, -.5e1, 1., 1e999]", [1, 1000, 0.5, -5, 1, "1e999"]),
        ("[9223372036854775808, 18446744073709551616]", [9.223372036854775808e18, 1.8446744073709552e19]),
        ("!!binary aGk=", "hi"),
        ("!!float 3", 3),
        ("!mine 3", "3"),
        (
            "{on: 1, 8080: a, 1.5: b, 1e6: c, null-ish: d}",
            {"true": 1, "8080": "a", "1.5": "b", "1e+06": "c", "null-ish": "d"},
        ),
        ("{1e39: a, -1e308: b, .nan: c, 1e-46: d}", {".inf": "a", "-.inf": "b", ".nan": "c", "0": "d"}),
        ("a: &x {b: 1}\nc: *x", {"a": {"b": 1}, "c": {"b": 1}}),
        ("a: &x {b: 1, c: 2}\nd: {<<: *x, c: 3}", {"a": {"b": 1, "c": 2}, "d": {"b": 1, "c": 3}}),
        ("{<<: [{a: 1}, {a: 2, b: 2}]}", {"a": 1, "b": 2}),
        ('{"<<": 1}', {"<<": 1}),
        ("a: 1\n---\nb: 2", {"a": 1}),
        ("# nothing", None),
        ("", None),
    ],
)
def test_values_are_equal_to_those_of_gos_parser(text: str, value: Any) -> None:
    found = read(text)
    assert found == value
    assert repr(found) == repr(value)  # 1 differs from 1.0 and True


def test_aliases_are_copies() -> None:
    found = read("a: &x {b: 1}\nc: *x")
    found["a"]["b"] = 2
    assert found["c"] == {"b": 1}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a: 1\nb: c: d", "yaml: line 2: mapping values are not allowed in this context"),
        (".nan", "json: unsupported value: NaN"),
        ("a: *x", "yaml: unknown anchor 'x' referenced"),
        ("a: &x [*x]", "yaml: anchor 'x' value contains itself"),
        ("!!int x", "yaml: cannot decode !!str `x` as a !!int"),
        ("!!binary '?'", "yaml: !!binary value contains invalid base64 data"),
        ("{[a]: b}", "yaml: invalid map key: only scalars can be keys"),
        ("{~: b}", "yaml: unsupported map key: <nil>"),
        ("{<<: 1}", "yaml: map merge requires map or sequence of maps as the value"),
        ("[" * 300 + "]" * 300, "yaml: exceeded max depth of 254"),
    ],
)
def test_error_messages_are_equal_to_gos(text: str, message: str) -> None:
    with pytest.raises(BadRequest) as caught:
        read(text)
    assert caught.value.message == f"error converting YAML to JSON: {message}"


def test_aliases_cannot_multiply_without_limit() -> None:
    lines = ["a0: &a0 [x, x, x, x, x, x, x, x, x]"]
    lines += [f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]" for n in range(1, 12)]
    with pytest.raises(BadRequest, match="document contains excessive aliasing"):
        read("\n".join(lines))


def test_duplicate_keys_are_reported_and_the_last_value_remains() -> None:
    value, doubled = yaml_body.parse(b"a: 1\nb: {c: 1, c: 2}\na: 3\n")
    assert value == {"a": 3, "b": {"c": 2}}
    assert doubled == ['line 2: key "c" already set in map', 'line 3: key "a" already set in map']
