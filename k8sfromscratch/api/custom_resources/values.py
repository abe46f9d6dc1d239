"""Validates the values of a custom resource with its structural schema.

The messages are those of upstream's OpenAPI validator.

    {"size": "big"}     spec.size: Invalid value: "string": spec.size in body must be of type integer: "string"

A Checker compiles a schema once: each keyword becomes a function. They run in upstream's order: first the type, then
combinations (allOf, anyOf, oneOf, not), the other keywords, and the fields or items of the value.

If an update does not change a value, it is not checked again (ratcheting, KEP-4008). Existing objects can therefore
still be updated after their schema became stricter. The old value of a field has the same name, and that of a list item
has the same keys if the list is a map. Items of other lists have no old value.

Source: kube-openapi's validation/validate, apiextensions-apiserver's pkg/apiserver/validation.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any

import orjson

from k8sfromscratch.api.custom_resources.formats import has_format
from k8sfromscratch.api.custom_resources.numbers import build_number_check, is_whole
from k8sfromscratch.api.encoding.json_body import PATH_CHARS_MAX, get_json_type
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.regexes import compile_pattern, replace_surrogates
from k8sfromscratch.api.validation.field import NOWHERE, duplicate, invalid, not_supported, required, too_long, too_many

Checks = list[Callable[[Any, str], list[Cause]]]
_META = frozenset({"apiVersion", "kind", "metadata"})


class Checker:
    """Validates values of a schema.

    `is_resource` is true for the schema of a whole object: then apiVersion and kind are not checked. `is_branch` is
    true for a branch of a combination, which has no list type.
    """

    def __init__(self, schema: Mapping[str, Any], *, is_resource: bool = True, is_branch: bool = False) -> None:
        self._schema = schema
        self._is_resource = is_resource
        self._is_branch = is_branch
        self._type = schema.get("type", "")
        self._is_nullable = bool(schema.get("nullable"))
        self._is_int_or_string = bool(schema.get("x-kubernetes-int-or-string"))
        self._required: Sequence[str] = schema.get("required") or ()
        self._list_type = "" if is_branch else schema.get("x-kubernetes-list-type", "")
        self._map_keys: Sequence[str] = schema.get("x-kubernetes-list-map-keys") or ()
        self._is_embedded = bool(schema.get("x-kubernetes-embedded-resource"))

    def check(self, value: Any, old: Any = None, path: str = "") -> list[Cause]:
        if old is not None and are_equal(old, value):
            return []
        if value is None and self._is_nullable:
            return []
        type_causes = self._check_type(value, path)
        if type_causes:
            return type_causes
        causes = [cause for check in self._combination_checks for cause in check(value, path)]
        causes += [cause for check in self._keyword_checks for cause in check(value, path)]
        if isinstance(value, dict):
            causes += self._check_fields(value, old if isinstance(old, dict) else {}, path)
        elif isinstance(value, list):
            causes += self._check_items(value, old if isinstance(old, list) else [], path)
        return causes

    # -- type

    def _check_type(self, value: Any, path: str) -> list[Cause]:
        json_type = get_json_type(value)
        if self._is_int_or_string:
            return [] if json_type in ("integer", "string") else [_build_type_cause(path, json_type, "integer,string")]
        expected_type = self._type
        if not expected_type or json_type == expected_type or (expected_type == "number" and json_type == "integer"):
            return []
        if expected_type == "integer" and isinstance(value, float) and is_whole(value):
            return []
        return [_build_type_cause(path, json_type, expected_type)]

    # -- allOf, anyOf, oneOf, not

    @cached_property
    def _combination_checks(self) -> Checks:
        checks: Checks = []
        schema = self._schema
        if schema.get("allOf"):
            branches = [self._build_branch(branch) for branch in schema["allOf"]]
            checks.append(lambda value, path: _check_all_of(branches, value, path))
        if schema.get("anyOf") and not (self._is_int_or_string and _have_only_types(schema["anyOf"])):
            any_of = [self._build_branch(branch) for branch in schema["anyOf"]]
            checks.append(lambda value, path: _check_any_of(any_of, value, path))
        if schema.get("oneOf"):
            one_of = [self._build_branch(branch) for branch in schema["oneOf"]]
            checks.append(lambda value, path: _check_one_of(one_of, value, path))
        if schema.get("not") is not None:
            forbidden = self._build_branch(schema["not"])
            checks.append(
                lambda value, path: (
                    [_build_cause(f'"{path}" must not validate the schema (not)')]
                    if not forbidden.check(value, None, path)
                    else []
                )
            )
        return checks

    def _build_branch(self, schema: Mapping[str, Any]) -> "Checker":
        return Checker(schema, is_resource=False, is_branch=True)

    # -- keywords

    @cached_property
    def _keyword_checks(self) -> Checks:
        schema = self._schema
        checks: Checks = []
        strings = [build(schema) for keyword, build in _STRING_KEYWORDS.items() if schema.get(keyword) is not None]
        if strings:
            checks.append(lambda value, path: next(filter(None, (check(value, path) for check in strings)), []))
        checks += [build(schema) for keyword, build in _KEYWORDS.items() if schema.get(keyword) is not None]
        numbers = build_number_check(schema)
        return checks if numbers is None else [numbers, *checks]

    @cached_property
    def _size_checks(self) -> Checks:
        """The checks of a list's length, whose causes follow those of the items."""
        schema = self._schema
        return [build(schema) for keyword, build in _LIST_KEYWORDS.items() if schema.get(keyword) is not None]

    # -- fields and items

    @cached_property
    def _property_checkers(self) -> Mapping[str, "Checker"]:
        properties = self._schema.get("properties") or {}
        skipped = _META if self._is_embedded or (self._is_resource and not self._is_branch) else frozenset[str]()
        return {
            name: Checker(child, is_resource=False, is_branch=self._is_branch)
            for name, child in properties.items()
            if name not in skipped
        }

    @cached_property
    def _metadata_checker(self) -> "Checker | None":
        """The checker for `metadata.name` and `metadata.generateName`.

        Schemas cannot restrict the other fields of metadata.
        """
        schema = (
            (self._schema.get("properties") or {}).get("metadata")
            if self._is_resource and not self._is_branch
            else None
        )
        return Checker(schema, is_resource=False, is_branch=self._is_branch) if schema else None

    @cached_property
    def _additional_checker(self) -> "Checker | None":
        schema = self._schema.get("additionalProperties")
        return Checker(schema, is_resource=False, is_branch=self._is_branch) if isinstance(schema, Mapping) else None

    @cached_property
    def _item_checker(self) -> "Checker | None":
        schema = self._schema.get("items")
        return Checker(schema, is_resource=False, is_branch=self._is_branch) if isinstance(schema, Mapping) else None

    def _check_fields(self, value: Mapping[str, Any], old: Mapping[str, Any], path: str) -> list[Cause]:
        prefix = f"{path}." if path else ""
        causes: list[Cause] = []
        if self._metadata_checker is not None and "metadata" in value:
            causes += self._metadata_checker.check(value["metadata"], old.get("metadata"), "metadata")
        for name, child in value.items():
            checker = self._property_checkers.get(name)
            if checker is None and self._additional_checker is not None and not (self._is_resource and name in _META):
                checker = self._additional_checker
            if checker is not None:
                causes += checker.check(child, old.get(name), (prefix + name)[:PATH_CHARS_MAX])
        return causes + [required(prefix + name) for name in self._required if name not in value]

    def _check_items(self, value: Sequence[Any], old: Sequence[Any], path: str) -> list[Cause]:
        causes: list[Cause] = []
        old_items = {build_item_key(item, self._map_keys): item for item in old} if self._list_type == "map" else {}
        if self._item_checker is not None:
            for index, item in enumerate(value):
                causes += self._item_checker.check(
                    item, old_items.get(build_item_key(item, self._map_keys)) if old_items else None, f"{path}[{index}]"
                )
        causes += [cause for check in self._size_checks for cause in check(value, path)]
        return causes + self._check_duplicates(value, path)

    def _check_duplicates(self, value: Sequence[Any], path: str) -> list[Cause]:
        if self._list_type not in ("map", "set"):
            return []
        causes, seen = [], set()
        defaults = {
            name: schema["default"]
            for name, schema in ((self._schema.get("items") or {}).get("properties") or {}).items()
            if "default" in schema
        }
        for index, item in enumerate(value):
            identity = item
            if self._list_type == "map" and isinstance(item, dict):
                identity = {
                    key: item.get(key, defaults.get(key)) for key in self._map_keys if key in item or key in defaults
                }
            key = orjson.dumps(identity, option=orjson.OPT_SORT_KEYS)
            if key in seen:
                causes.append(duplicate(f"{path}[{index}]", identity))
            seen.add(key)
        return causes


