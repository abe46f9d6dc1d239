"""Parses the Accept header with the same results as Kubernetes' parser, goautoneg.

    application/json;q=0.5, application/yaml   →  application/yaml, application/json

Clients can notice two peculiarities of this parser. The names of media types are case-sensitive. And a clause without a
wildcard moves before a neighbor with one, even if the neighbor has a higher `q`.
"""

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

_NUMBER = re.compile(r"[+-]?(\d++\.?\d*+|\.\d+)([eE][+-]?\d+)?")
INSERTED_MAX = 64
"""The insertion sort needs quadratic time. More clauses are sorted by `q`, and then by their wildcards."""


class Clause(NamedTuple):
    """One media range of the header. `parameters` does not contain `q`."""

    type: str
    subtype: str
    parameters: Mapping[str, str]

    def includes(self, media_type: str) -> bool:
        """Returns whether a media type, for example `application/json`, is in this range."""
        type_, _, subtype = media_type.partition("/")
        return (self.type, self.subtype) in ((type_, subtype), (type_, "*"), ("*", "*"))


def parse(header: str) -> Sequence[Clause]:
    """Returns the valid clauses, with the most preferred one first."""
    clauses: list[tuple[float, Clause]] = []
    for text in header.split(","):
        media_range, *options = text.split(";")
        type_, slash, subtype = (part.strip(" ") for part in media_range.partition("/"))
        if not slash and type_ == "*":
            subtype = "*"
        if not subtype or "/" in subtype:
            continue
        parameters = {
            name.strip(" "): value
            for name, value in (option.split("=") for option in options if option.count("=") == 1)
        }
        quality = parameters.pop("q", "1")
        clause = Clause(type_, subtype, {name: value.strip(" ") for name, value in parameters.items() if value})
        clauses.append((float(quality) if _NUMBER.fullmatch(quality) else 0.0, clause))
        if len(clauses) <= INSERTED_MAX:
            _move_forward(clauses)
    if len(clauses) > INSERTED_MAX:
        clauses.sort(key=lambda each: (-each[0], each[1].type == "*", each[1].subtype == "*"))
    return [clause for _, clause in clauses]


def _move_forward(clauses: list[tuple[float, Clause]]) -> None:
    """Moves the last clause before those that it precedes.

    This is one step of the insertion sort in goautoneg. Other sorts give other results, because `_precedes` is not
    transitive.
    """
    index = len(clauses) - 1
    while index > 0 and _precedes(clauses[index], clauses[index - 1]):
        clauses[index - 1], clauses[index] = clauses[index], clauses[index - 1]
        index -= 1


def _precedes(clause: tuple[float, Clause], other: tuple[float, Clause]) -> bool:
    return (
        clause[0] > other[0]
        or (clause[1].type != "*" and other[1].type == "*")
        or (clause[1].subtype != "*" and other[1].subtype == "*")
    )
