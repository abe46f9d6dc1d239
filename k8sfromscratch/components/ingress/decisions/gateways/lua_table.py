"""Encodes data as a constructor of Lua, which the workers of nginx evaluate without access to any function."""

from collections.abc import Mapping, Sequence
from typing import Any

_PLAIN = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 !#$%&()*+,-./:;<=>?@[]^_`{|}~")
_FUNCTION_CHARACTERS_MAX = 100_000
"""A function of LuaJIT can have 65,536 constants, such as texts and tables. Each needs at least three characters."""


def encode_lua(value: Any) -> str:
    """Returns the text in one line. Entries with the value None are left out. Raises TypeError for other types than
    those of JSON.

    `{"a": ["x", 1]}` becomes `{["a"]={"x",1}}`.
    """
    match value:
        case bool():
            return "true" if value else "false"
        case int() | float():
            return repr(value)
        case str():
            return _quote(value)
        case Mapping():
            keys = [key for key, item in value.items() if item is not None]
            items = _encode_items([value[key] for key in keys])
            pairs = (f"[{encode_lua(key)}]={item}" for key, item in zip(keys, items, strict=True))
            return f"{{{','.join(pairs)}}}"
        case Sequence():
            return f"{{{','.join(_encode_items(value))}}}"
    raise TypeError(f"{type(value).__name__} has no form in Lua")


def _encode_items(items: Sequence[Any]) -> list[str]:
    """Encodes the items of a table. In a large table, each inner table gets its own function."""
    texts = [*map(encode_lua, items)]
    if sum(map(len, texts)) <= _FUNCTION_CHARACTERS_MAX:
        return texts
    return [f"(function()return{text}end)()" if text.startswith("{") else text for text in texts]


def _quote(text: str) -> str:
    """Writes quotes, backslashes, control characters and all bytes above 126 as `\\ddd`."""
    return '"' + "".join(chr(byte) if byte in _PLAIN else f"\\{byte:03d}" for byte in text.encode()) + '"'
