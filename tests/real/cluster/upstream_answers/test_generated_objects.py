"""Valid objects in which every field of every stored kind occurs. kube-apiserver 1.34.3 has accepted them, and its answers
are recorded.

Our apiserver stores each object like upstream, and equally from JSON and from protobuf. An update with the object that a
client has read changes nothing.
"""

import asyncio
import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

import orjson
import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.schema.data import load_disabled_fields
from k8sfromscratch.api.schema.decode import field_schema
from tests.support.cluster.upstream_answers.generated_objects import (
    Api,
    RejectedError,
    play,
)
from tests.support.recorded import generated
from tests.support.recorded.deviations import Deviations
from tests.support.recorded.generated import (
    Generated,
    load_objects,
    load_seeds,
    path_of,
    resource_of,
    without_volatile,
)
from tests.support.recorded.object_generator import fields_below, fields_in

OBJECTS_MIN = 1000
NEVER_STORED = {
    "ObjectMeta": {"deletionGracePeriodSeconds", "deletionTimestamp", "managedFields", "selfLink"},  # set by the server
    "CertificateSigningRequestSpec": {"extra"},  # set by the server
    "NodeSpec": {"configSource"},  # removed in 1.24
    "NodeStatus": {"config"},
    "CSINode": {"status"},  # the feature gate of its only field is off
    "TypedObjectReference": {"namespace"},  # its feature gate is off
    "ExactDeviceRequest": {"adminAccess"},  # needs a label of the namespace
    "CustomResourceDefinitionSpec": {"preserveUnknownFields"},  # only false is valid
    "EphemeralContainer": {  # invalid
        "lifecycle", "livenessProbe", "ports", "readinessProbe", "resizePolicy", "restartPolicy", "restartPolicyRules", "startupProbe",
    },
    "JSONSchemaProps": {  # invalid
        "$ref", "$schema", "additionalItems", "definitions", "dependencies", "id", "patternProperties", "uniqueItems",
    },
}  # fmt: skip
"""Fields that no stored object has, by definition."""
KINDS_NOT_STORED = {
    "Binding", "ComponentStatus", "LocalSubjectAccessReview", "SelfSubjectAccessReview", "SelfSubjectReview",
    "SelfSubjectRulesReview", "SubjectAccessReview", "TokenReview",
}  # fmt: skip

_DEVIATIONS = Deviations.load(generated.RECORDED / "object_deviations.yaml")
_MASKS = (
    (re.compile(r"\bkube-api-access-\w{5}\b"), "kube-api-access-*"),
    (re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "<uid>"),
    (re.compile(r"10\.(9[6-9]|10\d|11[01])\.\d+\.\d+"), "<cluster ip>"),
)


@cache
def objects() -> Mapping[str, list[Generated]]:
    by_kind: dict[str, list[Generated]] = {}
    for obj in load_objects():
        by_kind.setdefault(obj.kind, []).append(obj)
    return by_kind


def comparable(value: Any, sent: str, key: str = "") -> Any:
    """Replaces values that differ each time."""
    match value:
        case dict():
            return {name: comparable(one, sent, name) for name, one in value.items()}
        case list():
            return [comparable(one, sent, key) for one in value]
        case str():
            for pattern, name in _MASKS:
                value = pattern.sub(name, value)
            return "<now>" if key.endswith("Time") and value not in sent else value
        case int() if key == "nodePort" and str(value) not in sent:
            return "<node port>"
    return value


