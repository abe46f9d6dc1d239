"""Applies a JSON Patch (RFC 6902). Its operations contain JSON Pointers (RFC 6901).

    [{"op": "test", "path": "/spec/replicas", "value": 1}, {"op": "replace", "path": "/spec/replicas", "value": 2}]

A patch that is not an array fails with 400. An invalid operation, or one that does not apply to the object, fails with
422. That includes a failed `test`.

Upstream's library differs from the RFC, and clients rely on it: `replace` adds a member that does not exist, `copy` reads
such a member as null, a missing `value` is null, a negative index counts from the end, the text before the first slash
of a pointer is ignored, and no operation applies to the whole document.
"""

import re
from typing import Any

import orjson

from k8sfromscratch.api.encoding.json_body import DEPTH_MAX
from k8sfromscratch.api.errors import BadRequest, Invalid, RequestEntityTooLarge
from k8sfromscratch.core.patch.values import copy_value, is_equal

OPERATIONS_MAX = 10_000
"""Upstream's limit."""
COPIED_BYTES_MAX = 3 * 1024**2
"""The size of all copied values as JSON. Without a limit, each `copy` could double the size of the object. The value is
upstream's.
"""

_INDEX = re.compile(r"-?[0-9]{1,10}")


class _InapplicableError(Exception):
    """The operation is invalid or does not apply to the document."""


class FailedTest(Invalid):
    """A `test` operation has found a different value."""


def apply_json_patch(obj: dict[str, Any], patch: Any) -> Any:
    """Returns a patched copy of the object.

    Raises BadRequest if the patch is malformed, RequestEntityTooLarge if it exceeds a limit, and Invalid if an
    operation does not apply. The subclass FailedTest of Invalid reports a failed `test`.
    """
    if not isinstance(patch, list):
        raise BadRequest("error decoding patch: a JSON patch must be an array of operations")
    if len(patch) > OPERATIONS_MAX:
        raise RequestEntityTooLarge(
            f"The allowed maximum operations in a JSON patch is {OPERATIONS_MAX}, got {len(patch)}"
        )
    document: Any = copy_value(obj)
    copied_bytes = 0
    for operation in patch:
        op = ""
        try:
            op, path, source, value = _decode_operation(operation)
            if op in ("copy", "move"):
                value = _get(document, source, or_null=op == "copy")
                if op == "copy":
                    copied_bytes += _measure(value)
                    if copied_bytes > COPIED_BYTES_MAX:
                        raise RequestEntityTooLarge(
                            f"the copy operations of this JSON patch copy more than {COPIED_BYTES_MAX} bytes"
                        )
                elif path[: len(source)] == source and path != source:
                    raise _InapplicableError("a value cannot be moved into itself")
                else:
                    _remove(document, source)
            if op == "test":
                _test(document, path, value)
            elif op == "remove":
                _remove(document, path)
            else:
                _put(document, path, value if op == "move" else copy_value(value), replace=op == "replace")
        except _InapplicableError as error:
            raise (FailedTest if op == "test" else Invalid)(
                "the server rejected our request due to an error in our request",
                details={
                    "causes": [
                        {
                            "reason": "UnexpectedServerResponse",
                            "message": f"{op or 'an'} operation does not apply: {error}",
                        }
                    ]
                },
            ) from error
    _measure(document)
    return document


def _decode_operation(operation: Any) -> tuple[str, tuple[str, ...], tuple[str, ...], Any]:
    """Returns (op, path, from, value)."""
    if not isinstance(operation, dict):
        raise _InapplicableError("the operation is not an object")
    op = operation.get("op")
    if op not in ("add", "remove", "replace", "move", "copy", "test"):
        raise _InapplicableError(f"{op!r} is not a valid operation")
    source = _split_pointer(operation.get("from")) if op in ("move", "copy") else ()
    return op, _split_pointer(operation.get("path")), source, operation.get("value")


def _split_pointer(text: Any) -> tuple[str, ...]:
    """Splits a JSON Pointer: `/a~1b/0` -> ("a/b", "0")"""
    if not isinstance(text, str) or "/" not in text:
        raise _InapplicableError(f"{text!r} is not a JSON pointer")
    return tuple(part.replace("~1", "/").replace("~0", "~") for part in text.split("/")[1:])


def _get(document: Any, path: tuple[str, ...], *, or_null: bool = False) -> Any:
    """Returns the value at a path. If `or_null` is true and the last member does not exist, returns None."""
    for part in path[:-1]:
        document = _get_child(document, part)
    if or_null and isinstance(document, dict):
        return document.get(path[-1])
    return _get_child(document, path[-1]) if path else document


def _get_child(container: Any, part: str) -> Any:
    if isinstance(container, dict):
        if part not in container:
            raise _InapplicableError(f"{part!r} does not exist")
        return container[part]
    if isinstance(container, list):
        return container[_parse_index(container, part, len(container) - 1)]
    raise _InapplicableError(f"{part!r} is not in an object or array")


def _parse_index(container: list[Any], part: str, last: int) -> int:
    if _INDEX.fullmatch(part) is None or not -last - 1 <= int(part) <= last:
        raise _InapplicableError(f"{part!r} is not an index of an array of {len(container)}")
    return int(part) % (last + 1)


def _put(document: Any, path: tuple[str, ...], value: Any, *, replace: bool) -> None:
    container = _get(document, path[:-1])
    part = path[-1]
    if isinstance(container, dict):
        container[part] = value
    elif isinstance(container, list):
        if replace:
            container[_parse_index(container, part, len(container) - 1)] = value
        else:
            container.insert(len(container) if part == "-" else _parse_index(container, part, len(container)), value)
    else:
        raise _InapplicableError(f"{part!r} is not in an object or array")


def _remove(document: Any, path: tuple[str, ...]) -> None:
    container = _get(document, path[:-1])
    _get_child(container, path[-1])
    if isinstance(container, dict):
        del container[path[-1]]
    else:
        del container[int(path[-1])]


def _test(document: Any, path: tuple[str, ...], value: Any) -> None:
    try:
        present = _get(document, path)
    except _InapplicableError:
        if value is None:
            return  # like upstream, treat an absent value as null
        raise
    if not is_equal(present, value):
        raise _InapplicableError("the value differs from the tested one")


def _measure(value: Any) -> int:
    """Returns the size of a value as JSON. Raises BadRequest if the operations have nested it too deeply."""
    try:
        return len(orjson.dumps(value))
    except orjson.JSONEncodeError:
        raise BadRequest(f"the result of this JSON patch exceeds the max depth of {DEPTH_MAX}") from None
