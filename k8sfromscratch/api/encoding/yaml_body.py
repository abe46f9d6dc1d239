"""Parses YAML bodies of requests into JSON values, by the rules of Go's parser.

    12:30:45, 2024-01-01    text                     PyYAML makes numbers and dates of them
    yes, on, n, Off         true or false            Go's parser still has these words of YAML 1.1
    on: 1, 8080: x          the keys "true", "8080"  keys are text in JSON
    0o17, 017, 1_000, 1e3   15, 15, 1000, 1000
    &a, *a, <<              anchors, aliases and merged maps

Only the first document is read. libyaml parses the text into events, and this module converts the events to values.

Source: goyaml.v2's resolve.go and decode.go, sigs.k8s.io/yaml.
"""

import base64
import binascii
import math
import re
import struct
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from k8sfromscratch.api.encoding import json_body
from k8sfromscratch.api.encoding.json_body import DEPTH_MAX, INTEGER_MAX
from k8sfromscratch.api.encoding.yaml_limits import Meter
from k8sfromscratch.api.errors import BadRequest

_TAG = "tag:yaml.org,2002:"
_RESOLVED_TAGS = frozenset(f"{_TAG}{name}" for name in ("str", "bool", "int", "float", "null", "timestamp"))
_CONSTANTS: Mapping[str, Any] = {
    **{form: True for word in ("y", "yes", "true", "on") for form in (word, word.capitalize(), word.upper())},
    **{form: False for word in ("n", "no", "false", "off") for form in (word, word.capitalize(), word.upper())},
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
    **dict.fromkeys((f"{sign}{word}" for sign in ("", "+") for word in (".inf", ".Inf", ".INF")), math.inf),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), -math.inf),
}
_INTEGER = re.compile(r"([-+]?)(0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9][0-9]*)")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_INTEGER_CHARS_MAX = 600
"""Longer numbers exceed 64 bits. Python can refuse to convert them."""
_BASES = {"x": 16, "b": 2, "o": 8}

# An alias repeats the nodes of its anchor, so a short text can contain billions of nodes. Go's parser limits the share
# of repeated nodes. `yaml_limits` also limits their bytes.
_ALIASED_NODES_UNLIMITED, _NODES_UNLIMITED = 100, 1000
_NODES_SMALL, _NODES_LARGE = 400_000, 4_000_000


@dataclass(slots=True)
class _Node:
    """A parsed value. `size` is the number of nodes in it, including itself."""

    value: Any
    size: int = 1


@dataclass(slots=True)
class _Document:
    events: Iterator[Any]
    anchors: dict[str, _Node] = field(default_factory=dict)
    nodes: int = 0
    aliased: int = 0
    duplicates: list[str] = field(default_factory=list)


def parse(body: bytes) -> tuple[Any, list[str]]:
    """Returns the first document, and a message for each duplicate key. The last value of a duplicate key remains.

    Raises BadRequest.
    """
    if body.startswith(b"{"):
        # Server-side apply has a YAML media type, but most clients send JSON, which is valid YAML. The JSON parser is
        # faster.
        try:
            value, duplicates = json_body.parse(body)
        except BadRequest:
            duplicates = [""]
        if not duplicates:
            return json_body.convert_go_numbers(value), []
    try:
        events: Iterator[Any] = yaml.parse(body, Loader=yaml.CSafeLoader)
        if b"*" in body:  # only then it can have aliases
            events = map(Meter().count, events)
        for event in events:
            if isinstance(event, yaml.DocumentStartEvent):
                document = _Document(events)
                return _read_node(document, next(events), 0).value, document.duplicates
        return None, []
    except yaml.YAMLError as error:
        raise BadRequest(f"error converting YAML to JSON: {_build_message(error)}") from error


def _read_node(document: _Document, event: Any, depth: int) -> _Node:
    if depth > DEPTH_MAX:
        raise yaml.YAMLError(f"exceeded max depth of {DEPTH_MAX}")
    if isinstance(event, yaml.AliasEvent):
        return _resolve_alias(document, event.anchor or "")
    document.nodes += 1
    if isinstance(event, yaml.ScalarEvent):
        node = _Node(_convert_number(_parse_scalar(event)))
    elif isinstance(event, yaml.SequenceStartEvent):
        node = _Node([])
        while not isinstance(item := next(document.events), yaml.SequenceEndEvent):
            child = _read_node(document, item, depth + 1)
            node.value.append(child.value)
            node.size += child.size
    else:
        node = _read_mapping(document, depth)
    if event.anchor is not None:
        document.anchors[event.anchor] = node
    return node


def _read_mapping(document: _Document, depth: int) -> _Node:
    mapping: dict[str, Any] = {}
    seen: set[tuple[type, Any]] = set()
    size = 1
    while not isinstance(event := next(document.events), yaml.MappingEndEvent):
        if _is_merge(event):
            if event.anchor is not None:
                document.anchors[event.anchor] = _Node(event.value)
            source_event = next(document.events)
            node = _read_node(document, source_event, depth + 1)
            is_list = isinstance(source_event, yaml.SequenceStartEvent)
            sources = node.value if is_list else [node.value]
            if not all(isinstance(source, dict) for source in sources):
                raise yaml.YAMLError("map merge requires map or sequence of maps as the value")
            for source in reversed(sources):  # the first source takes precedence
                mapping.update(source)
            size += node.size
            continue
        raw = (
            _parse_scalar(event)
            if isinstance(event, yaml.ScalarEvent)
            and event.anchor is None  # the meter and this module see the same anchors
            else _read_node(document, event, depth + 1).value
        )
        key = _format_key(raw)
        node = _read_node(document, next(document.events), depth + 1)
        if (type(raw), raw) in seen:
            document.duplicates.append(f"line {event.start_mark.line + 1}: key {_format_value(raw)} already set in map")
        seen.add((type(raw), raw))
        mapping[key] = node.value
        size += node.size + 1
    return _Node(mapping, size)


