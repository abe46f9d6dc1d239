"""Represents a schema as a tree, in which callers find the type and the merge rules of each field.

    field_schema(DEPLOYMENTS).properties["spec"].properties["template"] … .properties["containers"].list_map_keys  →
    ("name",)

The tree describes built-in kinds (their packed definitions) and custom resources (their structural schemas). A node
creates its children when they are first needed. A schema can therefore contain itself (JSONSchemaProps), and unused
parts take no time.

`compile` checks objects with the tree, and `core.patch` merges them.
"""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any

Resolver = Callable[[str], "SchemaNode"]
"""Returns the node of a definition by its name. Raises KeyError for an unknown name."""

_NONE: Mapping[str, Any] = {}


class SchemaNode:
    """The schema of a value. `ref` is the name of its definition; it is empty for an inline schema."""

    def __init__(self, raw: Mapping[str, Any], resolve: Resolver, ref: str = "") -> None:
        self.raw = raw
        self.ref = ref
        self._resolve = resolve

    @property
    def type(self) -> str:
        """`object`, `array`, `string`, `integer`, `number` or `boolean`. It is empty if all types are allowed."""
        return self.raw.get("type", "")

    @property
    def format(self) -> str:
        """The format, for example `int32`, `date-time`, `byte` or `quantity`."""
        return self.raw.get("format", "")

    @property
    def go_type(self) -> str:
        """The name of the Go type in upstream's messages, for example `Container`."""
        return self.ref.rsplit(".", 1)[-1]

    @cached_property
    def properties(self) -> Mapping[str, "SchemaNode"]:
        return {name: self._child(child) for name, child in self.raw.get("properties", _NONE).items()}

    @cached_property
    def items(self) -> "SchemaNode | None":
        return self._child(self.raw["items"]) if "items" in self.raw else None

    @cached_property
    def additional(self) -> "SchemaNode | None":
        """The schema of a map's values. None if the value is no map, or if its values have no schema."""
        values = self.raw.get("additionalProperties")
        return self._child(values) if isinstance(values, Mapping) else None

    @property
    def is_free_form(self) -> bool:
        """Whether fields without a schema are kept."""
        return (
            bool(self.raw.get("x-kubernetes-preserve-unknown-fields")) or self.raw.get("additionalProperties") is True
        )

    @property
    def is_struct(self) -> bool:
        """Whether the value is an object with named fields. Maps and free-form JSON are no structs."""
        return "properties" in self.raw

    @property
    def is_int_or_string(self) -> bool:
        return bool(self.raw.get("x-kubernetes-int-or-string"))

    @property
    def patch_merge_key(self) -> str:
        return self.raw.get("x-kubernetes-patch-merge-key", "")

    @property
    def patch_strategy(self) -> tuple[str, ...]:
        """The strategies of strategic merge patch: `merge`, `replace` or `retainKeys`."""
        return tuple(name for name in self.raw.get("x-kubernetes-patch-strategy", "").split(",") if name)

    @property
    def list_type(self) -> str:
        """`atomic`, `set` or `map`. It is empty if the schema does not contain it, which means atomic."""
        return self.raw.get("x-kubernetes-list-type", "")

    @property
    def list_map_keys(self) -> tuple[str, ...]:
        return tuple(self.raw.get("x-kubernetes-list-map-keys", ()))

    @property
    def map_type(self) -> str:
        """`atomic` or `granular`. It is empty if the schema does not contain it, which means granular."""
        return self.raw.get("x-kubernetes-map-type", "")

    def child(self, step: str | int) -> "SchemaNode | None":
        """Returns the schema of a field or a map's value (`step` is a string) or of a list's item (a number).

        Returns None if there is no schema.
        """
        if isinstance(step, int):
            return self.items
        return self.properties.get(step) or self.additional

    def _child(self, raw: Mapping[str, Any]) -> "SchemaNode":
        ref = raw.get("$ref")
        if ref is None:
            return SchemaNode(raw, self._resolve)
        definition = self._resolve(ref)
        if len(raw) == 1:
            return definition
        # Keywords next to a reference, such as a patch strategy or a map type, apply only to this field.
        return SchemaNode(
            {**definition.raw, **{key: value for key, value in raw.items() if key != "$ref"}},
            self._resolve,
            definition.ref,
        )
