"""JSON Patch: the examples of RFC 6902, and invalid patches."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.errors import ApiError, BadRequest, Invalid, RequestEntityTooLarge
from k8sfromscratch.core.patch.json_patch import OPERATIONS_MAX, apply_json_patch
from k8sfromscratch.core.patch.values import is_equal

# (document, patch, result), RFC 6902 Appendix A
EXAMPLES = [
    ({"foo": "bar"}, [{"op": "add", "path": "/baz", "value": "qux"}], {"baz": "qux", "foo": "bar"}),
    ({"foo": ["bar", "baz"]}, [{"op": "add", "path": "/foo/1", "value": "qux"}], {"foo": ["bar", "qux", "baz"]}),
    ({"baz": "qux", "foo": "bar"}, [{"op": "remove", "path": "/baz"}], {"foo": "bar"}),
    ({"foo": ["bar", "qux", "baz"]}, [{"op": "remove", "path": "/foo/1"}], {"foo": ["bar", "baz"]}),
    ({"baz": "qux", "foo": "bar"}, [{"op": "replace", "path": "/baz", "value": "boo"}], {"baz": "boo", "foo": "bar"}),
    (
        {"foo": {"bar": "baz", "waldo": "fred"}, "qux": {"corge": "grault"}},
        [{"op": "move", "from": "/foo/waldo", "path": "/qux/thud"}],
        {"foo": {"bar": "baz"}, "qux": {"corge": "grault", "thud": "fred"}},
    ),
    (
        {"foo": ["all", "grass", "cows", "eat"]},
        [{"op": "move", "from": "/foo/1", "path": "/foo/3"}],
        {"foo": ["all", "cows", "eat", "grass"]},
    ),
    (
        {"baz": "qux", "foo": ["a", 2, "c"]},
        [{"op": "test", "path": "/baz", "value": "qux"}, {"op": "test", "path": "/foo/1", "value": 2}],
        None,
    ),
    (
        {"foo": "bar"},
        [{"op": "add", "path": "/child", "value": {"grandchild": {}}}],
        {"foo": "bar", "child": {"grandchild": {}}},
    ),
    ({"foo": "bar"}, [{"op": "add", "path": "/baz", "value": "qux", "xyz": 123}], {"foo": "bar", "baz": "qux"}),
    ({"/": 9, "~1": 10}, [{"op": "test", "path": "/~01", "value": 10}], None),
    ({"foo": ["bar"]}, [{"op": "add", "path": "/foo/-", "value": ["abc", "def"]}], {"foo": ["bar", ["abc", "def"]]}),
    ({"a": 1}, [{"op": "copy", "from": "/a", "path": "/b"}], {"a": 1, "b": 1}),
]
BEYOND_THE_RFC = [
    ({"a": 1}, [{"op": "replace", "path": "/x", "value": 1}], {"a": 1, "x": 1}),
    ({"a": 1}, [{"op": "copy", "from": "/x", "path": "/y"}], {"a": 1, "y": None}),
    ({"a": 1}, [{"op": "add", "path": "ignored/x", "value": 1}], {"a": 1, "x": 1}),
]
"""Recorded from kube-apiserver 1.34.3."""


@pytest.mark.parametrize(("document", "patch", "result"), EXAMPLES + BEYOND_THE_RFC)
def test_examples_of_the_rfc_and_of_upstream(document, patch, result):
    before = json.dumps(document)
    assert apply_json_patch(document, patch) == (document if result is None else result)
    assert json.dumps(document) == before, "the function changed its argument"


@pytest.mark.parametrize(
    "patch",
    [
        [{"op": "test", "path": "/a", "value": 2}],
        [{"op": "test", "path": "/a", "value": True}],
        [{"op": "test", "path": "/a", "value": "1"}],
        [{"op": "remove", "path": "/x"}],
        [{"op": "replace", "path": "/x/y", "value": 1}],
        [{"op": "replace", "path": "/l/2", "value": 1}],
        [{"op": "replace", "path": "", "value": {"b": 2}}],
        [{"op": "add", "path": "/x/y", "value": 1}],
        [{"op": "add", "path": "/l/4", "value": 1}],
        [{"op": "add", "path": "/l/-4", "value": 1}],
        [{"op": "remove", "path": "/l/-"}],
        [{"op": "add", "path": "/a/b", "value": 1}],
        [{"op": "move", "from": "/m", "path": "/m/n"}],
        [{"op": "copy", "from": "/x/z", "path": "/y"}],
    ],
)
def test_inapplicable_operations_are_invalid(patch):
    with pytest.raises(Invalid) as caught:
        apply_json_patch({"a": 1, "l": [1, 2], "m": {"n": 1}}, patch)
    assert caught.value.details["causes"][0]["reason"] == "UnexpectedServerResponse"


@pytest.mark.parametrize(
    "patch",
    [
        None,
        {},
        "x",
    ],
)
def test_patches_that_are_not_arrays_are_bad_requests(patch):
    with pytest.raises(BadRequest):
        apply_json_patch({"a": 1}, patch)


@pytest.mark.parametrize(
    "operation",
    [
        1,
        {},
        {"op": "jump", "path": "/a"},
        {"op": "add", "path": "a", "value": 1},
        {"op": "copy", "path": "/a"},
    ],
)
def test_malformed_operations_are_invalid(operation):
    with pytest.raises(Invalid, match="rejected our request due to an error in our request"):
        apply_json_patch({"a": 1}, [operation])


def test_large_patches_are_rejected():
    with pytest.raises(RequestEntityTooLarge):
        apply_json_patch({}, [{"op": "test", "path": "", "value": {}}] * (OPERATIONS_MAX + 1))
    doubling = [{"op": "add", "path": "/a", "value": [1] * 10}] + [{"op": "copy", "from": "/a", "path": "/a/-"}] * 40
    with pytest.raises(RequestEntityTooLarge):
        apply_json_patch({}, doubling)


JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-5, 5) | st.text("ab~/", max_size=3),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text("ab~/-0", max_size=2), inner, max_size=3),
)
POINTER = st.lists(st.sampled_from(["a", "b", "0", "1", "-", "~0", "~1", ""]), max_size=3).map(
    lambda parts: "".join("/" + part for part in parts)
)
OPERATION = st.fixed_dictionaries(
    {
        "op": st.sampled_from(["add", "remove", "replace", "move", "copy", "test"]),
        "path": POINTER,
        "from": POINTER,
        "value": JSON,
    },
)


@given(st.dictionaries(st.text("ab~/", max_size=2), JSON, max_size=3), st.lists(OPERATION, max_size=5))
def test_any_patch_returns_json_or_an_api_error(document, patch):
    before = json.dumps([document, patch])
    try:
        json.dumps(apply_json_patch(document, patch))
    except ApiError as error:
        assert error.http_code in (400, 422)
    assert json.dumps([document, patch]) == before


@given(st.dictionaries(st.text("ab", max_size=2), JSON), JSON)
def test_operation_test_finds_an_added_value(document, value):
    patch = [{"op": "add", "path": "/k", "value": value}, {"op": "test", "path": "/k", "value": value}]
    assert is_equal(apply_json_patch(document, patch), {**document, "k": value})


def test_copies_of_long_texts_count_with_their_bytes():
    with pytest.raises(RequestEntityTooLarge, match="copy more than"):
        apply_json_patch({"a": "x" * 100_000, "b": []}, [{"op": "copy", "from": "/a", "path": "/b/-"}] * 40)


def test_moves_cannot_nest_a_value_without_limit():
    wrap = [
        {"op": "add", "path": "/b", "value": {}},
        {"op": "move", "from": "/a", "path": "/b/a"},
        {"op": "move", "from": "/b", "path": "/a"},
    ]
    with pytest.raises(BadRequest, match="max depth"):
        apply_json_patch({"a": 1}, wrap * 2000)
