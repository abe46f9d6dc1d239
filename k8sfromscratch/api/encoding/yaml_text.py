"""Writes JSON values as YAML text, with the bytes that Go's YAML library writes.

    {"b": ["1", "x"], "a": {}}  →  a: {}
                                   b:
                                   - "1"
                                   - x

Keys are sorted in natural order: `a2` is before `a10`. A text that a parser would read as a number, a time or a
constant has double quotes. Source: goyaml.v2's encode.go and sorter.go.

The emitter gets one event after the other. `yaml.dump` would first build a node of 300 bytes for each value.
"""

import re
import string
from collections.abc import Mapping
from typing import IO, Any, Protocol, cast

import yaml

from k8sfromscratch.api.encoding.yaml_body import resolve_plain
from k8sfromscratch.common.bounded_cache import cached

_NUMBER_OR_TIME = re.compile(
    r"[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt ][0-9]{1,2}:.*)?"
)
"""Numbers to the base 60, dates and times."""
_KEY_PARTS = re.compile(r"[0-9]+|.", re.DOTALL)
_UNLIMITED = 2**31 - 1
_ORDERED_MAX = 512
"""After so many characters, keys are sorted by code points."""


class Output(Protocol):
    def write(self, data: bytes, /) -> object: ...


class _Text(bytearray):
    def write(self, data: bytes, /) -> None:
        self.extend(data)


def to_yaml(value: Any) -> bytes:
    output = _Text()
    write_yaml(value, output)
    return bytes(output)


def write_yaml(value: Any, output: Output) -> None:
    """Writes a document in blocks of a few kilobytes."""
    _write_open(value, output).close()


def write_yaml_item(value: Any, output: Output) -> None:
    """Writes the lines of one item of a list, for `frame_yaml_list`."""
    _write_open([value], output)


def frame_yaml_list(head: Mapping[str, Any], member: str, *, has_items: bool) -> tuple[bytes, bytes]:
    """Returns the text before and after the items of `member`, which `head` has in addition."""
    before, after = _Text(), _Text()
    for key in sorted(head, key=_order):
        _write_open({key: head[key]}, before if _order(key) < _order(member) else after)
    before.write(f"{member}:\n".encode() if has_items else f"{member}: []\n".encode())
    return bytes(before), bytes(after)


def _write_open(value: Any, output: Output) -> "_Dumper":
    """Writes a value without the mark for the end of a document, which follows a last text that ends with empty lines."""
    dumper = _Dumper(cast("IO[bytes]", output), allow_unicode=True, width=_UNLIMITED, encoding="utf-8")
    dumper.open()
    dumper.emit(yaml.DocumentStartEvent(explicit=False))
    _emit(dumper, value)
    dumper.emit(yaml.DocumentEndEvent(explicit=False))
    return dumper


def _emit(dumper: "_Dumper", value: Any) -> None:
    if isinstance(value, dict):
        dumper.emit(yaml.MappingStartEvent(None, None, True))
        for key in sorted(value, key=_order):
            _emit(dumper, key)
            _emit(dumper, value[key])
        dumper.emit(yaml.MappingEndEvent())
    elif isinstance(value, list | tuple):
        dumper.emit(yaml.SequenceStartEvent(None, None, True))
        for item in value:
            _emit(dumper, item)
        dumper.emit(yaml.SequenceEndEvent())
    else:
        node = cast("yaml.ScalarNode", dumper.represent_data(value))
        plain_tag = dumper.resolve(yaml.ScalarNode, node.value, (True, False))  # type: ignore[no-untyped-call]
        implicit = node.tag == plain_tag, isinstance(value, str)
        dumper.emit(yaml.ScalarEvent(None, node.tag, implicit, node.value, style=node.style))


class _Dumper(yaml.CSafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


def _represent_string(dumper: _Dumper, text: str) -> yaml.ScalarNode:
    if "\n" in text:
        style = "|"
    else:
        is_text = isinstance(resolve_plain(text), str) and not _NUMBER_OR_TIME.fullmatch(text)
        style = "" if is_text else '"'
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


@cached()
def _order(key: str) -> tuple[str, str]:
    """Returns the sort key of a text: letters are after digits, and digits are after other characters."""
    return "".join(map(_order_part, _KEY_PARTS.findall(key[:_ORDERED_MAX]))), key


def _order_part(part: str) -> str:
    """Numbers are sorted by their value, and then by their length with leading zeros."""
    if part[0] in string.digits:
        digits = part.lstrip("0")
        return f"1{chr(len(digits))}{digits}{chr(len(part))}"
    return f"2{part}" if part.isalpha() else f"0{part}"


_Dumper.add_representer(str, _represent_string)
