"""Finds the route of a request in a table, so that the check of rights and the handler use one reading of the path.

    /pods                        only this path
    /exec/{namespace}/{pod}      each name stands for one segment
    /logs/{path...}              the last name stands for any number of segments

A final slash is ignored. A path with an empty segment, `.` or `..` has no route, because other servers and the file
system would read it differently.
"""

from collections.abc import Mapping
from typing import TypeVar

T = TypeVar("T")


def find_route(table: Mapping[str, T], path: str) -> tuple[T | None, dict[str, str]]:
    """Returns the value of the first pattern that matches, or None, and the segments by their names in the pattern."""
    segments = path.removesuffix("/").split("/")
    if {"", ".", ".."}.isdisjoint(segments[1:]):
        for pattern, route in table.items():
            if (names := _match(pattern.removesuffix("/").split("/"), segments)) is not None:
                return route, names
    return None, {}


def _match(pattern: list[str], segments: list[str]) -> dict[str, str] | None:
    if pattern[-1].endswith("...}") and len(segments) >= (fixed := len(pattern) - 1):
        segments = [*segments[:fixed], "/".join(segments[fixed:])]
    if len(pattern) != len(segments):
        return None
    pairs = list(zip(pattern, segments, strict=True))
    if any(part != segment for part, segment in pairs if not part.startswith("{")):
        return None
    return {part.strip("{.}"): segment for part, segment in pairs if part.startswith("{")}
