"""Parses and filters container logs in the format of CRI, one record per line: `2026-01-02T03:04:05.000000006Z stdout F
text`.

The tag is F for a complete line. Long lines are split into records with the tag P, and the last part has the tag F.

`LogFilter` receives the bytes of a log file and returns the output for `kubectl logs`. The caller finds the position
for `tailLines`, follows the file and handles its rotation.
"""

from dataclasses import dataclass, field
from datetime import datetime

from k8sfromscratch.api.times import parse_time


class MalformedLog(ValueError):
    """A line is not a valid log record."""


@dataclass(frozen=True, slots=True)
class LogLine:
    """One log record. `content` ends with a newline unless the record is partial."""

    timestamp: str
    stream: str
    partial: bool
    content: bytes


def parse_line(line: bytes) -> LogLine:
    """Parses one record without its newline. Raises MalformedLog."""
    parts = line.split(b" ", 3)
    if len(parts) < 3:
        raise MalformedLog(f"not a log record: {line[:80]!r}")
    stamp, stream, tags = parts[0].decode(errors="replace"), parts[1].decode(errors="replace"), parts[2].split(b":")
    if stream not in ("stdout", "stderr"):
        raise MalformedLog(f"unknown stream in log record: {line[:80]!r}")
    partial = tags[0] == b"P"
    content = parts[3] if len(parts) == 4 else b""
    return LogLine(stamp, stream, partial, content if partial else content + b"\n")


def parse_timestamp(stamp: str) -> datetime:
    """Parses a record's time. The result has microseconds, the record nanoseconds. Raises MalformedLog."""
    head, dot, fraction = stamp.partition(".")
    digits = ""
    for character in fraction:
        if not character.isdigit():
            break
        digits += character
    zone = fraction[len(digits) :] if dot else ""
    text = f"{head}.{digits[:6].ljust(6, '0')}{zone}" if dot else head
    try:
        return parse_time(text)
    except ValueError as error:
        raise MalformedLog(f"not a time of a log record: {stamp!r}") from error


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The options of `kubectl logs`. `tail_lines` is None for the whole log."""

    follow: bool = False
    tail_lines: int | None = None
    since: datetime | None = None
    timestamps: bool = False
    limit_bytes: int | None = None
    stream: str = ""


@dataclass(slots=True)
class LogFilter:
    """Filters and formats log records.

    `since` omits older records. `limit_bytes` limits the size of the output. `stream` selects stdout or stderr.
    """

    since: datetime | None = None
    timestamps: bool = False
    limit_bytes: int | None = None
    stream: str = ""
    _rest: bytes = b""
    _in_partial: dict[str, bool] = field(default_factory=dict)
    _sent_bytes: int = 0

    @classmethod
    def of(cls, options: LogOptions) -> "LogFilter":
        return cls(options.since, options.timestamps, options.limit_bytes, options.stream)

    @property
    def exhausted(self) -> bool:
        return self.limit_bytes is not None and self._sent_bytes >= self.limit_bytes

    def feed(self, data: bytes) -> bytes:
        """Returns the output for `data`. Keeps an incomplete record until the next call."""
        *lines, self._rest = (self._rest + data).split(b"\n")
        out = b"".join(self._render(line) for line in lines if line)
        if self.limit_bytes is not None:
            out = out[: max(self.limit_bytes - self._sent_bytes, 0)]
        self._sent_bytes += len(out)
        return out

    def _render(self, line: bytes) -> bytes:
        record = parse_line(line)
        if self.stream and record.stream != self.stream:
            return b""
        if self.since is not None and parse_timestamp(record.timestamp) < self.since:
            return b""
        continued = self._in_partial.get(record.stream, False)
        self._in_partial[record.stream] = record.partial
        if self.timestamps and not continued:
            return record.timestamp.encode() + b" " + record.content
        return record.content


def tail_offset(data: bytes, lines: int) -> int:
    """Returns the offset of the last `lines` records in a complete log. Ignores a last record without a newline."""
    end = data.rfind(b"\n")
    if lines <= 0 or end < 0:
        return end + 1
    position = end
    for _ in range(lines):
        position = data.rfind(b"\n", 0, position)
        if position < 0:
            return 0
    return position + 1
