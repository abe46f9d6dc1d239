"""Parses files with environment variables, which containers write for others (`fileKeyRef`, KEP-3721).

    # a comment
    DB_ADDRESS='10.0.0.7'     # the quotation marks are necessary
    BANNER='two
    lines'
    EMPTY= # nothing

The format is a subset of what a POSIX shell reads: values are literal, without escape sequences and expansions.
"""

import re

_BLANK = re.compile(r"[ \t]*(?:#[^\n]*)?(?:\n|\Z)")
_ASSIGNMENT = re.compile(
    r"""[ \t]*+ (?P<name> [^=\n]*[^=\s]) =
        (?: '(?P<value>[^']*)' | (?=[ \t]) )
        [ \t]* (?: (?<=[ \t])\#[^\n]* )? (?:\n|\Z)""",
    re.VERBOSE,
)


def find_variable(text: str, name: str) -> str | None:
    """Returns the first value of a variable, or None if the file does not set it.

    Raises ValueError for an invalid line before the variable.
    """
    text, position = text.replace("\r\n", "\n"), 0
    while position < len(text):
        line = _BLANK.match(text, position) or _ASSIGNMENT.match(text, position)
        if line is None:
            number = text.count("\n", 0, position) + 1
            raise ValueError(f"invalid environment variable format at line {number}: expected NAME='VALUE'")
        if line.re is _ASSIGNMENT and line["name"] == name:
            return line["value"] or ""
        position = line.end()
    return None