@cache
def unexplained(kind: str) -> list[str]:
    """Stores all objects of a kind. Returns the differences from upstream that have no reason."""
    found: list[str] = []

    async def test(api: Api) -> None:
        base = load_seeds().base(kind)
        if kind == "PriorityLevelConfiguration":  # only this default object can have the type Exempt
            await api.remove(kind, {"metadata": {"name": "exempt"}})
        for obj in sorted(objects()[kind], key=lambda obj: obj.subresource):
            sent, theirs = orjson.dumps(obj.sent).decode(), {"code": 200, "object": {}}
            try:
                stored = await (update(api, obj, base) if obj.subresource else create(api, obj))
                ours = {"code": 200, "object": {}}
                if obj.answer is not None:
                    ours["object"] = comparable(without_volatile(stored), sent)
                    theirs["object"] = comparable(obj.answer, sent)
            except RejectedError as error:
                ours = {"code": error.args[0]}
            step = f"{kind}/{obj.subresource}".rstrip("/")
            found.extend(f"{difference}: {sent}" for difference in _DEVIATIONS.unexplained(step, theirs, ours))

    play(test)
    return found


async def create(api: Api, obj: Generated) -> Object:
    path = path_of(obj.kind)
    tried = [
        await api.send("POST", path, obj.sent, is_protobuf=is_protobuf, dryRun="All") for is_protobuf in (False, True)
    ]
    sent = orjson.dumps(obj.sent).decode()
    assert comparable(without_volatile(tried[0]), sent) == comparable(without_volatile(tried[1]), sent)
    created = await api.send("POST", path, obj.sent, fieldValidation="Strict")
    await write_back(api, f"{path}/{created['metadata']['name']}")
    await api.remove(obj.kind, created)
    return created


async def update(api: Api, obj: Generated, base: Object) -> Object:
    path = path_of(obj.kind)
    if obj.answer is None and "spec" in obj.sent:  # a handwritten status can need its own spec
        base = {**base, "spec": obj.sent["spec"]}
    created = await api.send("POST", path, base)
    try:
        return await update_created(api, obj, created)
    finally:
        await api.remove(obj.kind, created)


async def update_created(api: Api, obj: Generated, created: Object) -> Object:
    path = path_of(obj.kind, created["metadata"]["name"], obj.subresource)
    version = {"resourceVersion": created["metadata"]["resourceVersion"]}
    sent = {**obj.sent, "metadata": {**obj.sent["metadata"], **version}}
    tried = await api.send("PUT", path, sent, is_protobuf=True, dryRun="All")
    updated = await api.send("PUT", path, sent, fieldValidation="Strict")
    assert comparable(without_volatile(tried), "") == comparable(without_volatile(updated), "")
    await write_back(api, path)
    return updated


async def write_back(api: Api, path: str) -> None:
    await asyncio.sleep(1)  # of virtual time: the apiserver's own controllers change definitions and APIServices
    obj = await api.send("GET", path)
    for is_protobuf in (False, True):
        assert await api.send("PUT", path, obj, is_protobuf=is_protobuf) == obj


@pytest.mark.parametrize("kind", sorted(objects()))
def test_objects_are_stored_as_upstream_stores_them(kind: str) -> None:
    assert unexplained(kind) == []


def test_no_deviation_is_out_of_date() -> None:
    for kind in objects():
        unexplained(kind)
    assert _DEVIATIONS.stale() == []


def test_every_field_of_every_stored_kind_occurs() -> None:
    assert sum(map(len, objects().values())) >= OBJECTS_MIN
    assert {resource.kind for resource in RESOURCES} - KINDS_NOT_STORED == objects().keys()
    found = {
        field
        for kind, objs in objects().items()
        for obj in objs
        for field in fields_in(field_schema(resource_of(kind)), obj.sent)
    }
    for kind in objects():
        assert set(stored_fields(kind)) <= found


def stored_fields(kind: str) -> Iterator[tuple[str, str]]:
    disabled, left_out = load_disabled_fields(), set[tuple[str | int, ...]]()
    for path, field in fields_below(field_schema(resource_of(kind))):
        definition, name = field
        parts = definition.split(".")
        if name in disabled.get(".".join(parts[-3:]), ()) or name in NEVER_STORED.get(parts[-1], ()):
            left_out.add(path)
        if not any(path[: len(other)] == other for other in left_out):
            yield field
