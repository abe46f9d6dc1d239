"""Tests that the data files of the served Kubernetes release match the schemas:

protobuf field numbers and disabled fields.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import k8sfromscratch.api
from k8sfromscratch.api import registry
from k8sfromscratch.api.schema import beta_versions
from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema.decode import check

_FOLDER = Path(k8sfromscratch.api.__file__).parent
_MESSAGES: Mapping[str, list[list[str]]] = {
    line.split()[0]: [field.split(":") for field in line.split()[1:]]
    for line in (_FOLDER / "protobuf_fields.txt").read_text().splitlines()
}
_NOT_IN_PROTOBUF = ("io.k8s.apimachinery.pkg.version.",)
"""The server rejects protobuf bodies with these types."""
_SCALARS: Mapping[tuple[str, str], set[str]] = {
    ("string", ""): {"string"},
    ("string", "date-time"): {"Time", "MicroTime"},
    ("string", "byte"): {"bytes"},
    ("string", "quantity"): {"Quantity"},
    ("boolean", ""): {"bool"},
    ("integer", "int32"): {"int"},
    ("integer", "int64"): {"int"},
    ("number", "double"): {"double"},
    ("object", ""): {"RawExtension", "FieldsV1", "Duration"},
}


def message_name(definition: str) -> str:
    return ".".join(definition.split(".")[-3:])


def json_fields(message: str) -> Iterator[tuple[str, str]]:
    """Yields the name and the type of each field in JSON.

    Fields of an embedded message belong to the message around it.
    """
    for _, name, kind in _MESSAGES[message]:
        if name:
            yield name, kind
        else:
            yield from json_fields(kind)


def fits(schema: Mapping[str, Any], kind: str) -> bool:
    """Returns whether a protobuf type can contain the values of a schema."""
    kind = kind.removeprefix("*").removesuffix("?")
    if "$ref" in schema:
        if kind in (message_name(schema["$ref"]), schema["$ref"].rpartition(".")[2]):
            return True
        schema = schema_data.load_structures()[schema["$ref"]]
    if schema.get("x-kubernetes-int-or-string"):
        return kind == "IntOrString"
    if schema.get("type") == "array":
        return kind == "Strings" or (kind.startswith("[]") and fits(schema["items"], kind[2:]))
    if "additionalProperties" in schema:
        return kind.startswith("{}") and fits(schema["additionalProperties"], kind[2:])
    return kind in _SCALARS.get((schema.get("type", "object"), schema.get("format", "")), ())


def test_every_field_has_a_protobuf_number() -> None:
    for definition, schema in schema_data.load_structures().items():
        if "properties" not in schema or definition.startswith(_NOT_IN_PROTOBUF):
            continue
        properties = schema["properties"]
        fields = dict(json_fields(message_name(definition)))
        is_kind = {"apiVersion", "kind"} <= properties.keys() and not {"apiVersion", "kind"} & fields.keys()
        assert set(fields) == set(properties) - ({"apiVersion", "kind"} if is_kind else set()), definition
        assert [name for name, kind in fields.items() if not fits(properties[name], kind)] == [], definition


def test_numbers_are_unique_and_messages_are_known() -> None:
    for message, fields in _MESSAGES.items():
        numbers = [number for number, _, _ in fields]
        assert len(numbers) == len(set(numbers)), message
        used = {kind.lstrip("*[]{}") for _, _, kind in fields}
        assert {kind for kind in used if "." in kind} <= _MESSAGES.keys(), message


def test_disabled_fields_exist_in_the_schemas() -> None:
    structures = {**schema_data.load_structures(), **beta_versions.load_structures()}
    known = {message_name(name): schema.get("properties", {}) for name, schema in structures.items()}
    for type_name, fields in schema_data.load_disabled_fields().items():
        assert set(fields) <= known[type_name].keys(), type_name


def test_disabled_fields_are_accepted_and_dropped() -> None:
    container = {"name": "c", "image": "i", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    volume = {"name": "v", "emptyDir": {"sizeLimit": "1Gi"}}
    expected = {"containers": [container], "volumes": [volume]}
    sent = {
        "containers": [
            {**container, "volumeMounts": [{**container["volumeMounts"][0], "bindMountOptions": ["noexec"]}]}
        ],
        "volumes": [{**volume, "emptyDir": {**volume["emptyDir"], "mode": 511}}],
        "schedulingGroup": {"podGroupName": "g"},
    }
    obj, warnings = check(registry.PODS, {"metadata": {"name": "p"}, "spec": sent}, field_validation="Strict")
    assert (obj["spec"], warnings) == (expected, [])
    job, _ = check(registry.JOBS, {"spec": {"template": {"spec": sent}, "scheduling": {}}})
    assert job["spec"] == {"template": {"spec": expected}}
