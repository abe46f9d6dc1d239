"""The header `traceparent`: the trace and the span to which a request belongs.

    00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01
       trace                            span             flags; 1: the client records the trace

Source: W3C Trace Context, §3.2.
"""

import re
from typing import NamedTuple

_FORMAT = re.compile(r"([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?")
_SAMPLED = 1


class TraceParent(NamedTuple):
    """The trace and the calling span, as hexadecimal digits."""

    trace: str
    span: str
    is_sampled: bool = True

    def __str__(self) -> str:
        return f"00-{self.trace}-{self.span}-{int(self.is_sampled):02x}"


def parse_traceparent(text: str) -> TraceParent | None:
    """Returns None if the header is not valid: a request must not fail because of it."""
    match = _FORMAT.fullmatch(text)
    if match is None or match[1] == "ff" or (match[1] == "00" and match[5]):
        return None
    trace, span = match[2], match[3]
    if not int(trace, 16) or not int(span, 16):
        return None
    return TraceParent(trace, span, bool(int(match[4], 16) & _SAMPLED))
