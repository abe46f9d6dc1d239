"""Checks the parts of a peer's JSON answer on which its readers rely. An extension apiserver can send anything.

A shape is a type, a list with the shape of all items, or a dict with the shapes of fields. Other fields are ignored. A
field can be absent or null unless its shape is `Required`:

    find_mismatch({"items": [{}]}, {"items": [{"name": Required(str)}]})     ".items[0].name is missing"
"""

from typing import Any, NamedTuple, TypeAlias

Shape: TypeAlias = "type | Required | list[Any] | dict[str, Any]"


class Required(NamedTuple):
    shape: Any


_NAMES = {dict: "an object", list: "a list", str: "a string", bool: "a boolean", int: "an integer"}

OBJECT = {"metadata": Required({"name": Required(str), "namespace": str, "uid": str, "resourceVersion": str})}
BOOKMARK = {"metadata": Required({"resourceVersion": Required(str)})}
LIST = {"metadata": Required({"continue": str, "resourceVersion": str}), "items": [OBJECT]}
STATUS = {"code": int, "reason": str, "message": str, "details": {"retryAfterSeconds": int, "causes": [dict]}}
OWNERSHIP = {
    "uid": Required(str),
    "finalizers": [str],
    "ownerReferences": [dict.fromkeys(("apiVersion", "kind", "name", "uid"), Required(str))],
}
"""The metadata that the garbage collector reads."""

_VERSION = {"groupVersion": Required(str), "version": Required(str)}
API_GROUP = {"versions": Required([_VERSION]), "preferredVersion": {"version": str}}
API_RESOURCE_LIST = {
    "resources": [
        {
            "name": Required(str),
            "namespaced": bool,
            **dict.fromkeys(("group", "version", "kind", "singularName"), str),
            **{field: [str] for field in ("verbs", "shortNames", "categories")},
        }
    ],
}


def find_mismatch(value: Any, shape: Shape) -> str:
    """Returns the first part of the value that lacks its shape, and the reason. Returns "" if the value has the shape."""
    if isinstance(shape, Required):
        return " is missing" if value is None else find_mismatch(value, shape.shape)
    expected: Any = shape if isinstance(shape, type) else type(shape)
    if not isinstance(value, expected):
        return f" is not {_NAMES[expected]}"
    if isinstance(shape, dict):
        for name, inner in shape.items():
            field = value.get(name)
            if type(field) is inner or (field is None and type(inner) is not Required):
                continue
            if mismatch := find_mismatch(field, inner):
                return f".{name}{mismatch}"
    elif isinstance(shape, list):
        for index, item in enumerate(value):
            if mismatch := find_mismatch(item, shape[0]):
                return f"[{index}]{mismatch}"
    return ""
