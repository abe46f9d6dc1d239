"""Field selectors: the operators `=`, `==` and `!=`, and values with escaped characters."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.selectors.fields import parse

POD = {"metadata.name": "web", "status.phase": "Running", "spec.nodeName": ""}


@pytest.mark.parametrize(
    ("text", "holds"),
    [
        ("", True),
        ("metadata.name=web", True),
        ("metadata.name==web", True),
        ("metadata.name!=web", False),
        ("metadata.name=web,status.phase!=Failed", True),
        ("metadata.name=web,status.phase=Failed", False),
        ("spec.nodeName=", True),
        ("spec.nodeName!=", False),
        ("absent=", True),
        ("metadata.name=web,", True),
    ],
)
def test_selectors_match(text: str, holds: bool) -> None:
    assert parse(text).matches(POD) is holds


@pytest.mark.parametrize("text", ["name", "=x", "a=b=c", "a=\\x", "a in (b)"])
def test_invalid_selectors_are_rejected(text: str) -> None:
    with pytest.raises(BadRequest, match="invalid selector"):
        parse(text)


@given(st.text(alphabet="ab,=\\ ", max_size=8))
def test_escaped_values_match(value: str) -> None:
    escaped = "".join("\\" + character if character in ",=\\" else character for character in value)
    assert parse(f"field={escaped},other!=x").matches({"field": value})
