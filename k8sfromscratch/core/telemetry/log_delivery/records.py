"""The records that the log collector sends, and how it parses them.

container log    2026-01-02T03:04:05.000000006Z stdout F listening      parts of a long line have the tag P
journal          {"__REALTIME_TIMESTAMP": "1767323045000000", "MESSAGE": "listening", "_SYSTEMD_UNIT": …}
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from k8sfromscratch.core.telemetry.log_lines import parse_container_line

_LINE_BYTES_MAX = 256 * 1024
"""Longer lines are split. Loki rejects them with its default settings."""


class Origin(NamedTuple):
    """Where records come from. Fields that do not apply are empty."""

    job: str
    """pods, files or journal."""
    node: str
    namespace: str = ""
    pod: str = ""
    uid: str = ""
    container: str = ""
    detail: str = ""
    """stdout or stderr, the path of the file, or the unit of the journal."""
    app: str = ""
    """The pod's label app.kubernetes.io/name or app."""


class LogEntry(NamedTuple):
    """`time_ns` counts nanoseconds since 1970."""

    time_ns: int
    text: str
    origin: Origin


class ContainerLines:
    """Joins the parts of long lines. The position of the file must not pass a line whose end is missing."""

    def __init__(self) -> None:
        self._parts: dict[str, list[str]] = {}

    @property
    def is_complete(self) -> bool:
        """Whether no line waits for its next part."""
        return not self._parts

    def parse(self, line: bytes, origin: Origin) -> LogEntry | None:
        """Returns the record that ends with this line of the file. Returns None for a part, and for malformed lines."""
        parsed = parse_container_line(line)
        if parsed is None:
            return None
        stream, _, rest = parsed.text.partition(" ")
        tag, _, text = rest.partition(" ")
        parts = self._parts.setdefault(stream, [])
        parts.append(text)
        if tag.startswith("P") and sum(map(len, parts)) < _LINE_BYTES_MAX:
            return None
        del self._parts[stream]
        return LogEntry(parsed.time_ns, "".join(parts), origin._replace(detail=stream))


def parse_journal_entry(entry: Mapping[str, Any], node: str) -> LogEntry:
    """Converts an entry of `journalctl --output=json`. A message that is no text is a list of bytes."""
    message = entry.get("MESSAGE") or ""
    text = bytes(message).decode(errors="replace") if isinstance(message, list) else str(message)
    unit = str(entry.get("_SYSTEMD_UNIT") or entry.get("SYSLOG_IDENTIFIER") or "")
    return LogEntry(int(entry["__REALTIME_TIMESTAMP"]) * 1000, text, Origin("journal", node, detail=unit))
