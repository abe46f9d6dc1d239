"""One version of a CustomResourceDefinition, with its schema, columns and scale paths.

    parse_versions(definition)      the versions of an established definition

With the conversion strategy None, only the apiVersion of objects differs between versions (`from_stored`). With the
strategy Webhook, `stored` is the requested version itself, and `components.apiserver.custom.conversion` converts the
objects that the store returns.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import Any

import orjson

from k8sfromscratch.api.columns.custom import CustomColumns
from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.custom_resources.jsonpath import parse_field_names
from k8sfromscratch.api.custom_resources.structural import StructuralSchema
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.api.selectors.field_reader import FieldReader
from k8sfromscratch.api.validation.field import NOWHERE
from k8sfromscratch.api.version_order import rank_version
from k8sfromscratch.components.apiserver.decisions.condition_types import TERMINATING
from k8sfromscratch.components.apiserver.decisions.rules import Rules
from k8sfromscratch.components.apiserver.decisions.scale_paths import ScalePaths, find_scale_faults

_PREVENT_RULES = frozenset(
    {
        "FieldValueNotSupported",
        "FieldValueRequired",
        "FieldValueTooLong",
        "FieldValueTooMany",
        "FieldValueTypeInvalid",
    }
)
"""Reasons of other faults that prevent the evaluation of CEL rules, or would make it too expensive."""
_RULES_SKIPPED = Cause(
    "FieldValueInvalid",
    "Invalid value: null: some validation rules were not checked because the object was invalid; correct the existing"
    " errors to complete validation",
    NOWHERE,
)


class CustomVersion:
    def __init__(
        self, resource: Resource, stored: Resource, raw: Mapping[str, Any], *, is_terminating: bool, newest: str = ""
    ) -> None:
        """Creates a version. `raw` is its entry in spec.versions.

        `newest` is the version that clients of a deprecated version should use, if there is one.
        """
        self.resource = resource
        self.stored = stored
        self.raw = raw
        self.is_served = bool(raw.get("served"))
        self.is_terminating = is_terminating
        self.schema = StructuralSchema((raw.get("schema") or {}).get("openAPIV3Schema") or {"type": "object"})
        self.scale = _parse_scale_paths((raw.get("subresources") or {}).get("scale"))
        self.deprecation = _build_deprecation_warning(resource, raw, newest)
        self.selectable = tuple(field["jsonPath"].removeprefix(".") for field in raw.get("selectableFields") or ())

    @cached_property
    def columns(self) -> CustomColumns:
        return CustomColumns(self.raw.get("additionalPrinterColumns") or ())

    @cached_property
    def node(self) -> SchemaNode:
        """The schema for server-side apply."""
        return self.schema.node(schema.find_definition, schema.OBJECT_META)

    @cached_property
    def rules(self) -> Rules:
        return Rules(self.schema.raw)

    def find_faults(self, obj: Object, old: Object | None) -> list[Cause]:
        """Returns the causes of an invalid object. CEL rules are evaluated only if all types and sizes are valid."""
        causes = self.schema.validate(obj, old) + (find_scale_faults(obj, self.scale) if self.scale else [])
        if not any(cause.reason in _PREVENT_RULES for cause in causes):
            return causes + self.rules.find_faults(obj, old)
        return [*causes, _RULES_SKIPPED] if self.rules else causes

    def from_stored(self, obj: Object) -> Object:
        """Converts an object of any version of the definition, removes unknown fields and sets defaults."""
        obj = {**obj, "apiVersion": self.resource.api_version}
        self.schema.prune(obj)
        self.schema.apply_defaults(obj)
        return obj

    def prune(self, obj: Object) -> Object:
        """Removes unknown fields from an object that a webhook has converted. Does not set defaults.

        The apiserver has set them before the conversion.
        """
        self.schema.prune(obj)
        return obj

    def read_stored(self, stored: bytes) -> bytes:
        """Applies `from_stored` to encoded objects."""
        return orjson.dumps(self.from_stored(orjson.loads(stored)))


def find_stored_resource(definition: Object) -> Resource:
    """Returns the resource of the storage version, which may be unserved."""
    storage_version = next(entry for entry in definition["spec"]["versions"] if entry["storage"])
    return _build_resource(definition, storage_version)


def is_converted_by_webhook(definition: Object) -> bool:
    return (definition["spec"].get("conversion") or {}).get("strategy") == "Webhook"


def parse_versions(definition: Object) -> tuple[list[CustomVersion], CustomVersion]:
    """Returns (all versions, the storage version)."""
    stored = find_stored_resource(definition)
    uses_webhook = is_converted_by_webhook(definition)
    is_terminating = is_condition_true(definition, TERMINATING)
    versions = [
        CustomVersion(
            resource,
            resource if uses_webhook or resource is stored else replace(resource, version=stored.version),
            version,
            is_terminating=is_terminating,
            newest=_find_newest(definition["spec"]["versions"], version["name"]),
        )
        for version in definition["spec"]["versions"]
        if (resource := stored if version["storage"] else _build_resource(definition, version))
    ]
    return versions, next(version for version in versions if version.resource is stored)


def build_field_reader(definition: Object) -> FieldReader:
    """Returns a reader for the fields that field selectors can contain in any version."""
    paths: dict[str, tuple[tuple[str, ...], str]] = {
        name: (tuple(name.split(".")), "") for name in ("metadata.name", "metadata.namespace")
    }
    for version in definition["spec"]["versions"]:
        for field in version.get("selectableFields") or ():
            fields = parse_field_names(field["jsonPath"])
            if fields:
                paths[field["jsonPath"].removeprefix(".")] = (fields, "")
    return FieldReader(paths)


def _build_resource(definition: Object, version: Object) -> Resource:
    spec = definition["spec"]
    names = status_of(definition).get("acceptedNames") or spec["names"]
    return Resource(
        spec["group"],
        version["name"],
        names["kind"],
        names["plural"],
        spec["scope"] == "Namespaced",
        names.get("singular", ""),
        tuple(names.get("shortNames") or ()),
        tuple(names.get("categories") or ()),
        tuple(name for name in ("scale", "status") if (version.get("subresources") or {}).get(name) is not None),
        listed_as=names.get("listKind", ""),
        custom=True,
    )


def _parse_scale_paths(raw: Mapping[str, Any] | None) -> ScalePaths | None:
    if raw is None:
        return None
    selector = raw.get("labelSelectorPath")
    return ScalePaths(
        _split_path(raw["specReplicasPath"]),
        _split_path(raw["statusReplicasPath"]),
        _split_path(selector) if selector else None,
    )


def _split_path(path: str) -> tuple[str, ...]:
    """Returns the field names of a path. Quotes, brackets and backslashes are parts of the names."""
    return tuple(path.removeprefix(".").split("."))


def _find_newest(versions: Iterable[Mapping[str, Any]], than: str) -> str:
    """Returns the newest version that is served, not deprecated, and newer than the given one. Returns "" if none is."""
    candidates = [version["name"] for version in versions if version["served"] and not version.get("deprecated")]
    newest = max(candidates, key=rank_version, default=than)
    return newest if rank_version(newest) > rank_version(than) else ""


def _build_deprecation_warning(resource: Resource, raw: Mapping[str, Any], newest: str) -> str:
    """Returns the warning for requests of a deprecated version. `newest` is the version that clients should use."""
    if not raw.get("deprecated"):
        return ""
    use = f"; use {resource.group}/{newest} {resource.kind}" if newest else ""
    return raw.get("deprecationWarning") or f"{resource.api_version} {resource.kind} is deprecated{use}"
