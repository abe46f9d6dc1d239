"""The indentation in parts has the bytes of orjson's, and the bound for the size of a result holds."""

from typing import Any

import orjson
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from k8sfromscratch.api.encoding import json_indent

TEXTS = st.text('a \\"{}[],:\n\0\1é', max_size=8)
SCALARS = st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.floats(allow_nan=False) | TEXTS
VALUES = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3))


@given(VALUES, st.sampled_from([0, 2]))
@example({"\\": ['\\"', "{}", [], {}, [[]], "\\\\", 1e-7]}, 2)
def test_the_parts_equal_the_whole_result(value: Any, depth: int) -> None:
    encoded = orjson.dumps(value)
    with pytest.MonkeyPatch.context() as patching:
        patching.setattr(json_indent, "PART_BYTES", 5)
        assert b"".join(json_indent.indent_in_parts(encoded, depth)) == json_indent.indent_whole(encoded, depth)


@pytest.mark.parametrize(("depth", "count", "is_small"), [(1, 50_000, True), (250, 3000, True), (250, 6000, False)])
def test_only_a_small_result_is_built_at_once(depth: int, count: int, is_small: bool) -> None:
    encoded = b"[" * depth + b",".join([b"0"] * count) + b"]" * depth
    assert json_indent.has_small_result(encoded) == is_small
    assert (len(json_indent.indent_whole(encoded)) <= json_indent.WHOLE_BYTES_MAX) == is_small
