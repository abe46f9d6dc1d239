"""Every parser of YAML limits what aliases expand to."""

from collections.abc import Callable

import pytest
import yaml

from k8sfromscratch.api.encoding import yaml_body, yaml_limits
from k8sfromscratch.api.errors import BadRequest

TEXT = "x" * 100_000
PARSERS = pytest.mark.parametrize("parse", [lambda body: yaml_body.parse(body)[0], yaml_limits.load])


def repeat(item: str, times: int) -> str:
    return f"[{', '.join([item] * times)}]"


@PARSERS
@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"a: &a {TEXT}\nb: {repeat('*a', 40)}", "excessive aliasing"),
        (f"a: &a {TEXT}\nb: {repeat('{*a : 1}', 40)}", "excessive aliasing"),
        (f"a: &a {{? {TEXT} : 1}}\nb: {repeat('{<<: *a}', 40)}", "excessive aliasing"),
        (f"a: &a {TEXT}\nb: &b {repeat('*a', 7)}\nc: {repeat('*b', 7)}", "excessive aliasing"),
        (f"a: &a {'[' * 200}{']' * 200}\nb: {'[' * 200}*a{']' * 200}", "exceeded max depth"),
        ("a: &a [*a]", "contains itself"),
    ],
    ids=["values", "keys", "merged maps", "two levels", "depth", "cycle"],
)
def test_aliases_are_limited(parse: Callable[[bytes], object], text: str, message: str) -> None:
    with pytest.raises((BadRequest, yaml.YAMLError), match=message):
        parse(text.encode())


@PARSERS
def test_aliases_below_the_limit_are_expanded(parse: Callable[[bytes], object]) -> None:
    assert parse(f"&k a: &a {TEXT}\nb: {repeat('*a', 20)}\nc: *k".encode()) == {"a": TEXT, "b": [TEXT] * 20, "c": "a"}


def test_a_very_long_number_is_text() -> None:
    assert yaml_body.parse(b"1" * 5000) == ("1" * 5000, [])
