"""The records that the log collector sends, and how it parses them.

container log    2026-01-02T03:04:05.000000006Z stdout F listening      parts of a long line have the tag P
journal          {"__REALTIME_TIMESTAMP": "1767323045000000", "MESSAGE": "listening", "_SYSTEMD_UNIT": …}
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from k8sfromscratch.components.log_collector.decisions.log_lines import parse_container_line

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


def split_long_line(record: LogEntry) -> Iterator[LogEntry]:
    """Yields the record, or its parts if its text has more bytes than Loki accepts. No part ends inside a character.

    Each part is one nanosecond later than the previous one. That keeps their order, and Loki drops no equal part as a
    duplicate.
    """
    text, time_ns = record.text.encode(), record.time_ns
    start = 0
    while len(text) - start > _LINE_BYTES_MAX:
        part = text[start : start + _LINE_BYTES_MAX].decode(errors="ignore")
        yield LogEntry(time_ns, part, record.origin)
        start, time_ns = start + len(part.encode()), time_ns + 1
    yield LogEntry(time_ns, text[start:].decode(), record.origin) if start else record


def parse_journal_entry(entry: Mapping[str, Any], node: str) -> LogEntry:
    """Converts an entry of `journalctl --output=json`."""
    text = _read_journal_field(entry.get("MESSAGE"))
    unit = _read_journal_field(entry.get("_SYSTEMD_UNIT") or entry.get("SYSLOG_IDENTIFIER"))
    return LogEntry(int(entry["__REALTIME_TIMESTAMP"]) * 1000, text, Origin("journal", node, detail=unit))


def _read_journal_field(value: Any) -> str:
    """A value that is no text is a list of bytes. A field that an entry has several times is a list of values."""
    if not isinstance(value, list):
        return str(value or "")
    if all(isinstance(item, int) for item in value):
        return bytes(value).decode(errors="replace")
    return "\n".join(map(_read_journal_field, value))
