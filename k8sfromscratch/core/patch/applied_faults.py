"""Finds and describes the faults of a server-side apply that leave fields without a clear owner.

    .spec.containers[name="web"].imag: field not declared in schema
    .spec.containers: duplicate entries for key [name="web"]

The paths are those of managedFields, which clients know from conflicts.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import metadata_of
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.patch.field_tree import field_element, format_path, key_element, value_element

_DUPLICATES_MAX = 20
"""Limits the size of the message."""
_STEP = re.compile(r"\[(\d+)\]|\.?([^.\[]+)")


def check_applied_fields(undeclared: Sequence[str], obj: dict[str, Any], schema: SchemaNode) -> None:
    """Raises BadRequest if `obj` has such faults. `undeclared` contains paths like `spec.containers[0].imag`."""
    faults = [f"{_convert(path, obj, schema)}: field not declared in schema" for path in undeclared]
    faults += islice(_find_duplicates(obj, schema, ()), _DUPLICATES_MAX)
    if not faults:
        return
    version = obj["apiVersion"] if "/" in obj["apiVersion"] else f"/{obj['apiVersion']}"
    metadata = metadata_of(obj)
    name = f"{metadata.get('namespace', '')}/{metadata.get('name', '')}"
    reason = faults[0] if len(faults) == 1 else "\n  ".join(("errors:", *faults))
    raise BadRequest(f"failed to create typed patch object ({name}; {version}, Kind={obj['kind']}): {reason}")


def _find_duplicates(value: Any, schema: SchemaNode | None, path: tuple[str, ...]) -> Iterator[str]:
    if schema is None:
        return
    if isinstance(value, dict):
        for key, child in value.items():
            if isinstance(child, dict | list):
                yield from _find_duplicates(child, schema.child(key), (*path, field_element(key)))
    elif isinstance(value, list):
        seen = set()
        for index, item in enumerate(value):
            if schema.list_type == "map" and isinstance(item, dict):
                element = key_element(item, schema)
            else:
                element = value_element(item) if schema.list_type == "set" else f"i:{index}"
            if element in seen:
                yield f"{format_path(path)}: duplicate entries for key {format_path((element,))}"
            seen.add(element)
            yield from _find_duplicates(item, schema.items, (*path, element))


def _convert(path: str, value: Any, schema: SchemaNode | None) -> str:
    """Replaces the positions of items by the keys that identify them."""
    text = ""
    for index, field in _STEP.findall(path):
        if field:
            text += f".{field}"
            value = value.get(field) if isinstance(value, dict) else None
            schema = schema.child(field) if schema is not None else None
            continue
        value = value[int(index)] if isinstance(value, list) else None
        has_keys = schema is not None and schema.list_type == "map" and isinstance(value, dict)
        text += format_path((key_element(value, schema),)) if has_keys and schema else f"[{index}]"
        schema = schema.items if schema is not None else None
    return text
