"""Exceptions of the machine tool.

ToolError         a command has failed; the message states why
└── ApiFailure    the apiserver has rejected a request
"""

from collections.abc import Sequence


class ToolError(Exception):
    pass


class ApiFailure(ToolError):
    """`code` is the HTTP status, `reason` the apiserver's message, and `fields` the paths that it finds invalid."""

    def __init__(self, code: int, reason: str, request: str = "", fields: Sequence[str] = ()) -> None:
        super().__init__(f"{request}: {code} {reason}" if request else reason)
        self.code = code
        self.reason = reason
        self.fields = fields


class Killed(ToolError):
    """A signal has ended a child process."""