def _resolve_alias(document: _Document, name: str) -> _Node:
    if name not in document.anchors:
        raise yaml.YAMLError(f"unknown anchor '{name}' referenced")
    node = document.anchors[name]
    document.nodes += node.size
    document.aliased += node.size
    if document.aliased > _ALIASED_NODES_UNLIMITED and document.nodes > _NODES_UNLIMITED:
        share = (document.nodes - _NODES_SMALL) / (_NODES_LARGE - _NODES_SMALL)
        if document.aliased / document.nodes > 0.99 - 0.89 * min(max(share, 0.0), 1.0):
            raise yaml.YAMLError("document contains excessive aliasing")
    return _Node(_copy(node.value), node.size)


def _copy(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _copy(child) for key, child in value.items()}
    return [_copy(child) for child in value] if isinstance(value, list) else value


# -- scalars


def _is_merge(event: Any) -> bool:
    return (
        isinstance(event, yaml.ScalarEvent)
        and event.value == "<<"
        and (event.implicit[0] or event.tag == f"{_TAG}merge")
    )


def _parse_scalar(event: yaml.ScalarEvent) -> Any:
    tag, text = event.tag, event.value
    if (not tag and not event.implicit[0]) or tag == f"{_TAG}str":
        return text
    if tag == f"{_TAG}binary":
        try:
            return base64.b64decode("".join(text.split()), validate=True).decode(errors="replace")
        except binascii.Error:
            raise yaml.YAMLError("!!binary value contains invalid base64 data") from None
    if tag and tag not in _RESOLVED_TAGS:
        return text
    value = resolve_plain(text)
    if tag:
        type_name, tag_name = _name_type(value), tag.removeprefix(_TAG)
        if type_name != tag_name and (type_name, tag_name) not in (("int", "float"), ("str", "timestamp")):
            raise yaml.YAMLError(f"cannot decode !!{type_name} `{text}` as a !!{tag_name}")
    return value


def resolve_plain(text: str) -> Any:
    """Returns the value of a plain scalar."""
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    if not text[0].isascii() or text[0] not in "+-.0123456789":
        return text
    plain = text if text[0] == "." else text.replace("_", "")
    if len(plain) <= _INTEGER_CHARS_MAX and (match := _INTEGER.fullmatch(plain)):
        number = _parse_integer(match[1], match[2])
        if -(INTEGER_MAX + 1) <= number <= (INTEGER_MAX if match[1] else 2 * INTEGER_MAX + 1):
            return number
    if _FLOAT.fullmatch(plain) and math.isfinite(value := float(plain)):
        return value
    return text


def _parse_integer(sign: str, digits: str) -> int:
    base = _BASES.get(digits[1:2].lower(), 8 if digits.startswith("0") else 10)
    return int(sign + digits, base)


def _convert_number(value: Any) -> Any:
    """Converts a number as Go encodes it in JSON: 1.0 becomes 1, and integers above int64 become floats."""
    if isinstance(value, float):
        if not math.isfinite(value):
            text = "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"
            raise yaml.YAMLError(f"json: unsupported value: {text}")
        return int(value) if value.is_integer() and abs(value) <= INTEGER_MAX else value
    return float(value) if isinstance(value, int) and value > INTEGER_MAX else value


def _name_type(value: Any) -> str:
    match value:
        case None:
            return "null"
        case bool():
            return "bool"
        case int():
            return "int"
        case float():
            return "float"
    return "str"


# -- keys


def _format_key(value: Any) -> str:
    match value:
        case str():
            return value
        case bool():
            return "true" if value else "false"
        case int() if value <= INTEGER_MAX:
            return str(value)
        case float():
            return _format_float(value)
        case dict() | list():
            raise yaml.YAMLError("invalid map key: only scalars can be keys")
    raise yaml.YAMLError(f"unsupported map key: {_format_value(value)}")


def _format_float(value: float) -> str:
    """Formats a 32-bit float as Go does, with the fewest digits: `1.5`, `1e+06`."""
    narrow = _round_to_32_bits(value)
    if not math.isfinite(narrow):
        return ".nan" if math.isnan(narrow) else ".inf" if narrow > 0 else "-.inf"
    digits = next(d for d in range(9) if _round_to_32_bits(float(f"{narrow:.{d}e}")) == narrow)
    mantissa, _, exponent = f"{narrow:.{digits}e}".partition("e")
    if -4 <= int(exponent) < 6:
        return f"{narrow:.{max(digits - int(exponent), 0)}f}"
    return f"{mantissa}e{exponent}"


def _round_to_32_bits(value: float) -> float:
    try:
        return float(struct.unpack("<f", struct.pack("<f", value))[0])
    except OverflowError:
        return math.copysign(math.inf, value)


def _format_value(value: Any) -> str:
    if value is None:
        return "<nil>"
    return f'"{value}"' if isinstance(value, str) else _format_key(value)


def _build_message(error: yaml.YAMLError) -> str:
    if not isinstance(error, yaml.MarkedYAMLError):
        return f"yaml: {error}" if not str(error).startswith("json:") else str(error)
    mark = error.problem_mark or error.context_mark
    # Go's parser counts lines from 0, and its scanner from 1.
    line = 0 if mark is None else mark.line + isinstance(error, yaml.scanner.ScannerError)
    return f"yaml: {f'line {line}: ' if line else ''}{error.problem}"
