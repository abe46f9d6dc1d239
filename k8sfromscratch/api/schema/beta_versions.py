"""The resources and schemas of the beta versions of `resource.k8s.io`, which `--runtime-config` turns on.

    v1         {name: gpu-0, attributes: {…}}            {name: gpu, exactly: {deviceClassName: example.com}}
    v1beta2    the same types as in v1
    v1beta1    {name: gpu-0, basic: {attributes: {…}}}   {name: gpu, deviceClassName: example.com}

These are a device in a ResourceSlice, and a request in a ResourceClaim or ResourceClaimTemplate. v1beta1 has no
DeviceTaintRules.

The schemas are derived from those of v1. There are no protobuf messages. Most servers never need this module, so
`decode` and others import it in the functions that use it.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from k8sfromscratch.api import registry
from k8sfromscratch.api.schema import data as schema_data

V1BETA1, V1BETA2 = "resource.k8s.io/v1beta1", "resource.k8s.io/v1beta2"
_STABLE = tuple(resource for resource in registry.RESOURCES if resource.group == "resource.k8s.io")
RESOURCES = (
    *(replace(resource, version="v1beta2") for resource in _STABLE),
    *(replace(resource, version="v1beta1") for resource in _STABLE if resource != registry.DEVICE_TAINT_RULES),
)

_PACKAGE = "io.k8s.api.resource."
_V1, _BETA_1 = f"{_PACKAGE}v1.", f"{_PACKAGE}v1beta1."
_DEVICE, _BASIC, _REQUEST = f"{_BETA_1}Device", f"{_BETA_1}BasicDevice", f"{_BETA_1}DeviceRequest"


@cache
def load_definition_names() -> Mapping[tuple[str, str], str]:
    """Returns the names of definitions by (apiVersion, kind)."""
    return {
        (resource.api_version, kind): f"{_PACKAGE}{resource.version}.{kind}"
        for resource in RESOURCES
        for kind in (resource.kind, resource.list_kind)
    }


@cache
def load_structures() -> Mapping[str, Mapping[str, Any]]:
    """Returns the schemas by the names of their definitions."""
    stable = {name: schema for name, schema in schema_data.load_structures().items() if name.startswith(_V1)}
    derived = {
        name.replace(_V1, f"{_PACKAGE}{version}."): _rename(schema, version)
        for version in ("v1beta1", "v1beta2")
        for name, schema in stable.items()
    }
    device, request = derived[_DEVICE], derived[_REQUEST]
    exact = derived.pop(f"{_BETA_1}ExactDeviceRequest")
    fields = dict(device["properties"])
    derived[_DEVICE] = {**device, "properties": {"name": fields.pop("name"), "basic": {"$ref": _BASIC}}}
    derived[_BASIC] = {"type": "object", "properties": fields}
    fields = {**request["properties"], **exact["properties"]}
    del fields["exactly"]
    derived[_REQUEST] = {**request, "properties": fields}
    return derived


def _rename(schema: Any, version: str) -> Any:
    """Replaces v1 in the references of a schema, and in the kind that it describes."""
    if isinstance(schema, list):
        return [_rename(item, version) for item in schema]
    if not isinstance(schema, dict):
        return schema
    renamed = {key: _rename(value, version) for key, value in schema.items()}
    if isinstance(schema.get("$ref"), str):
        renamed["$ref"] = schema["$ref"].replace(_V1, f"{_PACKAGE}{version}.")
    if schema.get("group") == "resource.k8s.io" and "version" in schema:
        renamed["version"] = version
    return renamed


@cache
def load_descriptions() -> Mapping[str, tuple[str, Mapping[str, str]]]:
    """Returns (description, descriptions of the properties) by the names of the definitions."""
    stable = schema_data.load_descriptions()
    derived = {
        name: stable[name.replace(f"{_PACKAGE}{version}.", _V1)]
        for version in ("v1beta1", "v1beta2")
        for name in load_structures()
        if name.startswith(f"{_PACKAGE}{version}.") and name != _BASIC
    }
    text, fields = derived[_DEVICE]
    derived[_DEVICE] = (text, {"name": fields["name"], "basic": "The properties of the device."})
    derived[_BASIC] = ("The properties of a device.", {name: of for name, of in fields.items() if name != "name"})
    text, fields = derived[_REQUEST]
    exact = stable[f"{_V1}ExactDeviceRequest"][1]
    derived[_REQUEST] = (text, {name: of for name, of in {**fields, **exact}.items() if name != "exactly"})
    return derived
