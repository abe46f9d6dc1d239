"""Describes the fields of `Flags`, and lets pydantic-core validate their values.

pydantic's models would use the same validator, but their import costs each service 5 MB.
"""

import types
from collections.abc import Callable
from dataclasses import MISSING, Field, field
from functools import cache, partial
from ipaddress import IPv4Address
from typing import Annotated, Any, Literal, get_args, get_origin

from pydantic_core import SchemaValidator, core_schema

REQUIRED = MISSING
Step = Callable[[Any], Any]


def flag(
    default: Any = REQUIRED,
    *,
    description: str,
    check: Step | None = None,
    convert: Step | None = None,
    **limits: float | str,
) -> Any:
    """Returns a field. `limits` are those of pydantic, such as `ge` and `pattern`.

    `check` and `convert` get a value of the field's type and raise ValueError. The result of `convert` replaces the value.
    A function in `Annotated` converts the value before its type is checked.
    """
    steps = [step for step in (check and partial(_run_check, check), convert) if step]
    metadata = {"default": default, "description": description, "limits": limits, "steps": steps}
    # The validator copies lists and dicts.
    return field(default=MISSING if isinstance(default, list | dict) else default, metadata=metadata)


def _run_check(check: Step, value: object) -> object:
    check(value)
    return value


def strip_optional(annotation: Any) -> Any:
    """Returns `X` for `X | None`, and any other annotation unchanged."""
    return get_args(annotation)[0] if isinstance(annotation, types.UnionType) else annotation


@cache
def build_validator(*fields: Field[Any]) -> SchemaValidator:
    """Returns a validator that completes a dict of values with the defaults."""
    schemas = {}
    for each in fields:
        schema, default = _build_schema(each.type, **each.metadata["limits"]), each.metadata["default"]
        for step in each.metadata["steps"]:
            schema = core_schema.no_info_after_validator_function(step, schema)
        if default is not REQUIRED:
            schema = core_schema.with_default_schema(schema, default=default, validate_default=True)
        schemas[each.name] = core_schema.typed_dict_field(schema, required=default is REQUIRED)
    return SchemaValidator(core_schema.typed_dict_schema(schemas, extra_behavior="forbid"))


def _build_schema(annotation: Any, **limits: Any) -> Any:
    origin, parts = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        return core_schema.no_info_before_validator_function(parts[1], _build_schema(parts[0], **limits))
    if annotation is IPv4Address:
        return core_schema.no_info_plain_validator_function(IPv4Address)
    if origin is Literal:
        return core_schema.literal_schema(list(parts))
    if origin is types.UnionType:
        return core_schema.nullable_schema(_build_schema(strip_optional(annotation), **limits))
    return getattr(core_schema, f"{(origin or annotation).__name__}_schema")(*map(_build_schema, parts), **limits)