def are_equal(left: Any, right: Any) -> bool:
    """Compares values as JSON, where true is not equal to 1."""
    return left == right and orjson.dumps(left, option=orjson.OPT_SORT_KEYS) == orjson.dumps(
        right, option=orjson.OPT_SORT_KEYS
    )


def build_item_key(item: Any, keys: Sequence[str] | None) -> bytes:
    """Returns what identifies an item in a list of the type `map` with these keys."""
    return orjson.dumps([item.get(key) for key in keys or ()]) if isinstance(item, dict) else b""


def _build_type_cause(path: str, json_type: str, expected_type: str) -> Cause:
    return Cause(
        "FieldValueTypeInvalid",
        f'Invalid value: "{json_type}": {path} in body must be of type {expected_type}: "{json_type}"',
        path,
    )


def _build_cause(message: str) -> Cause:
    return Cause("FieldValueInvalid", f'Invalid value: "": {message}', NOWHERE)


def _have_only_types(branches: Sequence[Mapping[str, Any]]) -> bool:
    return all(set(branch) == {"type"} for branch in branches)


def _check_all_of(branches: Sequence[Checker], value: Any, path: str) -> list[Cause]:
    branch_causes = [branch.check(value, None, path) for branch in branches]
    causes = [cause for cause_list in branch_causes for cause in cause_list]
    return [*causes, _build_cause(f'"{path}" must validate all the schemas (allOf)')] if causes else []


