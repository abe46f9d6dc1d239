"""Parts of schemas that several definitions of the Gateway API use."""

from collections.abc import Iterable, Mapping
from typing import Any

GROUP = "gateway.networking.k8s.io"
Schema = dict[str, Any]

LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
DOMAIN = rf"{LABEL}(\.{LABEL})*"
CONTROLLER = rf"^{DOMAIN}\/[A-Za-z0-9\/\-._~%!$&'()*+,;=:]+$"
WAITING = {"lastTransitionTime": "1970-01-01T00:00:00Z", "message": "Waiting for controller", "reason": "Pending"}


def text(longest: int | None = None, pattern: str = "", shortest: int | None = None, **more: Any) -> Schema:
    limits = {"maxLength": longest, "minLength": shortest, "pattern": pattern or None}
    return {"type": "string", **{key: value for key, value in limits.items() if value is not None}, **more}


def choice(*values: str, **more: Any) -> Schema:
    return {"type": "string", "enum": list(values), **more}


def number(lowest: int | None = None, highest: int | None = None, size: str = "int32", **more: Any) -> Schema:
    limits = {"minimum": lowest, "maximum": highest}
    return {"type": "integer", "format": size, **{k: v for k, v in limits.items() if v is not None}, **more}


def table(required: str = "", rules: Mapping[str, str] | None = None, /, **fields: Schema) -> Schema:
    """`required` are names with spaces between them. `rules` are CEL expressions by the message for invalid values."""
    schema: Schema = {"type": "object", "properties": fields}
    if required:
        schema["required"] = required.split()
    return with_rules(schema, rules or {})


def items(
    item: Schema, most: int | None, least: int | None = None, key: str = "", kind: str = "atomic", **more: Any
) -> Schema:
    """With `key`, the list is a map: entries with the same key are merged."""
    schema: Schema = {"type": "array", "items": item, "x-kubernetes-list-type": "map" if key else kind}
    limits = {"maxItems": most, "minItems": least, "x-kubernetes-list-map-keys": [key] if key else None}
    return {**schema, **{name: value for name, value in limits.items() if value is not None}, **more}


def with_rules(schema: Schema, rules: Mapping[str, str]) -> Schema:
    if not rules:
        return schema
    return {**schema, "x-kubernetes-validations": [{"rule": rule, "message": why} for why, rule in rules.items()]}


def name() -> Schema:
    return text(253, shortest=1)


def section_name() -> Schema:
    return text(253, f"^{DOMAIN}$", 1)


def port() -> Schema:
    return number(1, 65535)


def reference(group: str | None = None, kind: str | None = None, **more: Schema) -> Schema:
    """Returns the fields of a reference to an object. `group` and `kind` are the defaults, if there are any."""
    return {
        "group": text(253, f"^$|^{DOMAIN}$", None, **({} if group is None else {"default": group})),
        "kind": text(63, r"^[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$", 1, **({} if kind is None else {"default": kind})),
        "name": name(),
        **more,
    }


def namespace() -> Schema:
    return text(63, f"^{LABEL}$", 1)


def hostnames() -> Schema:
    return items(hostname(), 16)


def hostname() -> Schema:
    return text(253, rf"^(\*\.)?{DOMAIN}$", 1)


def selector() -> Schema:
    requirement = table("key operator", key=text(), operator=text(), values=items(text(), None))
    labels = {"type": "object", "additionalProperties": text()}
    fields = table(matchExpressions=items(requirement, None), matchLabels=labels)
    return {**fields, "x-kubernetes-map-type": "atomic"}


def conditions(*waiting: str, least: int | None = None) -> Schema:
    """`waiting` are the types of the conditions that a new object has."""
    condition = table(
        "lastTransitionTime message reason status type",
        lastTransitionTime={"type": "string", "format": "date-time"},
        message=text(32768),
        observedGeneration=number(0, size="int64"),
        reason=text(1024, "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$", 1),
        status=choice("True", "False", "Unknown"),
        type=text(316, rf"^({DOMAIN}/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$"),
    )
    more: Schema = {"default": wait_for_controller(waiting)} if waiting else {}
    return items(condition, 8, least, key="type", **more)


def wait_for_controller(types: Iterable[str]) -> list[Schema]:
    return [{**WAITING, "status": "Unknown", "type": found} for found in types]


def parent_ref() -> Schema:
    more = {"namespace": namespace(), "port": port(), "sectionName": section_name()}
    return table("name", **reference(GROUP, "Gateway", **more))
