"""Compiles regular expressions in Go's syntax, which upstream uses for patterns of schemas and in CEL.

RE2 matches in linear time. Python's own module backtracks, so that a malicious pattern could block the server.
"""

from typing import Any

import re2

from k8sfromscratch.common.bounded_cache import BoundedCache

_MEMORY_BYTES_MAX = 8 << 20
"""The memory limit of a compiled pattern: RE2's default."""
_CACHE_BYTES_MAX = 32 << 20
_PATTERN_BYTES, _INSTRUCTION_BYTES = 16 * 1024, 32
"""Estimates for the memory of a compiled pattern. A short one such as `x{1000}` can have many instructions."""
_GO_MESSAGES = {
    "missing ]": "missing closing ]",
    "missing )": "missing closing )",
    "trailing \\": "trailing backslash at end of expression",
    "no argument for repetition operator": "missing argument to repetition operator",
    "invalid repetition size": "invalid repeat count",
    "bad repetition operator": "invalid nested repetition operator",
    "invalid perl operator": "invalid or unsupported Perl syntax",
    "invalid named capture group": "invalid named capture",
}
"""Translates RE2's error messages to those of Go's package `regexp`, if they differ."""


class BadPattern(ValueError):
    """An invalid regular expression. The message contains the reason."""


_compiled = BoundedCache[str, Any](_CACHE_BYTES_MAX)


def compile_pattern(text: str) -> Any:
    """Compiles a regular expression, or returns it from the cache. Raises BadPattern."""
    if (pattern := _compiled.get(text)) is not None:
        return pattern
    options = re2.Options()
    options.log_errors = False
    options.max_mem = _MEMORY_BYTES_MAX
    try:
        pattern = re2.compile(text, options)
    except (re2.error, UnicodeError) as error:
        raise BadPattern(f"error parsing regexp: {_reason(error)}") from None
    re2.purge()  # the library's own cache has no limit in bytes
    _compiled.put(text, pattern, _PATTERN_BYTES + _INSTRUCTION_BYTES * (pattern.programsize + len(text)))
    return pattern


def _reason(error: Exception) -> str:
    """Returns the message of Go's package `regexp`, for example ``missing closing ]: `[` ``."""
    raw = error.args[0] if error.args else "invalid"
    if not isinstance(raw, bytes):
        return str(error)
    reason, _, part = raw.decode(errors="replace").partition(": ")
    return f"{_GO_MESSAGES.get(reason, reason)}: `{part}`"


def replace_surrogates(text: str) -> str:
    """Replaces half surrogate pairs, which have no UTF-8 encoding and which RE2 rejects."""
    return text if text.isascii() else text.encode("utf-8", "replace").decode()
