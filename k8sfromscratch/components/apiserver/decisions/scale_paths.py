"""The fields of a custom resource that its scale subresource reads, and the validation of their values.

Source: apiextensions-apiserver's pkg/registry/customresource/validator.go.
"""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.validation.field import invalid
from k8sfromscratch.common.records import record

_REPLICAS_MAX = 2**31 - 1
_GO_TYPES = {str: "string", bool: "bool", int: "int64", float: "float64", list: "[]interface {}", type(None): "<nil>"}


@record
class ScalePaths:
    """The paths of the fields with the replica counts and the selector, for example `("spec", "replicas")`.

    The CustomResourceDefinition defines them.
    """

    replicas: tuple[str, ...]
    status_replicas: tuple[str, ...]
    selector: tuple[str, ...] | None


def find_scale_faults(obj: Mapping[str, Any], paths: ScalePaths) -> list[Cause]:
    """Returns the causes of invalid replica counts, and of a selector that is not a string."""
    causes = _check_count(obj, paths.replicas) + _check_count(obj, paths.status_replicas)
    if paths.selector:
        path = f".{'.'.join(paths.selector)}"
        _, fault = _read_field(obj, paths.selector, str)
        causes += [invalid(path, "", fault)] if fault else []
    return causes


def _check_count(obj: Mapping[str, Any], fields: tuple[str, ...]) -> list[Cause]:
    path = f".{'.'.join(fields)}"
    count, fault = _read_field(obj, fields, int)
    if fault:
        return [invalid(path, 0, fault)]
    if count is not None and count < 0:
        return [invalid(path, count, "should be a non-negative integer")]
    if count is not None and count > _REPLICAS_MAX:
        return [invalid(path, count, f"should be less than or equal to {_REPLICAS_MAX}")]
    return []


def _read_field(obj: Any, fields: tuple[str, ...], expected_type: type) -> tuple[Any, str]:
    """Returns (value or None, error about its type or "")."""
    value = obj
    for index, name in enumerate(fields):
        if not isinstance(value, dict):
            return None, _describe_type_error(fields[:index], value, "map[string]interface {}")
        if name not in value:
            return None, ""
        value = value[name]
    return (
        (value, "")
        if type(value) is expected_type
        else (None, _describe_type_error(fields, value, _GO_TYPES[expected_type]))
    )


def _describe_type_error(fields: tuple[str, ...], value: Any, expected_type: str) -> str:
    actual_type = _GO_TYPES.get(type(value), "map[string]interface {}")
    return f".{'.'.join(fields)} accessor error: {value} is of the type {actual_type}, expected {expected_type}"
