"""Describes the fields of a server-side apply that the schema of the kind does not declare.

unknown field "spec.containers[0].imag"   the message for other requests
.spec.containers[name="web"].imag         the path in managedFields, which clients know from conflicts
"""

import re
from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api.objects import metadata_of
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.patch.field_tree import format_path, key_element

_STEP = re.compile(r"\[(\d+)\]|\.?([^.\[]+)")


def describe_undeclared_fields(paths: Sequence[str], obj: dict[str, Any], schema: SchemaNode) -> str:
    """Returns the error for fields such as `spec.containers[0].imag` of `obj`."""
    version = obj["apiVersion"] if "/" in obj["apiVersion"] else f"/{obj['apiVersion']}"
    metadata = metadata_of(obj)
    name = f"{metadata.get('namespace', '')}/{metadata.get('name', '')}"
    faults = [f"{_convert(path, obj, schema)}: field not declared in schema" for path in paths]
    reason = faults[0] if len(faults) == 1 else "\n  ".join(("errors:", *faults))
    return f"failed to create typed patch object ({name}; {version}, Kind={obj['kind']}): {reason}"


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
        text += format_path((key_element(value, schema.list_map_keys),)) if has_keys and schema else f"[{index}]"
        schema = schema.items if schema is not None else None
    return text
