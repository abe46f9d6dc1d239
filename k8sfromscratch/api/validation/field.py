"""Builds the causes of invalid fields, with upstream's messages.

The functions have the names of upstream's package `field`.

    invalid("spec.replicas", -1, "must be …")    Cause(FieldValueInvalid, "Invalid value: -1: must be …", "spec.replicas")

Paths are plain text, built with f-strings. Source: apimachinery's util/validation/field.
"""

import json
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.names import DNS_LABEL_LENGTH_MAX, check_dns_subdomain
from k8sfromscratch.api.objects import Object

Check = Callable[[str], list[str]]
"""A function of `api.names`. It returns the error messages for a value."""

NOWHERE = "<nil>"
"""The path of causes whose message contains the name of the field."""
NO_FIELD = "[]"
"""The path of causes that apply to the whole object. Upstream prints an empty path like this."""
IMMUTABLE = "field is immutable"
NOT_NEGATIVE = "must be greater than or equal to 0"


def required(path: str, detail: str = "") -> Cause:
    return _build_cause("FieldValueRequired", "Required value", path, detail)


def invalid(path: str, value: Any, detail: str) -> Cause:
    return _build_cause("FieldValueInvalid", f"Invalid value: {_format_value(value)}", path, detail)


def duplicate(path: str, value: Any) -> Cause:
    return _build_cause("FieldValueDuplicate", f"Duplicate value: {_format_value(value)}", path)


def not_found(path: str, value: Any) -> Cause:
    return _build_cause("FieldValueNotFound", f"Not found: {_format_value(value)}", path)


def not_supported(path: str, value: Any, supported: Iterable[str]) -> Cause:
    listed = ", ".join(json.dumps(choice) for choice in supported)
    return _build_cause(
        "FieldValueNotSupported", f"Unsupported value: {_format_value(value)}", path, f"supported values: {listed}"
    )


def forbidden(path: str, detail: str) -> Cause:
    return _build_cause("FieldValueForbidden", "Forbidden", path, detail)


def too_long(path: str, bytes_max: int) -> Cause:
    return _build_cause(
        "FieldValueTooLong", "Too long", path, f"may not be more than {bytes_max} byte{'' if bytes_max == 1 else 's'}"
    )


def too_many(path: str, count: int, count_max: int) -> Cause:
    return _build_cause(
        "FieldValueTooMany",
        f"Too many: {count}",
        path,
        f"must have at most {count_max} item{'' if count_max == 1 else 's'}",
    )


def _build_cause(reason: str, what: str, path: str, detail: str = "") -> Cause:
    return Cause(reason, f"{what}: {detail}" if detail else what, path)


def _format_value(value: Any) -> str:
    if value is None:
        return '"null"'
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


# -- checks that many kinds share


def check_string(path: str, value: str, check: Check) -> list[Cause]:
    return [invalid(path, value, message) for message in check(value)]


def check_required_string(path: str, value: str | None, check: Check) -> list[Cause]:
    return check_string(path, value, check) if value else [required(path)]


def check_optional_string(path: str, value: str | None, check: Check) -> list[Cause]:
    """Checks a string that may be absent. An empty string is checked like any other."""
    return [] if value is None else check_string(path, value, check)


def check_driver_name(path: str, name: str) -> list[Cause]:
    """Checks the name of a driver for volumes or devices. It may contain capital letters."""
    causes = [] if name else [required(path)]
    causes += [too_long(path, DNS_LABEL_LENGTH_MAX)] if len(name) > DNS_LABEL_LENGTH_MAX else []
    return causes + [invalid(path, name, message) for message in check_dns_subdomain(name.lower())]


def check_required_keys(parent: Mapping[str, Any], path: str, *keys: str) -> list[Cause]:
    return [required(f"{path}.{key}") for key in keys if not parent.get(key)]


def check_enum(path: str, value: str | None, supported: Iterable[str]) -> list[Cause]:
    """Checks an enum that has a default. A missing value is therefore `Required`."""
    if not value:
        return [required(path)]
    return check_optional_enum(path, value, supported)


def check_optional_enum(path: str, value: str | None, supported: Iterable[str]) -> list[Cause]:
    allowed = tuple(supported)
    return [] if value is None or value in allowed else [not_supported(path, value, allowed)]


def check_not_negative(parent: Mapping[str, Any], path: str, *keys: str) -> list[Cause]:
    return [invalid(f"{path}.{key}", parent[key], NOT_NEGATIVE) for key in keys if parent.get(key, 0) < 0]


def check_immutable(path: str, new: Any, old: Any) -> list[Cause]:
    return [] if new == old else [invalid(path, new, IMMUTABLE)]


def check_spec_immutable(new: Object, old: Object) -> list[Cause]:
    return check_immutable("spec", new.get("spec"), old.get("spec"))


def iterate_items(parent: Mapping[str, Any], key: str, path: str) -> Iterable[tuple[str, Object]]:
    """Yields (path, object) for each object of the list `key`."""
    prefix = f"{path}.{key}" if path else key
    for index, item in enumerate(parent.get(key) or ()):
        yield f"{prefix}[{index}]", item


def find_duplicates(values: Iterable[tuple[str, Any]]) -> list[Cause]:
    """Returns a cause for each (path, value) whose value occurred before. Ignores empty values."""
    seen: set[Any] = set()
    causes = []
    for path, value in values:
        if value in seen:
            causes.append(duplicate(path, value))
        elif value:
            seen.add(value)
    return causes


def drop_stored_causes(causes: Iterable[Cause], stored: Iterable[Cause]) -> list[Cause]:
    """Drops the causes that the stored object has too. Ignores indexes, because a patch can move the items of a list."""

    def identify(cause: Cause) -> tuple[str, str]:
        return re.sub(r"\[\d+\]", "", cause.field), cause.message

    known = set(map(identify, stored))
    return [cause for cause in causes if identify(cause) not in known]


def validate_descending_path(path: str, value: str) -> list[Cause]:
    """Validates a relative path that does not leave its parent."""
    if value.startswith("/"):
        return [invalid(path, value, "must be a relative path")]
    return [invalid(path, value, "must not contain '..'")] if ".." in value.split("/") else []
