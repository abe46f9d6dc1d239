"""YAML text has the bytes that upstream's apiserver sends, and a parser reads the same values from it."""

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.encoding.yaml_body import parse
from k8sfromscratch.api.encoding.yaml_text import to_yaml
from tests.support.characters import CHARACTERS


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({"b": ["x", {"c": 1, "a": {}}], "a": []}, "a: []\nb:\n- x\n- a: {}\n  c: 1\n"),
        (dict.fromkeys(["a10", "a2", "f:k", ".", "B"], 0), ".: 0\nB: 0\na2: 0\na10: 0\nf:k: 0\n"),
        (["", "1", "true", "on", "1.5", "null", "~"], '- ""\n- "1"\n- "true"\n- "on"\n- "1.5"\n- "null"\n- "~"\n'),
        (["2026-01-02T03:04:05Z", "2026-01-02", "12:30"], '- "2026-01-02T03:04:05Z"\n- "2026-01-02"\n- "12:30"\n'),
        (["*", "a: b", "ü <&>", "10.0.0.1"], "- '*'\n- 'a: b'\n- ü <&>\n- 10.0.0.1\n"),
        ({"a": "x\ny\n"}, "a: |\n  x\n  y\n"),
        ({"a": "word " * 50 + "end"}, "a: " + "word " * 50 + "end\n"),
        ([0, -1, 0.5, True, None], "- 0\n- -1\n- 0.5\n- true\n- null\n"),
    ],
)
def test_text(value, expected):
    assert to_yaml(value).decode() == expected


VALUES = st.recursive(
    st.text(CHARACTERS) | st.integers(-(2**63), 2**63 - 1) | st.booleans() | st.none(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(CHARACTERS), inner, max_size=3),
    max_leaves=8,
)


@given(VALUES)
def test_a_parser_reads_the_same_values(value):
    text = to_yaml({"value": value})
    assert yaml.safe_load(text) == {"value": value}
    assert parse(text)[0] == {"value": value}


def test_keys_with_thousands_of_digits_are_sorted() -> None:
    text = to_yaml({"1" * 5000 + "b": 1, "1" * 5000 + "a": 2})
    assert text.index(b"a") < text.index(b"b")
