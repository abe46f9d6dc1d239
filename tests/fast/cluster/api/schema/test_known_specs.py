"""Tests of KnownSpecs: a known spec gives the same result, its own copy, and the same errors for other fields."""

from typing import Any

import orjson
import pytest

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema import known_specs as module
from k8sfromscratch.api.schema.known_specs import KnownSpecs, encode_spec
from k8sfromscratch.common.result_cache import BYTES_MAX

Object = dict[str, Any]


def build_pod(**fields: Any) -> Object:
    container = {"name": "c", "image": "i", "args": [], "resources": {"limits": {"cpu": "1"}}}
    return {"metadata": {"name": "a"}, "spec": {"containers": [container], "tolerations": []}, **fields}


def decode(pod: Object) -> tuple[Object, list[str]]:
    return schema.decode(PODS, orjson.dumps(pod), complete=True)


def complete(pod: Object) -> Object:
    obj, _ = decode(pod)
    set_defaults(PODS, obj)
    return obj


def test_a_known_spec_gives_the_same_object_that_the_caller_may_change() -> None:
    first = complete(build_pod())
    expected = orjson.dumps(first)
    first["spec"]["containers"][0]["resources"]["limits"]["cpu"] = "2"
    second = complete(build_pod())
    assert orjson.dumps(second) == expected
    assert second["spec"]["containers"][0]["resources"] == {"limits": {"cpu": "1"}, "requests": {"cpu": "1"}}


def test_other_fields_are_checked_with_a_known_spec() -> None:
    decode(build_pod())
    assert decode(build_pod(metadata={"name": "a", "wrong": 1}))[1] == ['unknown field "metadata.wrong"']
    with pytest.raises(BadRequest, match="metadata"):
        decode(build_pod(metadata={"name": 1}))


def test_each_request_with_an_unknown_field_in_its_spec_gets_a_warning() -> None:
    pod = build_pod(spec={"containers": [], "wrong": 1})
    for _ in range(3):
        obj, warnings = decode(pod)
        assert (obj["spec"], warnings) == ({"containers": []}, ['unknown field "spec.wrong"'])


def test_values_that_are_equal_only_in_python_are_different_specs() -> None:
    decode(build_pod(spec={"containers": [], "hostNetwork": True}))
    with pytest.raises(BadRequest, match="hostNetwork"):
        decode(build_pod(spec={"containers": [], "hostNetwork": 1}))


def test_the_memory_is_limited() -> None:
    known = KnownSpecs()
    for number in range(3000):
        known.store(b"%d" % number, "x" * 1024)
        assert known.find(b"%d" % number) == "x" * 1024
        assert sum(map(len, known._completed.values())) <= module.TOTAL_BYTES_MAX
    known.store(b"x" * (BYTES_MAX + 1), {})
    assert known.find(b"x" * (BYTES_MAX + 1)) is None


def test_a_spec_that_json_cannot_represent_has_no_key() -> None:
    assert [encode_spec(value) for value in ({"spec": 1 << 70}, {"spec": None}, {}, [], None)] == [b""] * 5
    known = KnownSpecs()
    known.store(b"", {"a": 1})
    assert known.find(b"") is None
