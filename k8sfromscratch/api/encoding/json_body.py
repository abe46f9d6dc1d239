"""Parses JSON bodies of requests and finds duplicate fields.

orjson rejects NaN, numbers beyond a double, invalid UTF-8 and deep nesting. If an object contains a key twice, it keeps
the last value without an error. Its output then is shorter than the body. Therefore, a body that is equal to orjson's
output has no duplicate fields. The standard library parses all other bodies again (those with spaces, escapes or
duplicate fields) and reports each pair of key and value.
"""

import json
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from typing import Any

import orjson

from k8sfromscratch.api.errors import BadRequest

DEPTH_MAX = 254
"""The maximum nesting depth: orjson cannot encode deeper values."""
INTEGER_MAX = 2**63 - 1
"""Go's decoder reads larger integers as floats."""
DUPLICATES_MAX = 100
"""Go's decoder reports no more duplicate fields."""
PATH_CHARS_MAX = 1024
"""Longer paths are cut in messages. Otherwise, the path of each field below a long key would repeat this key."""


def parse(body: bytes) -> tuple[Any, list[str]]:
    """Returns the value, and a message for each duplicate field. Raises BadRequest if the body is not valid JSON."""
    try:
        value = orjson.loads(body)
    except orjson.JSONDecodeError as error:
        raise BadRequest(f"couldn't get version/kind; json parse error: {error}") from None
    try:
        canonical = orjson.dumps(value) == body
    except orjson.JSONEncodeError:
        raise BadRequest(f"json: exceeded max depth of {DEPTH_MAX}") from None
    return value, [] if canonical else [f'duplicate field "{path}"' for path in _find_duplicate_fields(body)]


def convert_go_numbers(value: Any) -> Any:
    """Converts numbers as Go does in free-form JSON: 1.0 becomes 1, and integers above 64 bits become floats."""
    if isinstance(value, dict):
        return {key: convert_go_numbers(child) for key, child in value.items()}
    if isinstance(value, list):
        return [convert_go_numbers(child) for child in value]
    if isinstance(value, float):
        return int(value) if value.is_integer() and abs(value) <= INTEGER_MAX else value
    return float(value) if type(value) is int and value > INTEGER_MAX else value


def _find_duplicate_fields(body: bytes) -> list[str]:
    duplicate_keys: dict[int, list[str]] = {}
    objects: list[dict[str, Any]] = []

    def collect(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        obj = dict(pairs)
        if len(obj) != len(pairs):
            duplicate_keys[id(obj)] = [key for key, count in Counter(key for key, _ in pairs).items() if count > 1]
            objects.append(obj)  # keeps it alive, so that no other object gets its id
        return obj

    root = json.loads(body, object_pairs_hook=collect)
    return list(islice(_find_paths(root, "", duplicate_keys), DUPLICATES_MAX)) if objects else []


def _find_paths(value: Any, path: str, duplicate_keys: dict[int, list[str]]) -> Iterator[str]:
    path = path[:PATH_CHARS_MAX]
    if isinstance(value, dict):
        prefix = f"{path}." if path else ""
        yield from (prefix + key for key in duplicate_keys.get(id(value), ()))
        for key, child in value.items():
            yield from _find_paths(child, prefix + key, duplicate_keys)
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _find_paths(child, f"{path}[{index}]", duplicate_keys)


def get_json_type(value: Any) -> str:
    """Returns the type of a decoded value, with the names of JSON Schema."""
    match value:
        case None:
            return "null"
        case bool():
            return "boolean"
        case int():
            return "integer"
        case float():
            return "number"
        case str():
            return "string"
        case list():
            return "array"
        case _:
            return "object"
