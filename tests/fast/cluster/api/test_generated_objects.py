"""Tests JSON and protobuf with random objects in which every field of every built-in kind occurs."""

import base64
import random
from datetime import UTC, datetime

import orjson

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.encoding import protobuf_body
from k8sfromscratch.api.encoding.protobuf_encode import encode
from k8sfromscratch.api.registry import RESOURCES
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.compile import ALTERNATIVE_KEYWORD
from k8sfromscratch.api.times import format_micro_time, format_time
from tests.support.effort import choose

OBJECTS_PER_KIND = choose(3, search=20)
"""The first object has all fields."""
WITHOUT_FIELDS = "CustomResourceSubresourceStatus"


class Generator:
    """`seen` are the pairs (definition, field) that had a value other than zero."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.seen = set()
        self.defined = set()

    def struct(self, node, share, around=()):
        """Generates an object with this `share` of its fields.

        `around` are the definitions that contain this one, because schemas can contain schemas.
        """
        self.defined |= {(node.ref, name) for name in node.properties}
        obj = {}
        for name, child in node.properties.items():
            if self.random.random() < share and not self.repeats(child, (*around, node.ref)):
                obj[name] = self.value(child, share, (*around, node.ref))
                self.seen.add((node.ref, name))
        for kind in node.raw.get("x-kubernetes-group-version-kind", ()):
            # Protobuf does not contain the kind of an embedded object.
            obj |= {"apiVersion": f"{kind['group']}/{kind['version']}".lstrip("/"), "kind": kind["kind"]}
        return obj

    def repeats(self, node, around):
        inner = node.items or node.additional
        return around.count(node.ref or None) > 1 or (inner is not None and self.repeats(inner, around))

    def value(self, node, share, around):
        few = range(1 if share == 1 else self.random.randrange(3))
        if node.is_int_or_string:
            return self.random.choice([0, 80, "http", "50%"])
        if ALTERNATIVE_KEYWORD in node.raw and share < 1 and self.random.random() < 0.3:
            other = {"JSONSchemaPropsOrBool": self.random.random() < 0.5, "JSONSchemaPropsOrStringArray": ["a"]}
            return other.get(node.raw[ALTERNATIVE_KEYWORD], [{"type": "string"}])
        if node.is_struct:
            return self.struct(node, share, around)
        if node.go_type == WITHOUT_FIELDS:
            return {}
        match node.type, node.format:
            case "string", "date-time":
                return self.time(node)
            case "string", "byte":
                return base64.b64encode(self.random.randbytes(self.random.randrange(4))).decode()
            case "string", "quantity":
                return self.random.choice(["0", "1", "1500m", "1Gi"])
            case "string", _:
                return self.random.choice(["", "a", "Always", "ü\n"])
            case "integer", _:
                return self.random.choice([0, 1, -1, 2**31 - 1])
            case "number", _:
                return self.random.choice([0, 0.5])
            case "boolean", _:
                return self.random.random() < 0.5
            case "array", _:
                return [self.value(node.items, share, around) for _ in few]
            case _ if node.additional is not None:
                return {f"k{index}": self.value(node.additional, share, around) for index in few}
            case _:
                return {"free": [0, "", None, {}]}

    def time(self, node):
        moment = datetime.fromtimestamp(self.random.randrange(2**31), UTC)
        return format_micro_time(moment) if node.go_type == "MicroTime" else format_time(moment)


def complete(resource, value):
    """Completes a body like the apiserver."""
    obj, warnings = schema.check(resource, value, field_validation="Strict", complete=True)
    assert warnings == []
    set_defaults(resource, obj)
    return obj


def test_json_and_protobuf_give_the_same_object_and_a_second_write_changes_nothing() -> None:
    generator, count = Generator(seed=1), 0
    for resource in RESOURCES:
        names = {"apiVersion": resource.api_version, "kind": resource.kind}
        for index in range(OBJECTS_PER_KIND):
            share = 1 if index == 0 else 0.5
            sent = {**generator.struct(schema.field_schema(resource), share), **names}
            found = complete(resource, orjson.loads(orjson.dumps(sent)))
            assert complete(resource, orjson.loads(orjson.dumps(found))) == found
            assert complete(resource, protobuf_body.decode(encode(sent))) == found
            assert complete(resource, protobuf_body.decode(encode(found))) == found
            count += 1
    assert count >= 50 * OBJECTS_PER_KIND
    assert generator.defined == generator.seen
