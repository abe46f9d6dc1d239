"""Exceptions of the machine tool.

ToolError         a command has failed; the message states why
└── ApiFailure    the apiserver has rejected a request
"""


class ToolError(Exception):
    pass


class ApiFailure(ToolError):
    """`code` is the HTTP status, and `reason` the apiserver's message."""

    def __init__(self, code: int, reason: str, request: str = "") -> None:
        super().__init__(f"{request}: {code} {reason}" if request else reason)
        self.code = code
        self.reason = reason


class Killed(ToolError):
    """A signal has ended a child process."""