def _check_any_of(branches: Sequence[Checker], value: Any, path: str) -> list[Cause]:
    best: list[Cause] = []
    for branch in branches:
        causes = branch.check(value, None, path)
        if not causes:
            return []
        best = best or causes
    return [_build_cause(f'"{path}" must validate at least one schema (anyOf)'), *best]


def _check_one_of(branches: Sequence[Checker], value: Any, path: str) -> list[Cause]:
    branch_causes = [branch.check(value, None, path) for branch in branches]
    valid = sum(not causes for causes in branch_causes)
    if valid == 1:
        return []
    message = f'"{path}" must validate one and only one schema (oneOf).'
    return (
        [_build_cause(f"{message} Found none valid"), *branch_causes[0]]
        if not valid
        else [_build_cause(f"{message} Found {valid} valid alternatives")]
    )


# -- the checks of keywords


def _for_type(
    kind: type | tuple[type, ...], check: Callable[[Any, str], list[Cause]]
) -> Callable[[Any, str], list[Cause]]:
    return lambda value, path: (
        check(value, path) if isinstance(value, kind) and not (isinstance(value, bool) and kind is not bool) else []
    )


def _build_max_length(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    most = schema["maxLength"]
    return _for_type(str, lambda value, path: [too_long(path, most)] if len(value) > most else [])


def _build_min_length(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    least = schema["minLength"]
    return _for_type(
        str,
        lambda value, path: (
            [invalid(path, value, f"{path} in body should be at least {least} chars long")]
            if len(value) < least
            else []
        ),
    )


def _build_pattern(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    text = schema["pattern"]
    pattern = compile_pattern(text)
    return _for_type(
        str,
        lambda value, path: (
            []
            if pattern.search(replace_surrogates(value))
            else [invalid(path, value, f"{path} in body should match '{text}'")]
        ),
    )


def _build_max_items(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    most = schema["maxItems"]
    return _for_type(list, lambda value, path: [too_many(path, len(value), most)] if len(value) > most else [])


def _build_min_items(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    least = schema["minItems"]
    return _for_type(
        list,
        lambda value, path: (
            [invalid(path, len(value), f"{path} in body should have at least {least} items")]
            if len(value) < least
            else []
        ),
    )


def _build_max_properties(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    most = schema["maxProperties"]
    return _for_type(dict, lambda value, path: [too_many(path, len(value), most)] if len(value) > most else [])


def _build_min_properties(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    least = schema["minProperties"]
    return _for_type(
        dict,
        lambda value, path: (
            [invalid(path, len(value), f"{path} in body should have at least {least} properties")]
            if len(value) < least
            else []
        ),
    )


def _build_format(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    form = schema["format"]

    def check(value: Any, path: str) -> list[Cause]:
        if has_format(form, value):
            return []
        shown = orjson.dumps(value).decode()
        return [
            Cause(
                "FieldValueTypeInvalid", f"Invalid value: {shown}: {path} in body must be of type {form}: {shown}", path
            )
        ]

    return _for_type(str, check)


def _build_enum(schema: Mapping[str, Any]) -> Callable[[Any, str], list[Cause]]:
    allowed = schema["enum"]
    shown = [
        allowed_value if isinstance(allowed_value, str) else orjson.dumps(allowed_value).decode()
        for allowed_value in allowed
    ]
    return lambda value, path: (
        [] if any(are_equal(allowed_value, value) for allowed_value in allowed) else [not_supported(path, value, shown)]
    )


_Build = Callable[[Mapping[str, Any]], Callable[[Any, str], list[Cause]]]

_STRING_KEYWORDS: Mapping[str, _Build] = {
    "maxLength": _build_max_length,
    "minLength": _build_min_length,
    "pattern": _build_pattern,
}
"""The checks of strings. Only the first violation in this order is reported."""

_KEYWORDS: Mapping[str, _Build] = {
    "format": _build_format,
    "enum": _build_enum,
    "maxProperties": _build_max_properties,
    "minProperties": _build_min_properties,
}

_LIST_KEYWORDS: Mapping[str, _Build] = {"maxItems": _build_max_items, "minItems": _build_min_items}
