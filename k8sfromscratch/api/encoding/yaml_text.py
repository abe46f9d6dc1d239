"""Writes JSON values as YAML text, with the bytes that Go's YAML library writes.

    {"b": ["1", "x"], "a": {}}  →  a: {}
                                   b:
                                   - "1"
                                   - x

Keys are sorted in natural order: `a2` is before `a10`. A text that a parser would read as a number, a time or a
constant has double quotes. Source: goyaml.v2's encode.go and sorter.go.
"""

import re
import string
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from k8sfromscratch.api.bounded_cache import cached
from k8sfromscratch.api.encoding.yaml_body import resolve_plain

_NUMBER_OR_TIME = re.compile(
    r"[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt ][0-9]{1,2}:.*)?"
)
"""Numbers to the base 60, dates and times."""
_KEY_PARTS = re.compile(r"[0-9]+|.", re.DOTALL)
_UNLIMITED = 2**31 - 1
_ORDERED_MAX = 512
"""After so many characters, keys are sorted by code points. Each character before needs a tuple."""


def to_yaml(value: Any) -> bytes:
    text: str = yaml.dump(value, Dumper=_Dumper, allow_unicode=True, width=_UNLIMITED)
    return text.encode()


def to_yaml_item(value: Any) -> bytes:
    """Returns the lines of one item of a list, for `join_yaml`."""
    return _remove_end(to_yaml([value]))


def join_yaml(head: Mapping[str, Any], member: str, items: Sequence[bytes]) -> bytes:
    """Returns the text of `head` with an additional member: the list of `items`, which `to_yaml_item` has written."""
    parts: list[bytes] = []
    for key in sorted([*head, member], key=_order):
        if key == member and items:
            parts += (f"{member}:\n".encode(), *items)
        else:
            parts.append(_remove_end(to_yaml({key: head.get(key, [])})))
    return b"".join(parts)


def _remove_end(text: bytes) -> bytes:
    """Removes the mark for the end of the document, which follows a last text that ends with empty lines."""
    return text[:-4] if text.endswith(b"\n...\n") else text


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


def _represent_mapping(dumper: _Dumper, mapping: Mapping[str, Any]) -> yaml.MappingNode:
    return dumper.represent_mapping("tag:yaml.org,2002:map", sorted(mapping.items(), key=lambda item: _order(item[0])))


@cached()
def _order(key: str) -> tuple[list[tuple[int, int, int]], str]:
    """Returns the sort key of a text: letters are after digits, and digits are after other characters."""
    parts = [
        (1, int(part), len(part)) if part[0] in string.digits else (2 if part.isalpha() else 0, ord(part), 0)
        for part in _KEY_PARTS.findall(key[:_ORDERED_MAX])
    ]
    return parts, key


_Dumper.add_representer(str, _represent_string)
_Dumper.add_representer(dict, _represent_mapping)
