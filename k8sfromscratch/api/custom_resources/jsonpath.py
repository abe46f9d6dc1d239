"""Evaluates the JSONPath expressions of `additionalPrinterColumns`. They are a part of kubectl's JSONPath.

    .spec.replicas      .status.conditions[?(@.type=="Ready")].status      .spec.ports[0].port      .spec.hosts[*]      ..image
    .metadata.annotations.example\\.com/owner      ['a key']      [-1]      [0:2]
    .spec.http[].host       the first item

    compile_path(".spec.replicas").find(obj)        all values at this path, in order

Source: client-go's util/jsonpath.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import eq, ge, gt, le, lt, ne
from typing import Any

from k8sfromscratch.common.bounded_cache import cached

VALUES_MAX = 1000
"""The maximum number of values that a path returns. `..` can find the values of a deep object many times."""

Step = Callable[[Any], list[Any]]

_FIELD = re.compile(r"(?:[^\s.\[\]{}()?@'\"\\*,]|\\.)+")
_QUOTED = re.compile(r"\['(?P<quoted>(?:[^'\\]|\\.)+)'\]")
_INDEX = re.compile(r"-?\d+")
_SLICE = re.compile(r"(-?\d*):(-?\d*)(?::(\d+))?")
_FILTER = re.compile(r"\s*@((?:\\.|[^=!<>])*+)(?:(==|!=|<=|>=|<|>)(.+))?", re.DOTALL)


class PathError(ValueError):
    """An invalid path. The message contains the reason."""


@dataclass(frozen=True, slots=True)
class JsonPath:
    steps: tuple[Step, ...]

    def find(self, value: Any) -> list[Any]:
        values = [value]
        for step in self.steps:
            values = [child for parent in values for child in step(parent)][:VALUES_MAX]
        return values


@cached()
def compile_path(text: str) -> JsonPath:
    """Compiles a path, with or without braces around it. Raises PathError."""
    inner = text[1:-1] if text.startswith("{") and text.endswith("}") else text
    return JsonPath(tuple(_parse_steps(inner.removeprefix("$"))))


def parse_field_names(text: str) -> tuple[str, ...] | None:
    """Returns the field names of a path that contains only fields, such as `.spec.color` or `.spec['a b']`.

    Returns None for all other paths.
    """
    rest, fields = text, []
    while rest:
        match = _FIELD.match(rest, 1) if rest[0] == "." else _QUOTED.match(rest)
        if match is None:
            return None
        fields.append(_unescape(match.group("quoted") if rest[0] == "[" else match.group()))
        rest = rest[match.end() :]
    return tuple(fields) or None


def _parse_steps(text: str) -> list[Step]:
    steps: list[Step] = []
    at = 0
    while at < len(text):
        if text.startswith("..", at):
            steps.append(_get_descendants)
            at += 1 if text[at + 2 : at + 3] not in ("[", "*") else 2
        elif text[at] == "[":
            end = _find_closing_bracket(text, at)
            steps.append(_parse_bracket(text[at + 1 : end].strip()))
            at = end + 1
        elif text[at] == "." or at == 0:
            at += text[at] == "."
            if text.startswith("*", at):
                steps.append(_get_members)
                at += 1
            elif text.startswith("[", at):
                continue
            else:
                match = _FIELD.match(text, at)
                if match is None:
                    if at == len(text) and not steps:
                        break
                    raise PathError(f"unrecognized character in action: {text[at : at + 1]!r} at {at}")
                steps.append(_build_field_step(_unescape(match.group())))
                at = match.end()
        elif text.startswith("*", at):
            steps.append(_get_members)
            at += 1
        else:
            raise PathError(f"unrecognized character in action: {text[at]!r} at {at}")
    return steps


def _find_closing_bracket(text: str, start: int) -> int:
    depth, quote = 0, ""
    for at in range(start, len(text)):
        letter = text[at]
        if quote:
            quote = "" if letter == quote and text[at - 1] != "\\" else quote
        elif letter in "'\"":
            quote = letter
        elif letter == "[":
            depth += 1
        elif letter == "]":
            depth -= 1
            if not depth:
                return at
    raise PathError("unterminated array")


def _parse_bracket(inner: str) -> Step:
    if inner == "*":
        return _get_members
    if inner.startswith("?(") and inner.endswith(")"):
        return _parse_filter(inner[2:-1])
    if inner[:1] in ("'", '"') and inner[-1:] == inner[:1] and len(inner) > 1:
        return _build_field_step(inner[1:-1].replace(f"\\{inner[0]}", inner[0]))
    if not inner or _INDEX.fullmatch(inner):
        return _build_item_step(int(inner or 0))
    match = _SLICE.fullmatch(inner)
    if match is not None:
        first, last, step = (int(part) if part else None for part in match.groups())
        if step == 0:
            raise PathError("step must be > 0")
        return lambda value: value[first:last:step] if isinstance(value, list) else []
    if "," in inner:
        parts = [_parse_bracket(part.strip()) for part in inner.split(",")]
        return lambda value: [item for part in parts for item in part(value)]
    raise PathError(f"invalid array index {inner}")


def _parse_filter(condition: str) -> Step:
    match = _FILTER.fullmatch(condition)
    if match is None:
        raise PathError(f"unrecognized filter {condition!r}")
    left, operator, right = match.groups()
    path = JsonPath(tuple(_parse_steps(left.rstrip())))
    if operator is None:
        return lambda value: [item for item in _as_list(value) if path.find(item)]
    find_right_values = _parse_operand(right.strip() or right)
    is_true = _OPERATORS[operator]

    def select(value: Any) -> list[Any]:
        selected = []
        for item in _as_list(value):
            left_values, right_values = path.find(item), find_right_values(item)
            if (
                len(left_values) == 1
                and len(right_values) == 1
                and _is_comparable(left_values[0], right_values[0])
                and is_true(left_values[0], right_values[0])
            ):
                selected.append(item)
        return selected

    return select


def _parse_operand(text: str) -> Callable[[Any], Sequence[Any]]:
    if text.startswith("@"):
        return JsonPath(tuple(_parse_steps(text[1:]))).find
    if text[:1] in ("'", '"') and text[-1:] == text[:1] and len(text) > 1:
        literal: Any = text[1:-1]
    elif text in ("true", "false"):
        literal = text == "true"
    else:
        try:
            literal = float(text)
        except ValueError:
            raise PathError(f"cannot read {text!r} in a filter") from None
    return lambda _: (literal,)


_OPERATORS: dict[str, Callable[[Any, Any], bool]] = {
    "==": eq,
    "!=": ne,
    "<": lt,
    "<=": le,
    ">": gt,
    ">=": ge,
}


def _is_comparable(left: Any, right: Any) -> bool:
    kinds: tuple[type | tuple[type, ...], ...] = (str, bool, (int, float))
    return any(isinstance(left, kind) and isinstance(right, kind) for kind in kinds) and isinstance(
        left, bool
    ) == isinstance(right, bool)


def _build_field_step(name: str) -> Step:
    return lambda value: [value[name]] if isinstance(value, dict) and name in value else []


def _build_item_step(index: int) -> Step:
    return lambda value: [value[index]] if isinstance(value, list) and -len(value) <= index < len(value) else []


def _get_members(value: Any) -> list[Any]:
    return list(value.values()) if isinstance(value, dict) else _as_list(value)


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def _get_descendants(value: Any) -> list[Any]:
    descendants: list[Any] = []
    waiting = [value]
    while waiting and len(descendants) < VALUES_MAX:
        node = waiting.pop(0)
        descendants.append(node)
        waiting += _get_members(node)
    return descendants


def _unescape(name: str) -> str:
    return re.sub(r"\\(.)", r"\1", name)
