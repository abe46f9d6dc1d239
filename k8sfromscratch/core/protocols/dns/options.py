"""Reads the arguments and options of the Corefile's directives. Each function raises CorefileError."""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api.times import parse_duration_s
from k8sfromscratch.core.protocols.dns.corefile import CorefileError, Line
from k8sfromscratch.core.protocols.dns.names import Name, join_names
from k8sfromscratch.core.protocols.dns.records import TYPES

PATTERN_LENGTH_MAX = 10_000


def take_args(line: Line, least: int, most: int | None = None) -> tuple[str, ...]:
    """Returns the arguments if their number is allowed. `most` is `least` by default."""
    most = least if most is None else most
    if not least <= len(line.args) <= most:
        raise line.error(f"Wrong argument count or unexpected line ending after '{line.words[-1]}'")
    return line.args


def parse_integer(line: Line, text: str, least: int = 0, most: int = 2**31 - 1) -> int:
    if not text.isdecimal() or not least <= int(text) <= most:
        raise line.error(f"'{line.name}' needs a number from {least} to {most}, not '{text}'")
    return int(text)


def parse_seconds(line: Line, text: str) -> float:
    """Parses a duration in Go's format, such as 1m30s. Only 0 needs no unit."""
    try:
        return 0.0 if text == "0" else parse_duration_s(text)
    except ValueError as error:
        raise line.error(f"'{text}' is {error}") from error


def parse_zone_list(line: Line, texts: Sequence[str], default: Sequence[Name] = ((),)) -> tuple[Name, ...]:
    """Returns the zones, or `default` if `texts` is empty."""
    try:
        return join_names(texts, default)
    except ValueError as error:
        raise line.error(str(error)) from error


def parse_pattern(line: Line, text: str) -> Any:
    """Compiles a regular expression in Go's syntax."""
    if len(text) > PATTERN_LENGTH_MAX:
        raise line.error(f"a regular expression has at most {PATTERN_LENGTH_MAX} characters")
    from k8sfromscratch.api.regexes import BadPattern, compile_pattern  # most Corefiles have no patterns

    try:
        return compile_pattern(text)
    except BadPattern as error:
        raise line.error(str(error)) from error


def parse_type(line: Line, text: str) -> int:
    """Returns the number of a record type."""
    if text.upper() not in TYPES:
        raise line.error(f"'{text}' is not a record type that is supported")
    return TYPES[text.upper()]


def unknown_option(line: Line) -> CorefileError:
    return line.error(f"unknown property '{line.name}'")
