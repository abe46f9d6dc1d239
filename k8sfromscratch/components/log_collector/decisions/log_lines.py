"""Lines of container logs and journals, and the position from which a reader continues.

    container    2026-12-23T23:23:52.123456789Z listening on port 80
    journal      Dec 23 23:23:52.123456 worker-1 kubelet[311]: the node is ready

A log cannot be read from an exact position, only from a second. `Cursor` removes the lines that the reader knows already.
"""

import re
from collections import Counter, deque
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

NS = 1_000_000_000
OVERLAP_S = 2
"""A new request begins this long before the last line. Two writers of a log can write in another order than their times."""

_CONTAINER = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) ?(.*)", re.DOTALL)
_JOURNAL = re.compile(r"(\w{3} \d\d \d\d:\d\d:\d\d)\.(\d{6}) \S+ (.*)", re.DOTALL)


@dataclass(frozen=True, slots=True, order=True)
class Line:
    """`time_ns` counts nanoseconds since 1970."""

    time_ns: int
    text: str


def parse_container_line(raw: bytes) -> Line | None:
    """Parses a line with a timestamp. Returns None for any other text, such as an error of the kubelet."""
    found = _CONTAINER.fullmatch(raw.decode(errors="replace"))
    if found is None:
        return None
    second, fraction, offset, text = found.groups()
    moment = datetime.fromisoformat(second + offset.replace("Z", "+00:00"))
    return Line(int(moment.timestamp()) * NS + int((fraction or "").ljust(9, "0")), text)


def parse_journal_line(raw: bytes, now: datetime) -> Line | None:
    """Parses a line of `journalctl --utc --output=short-precise`. Its time has no year, so it is the last such day."""
    found = _JOURNAL.fullmatch(raw.decode(errors="replace"))
    if found is None:
        return None
    stamp, microseconds, text = found.groups()
    for year in (now.year, now.year - 1):
        try:
            moment = datetime.strptime(f"{year} {stamp}", "%Y %b %d %H:%M:%S").replace(tzinfo=UTC)
        except ValueError:
            continue  # February 29 of another year, or no date
        if moment <= now + timedelta(days=1):
            return Line(int(moment.timestamp()) * NS + int(microseconds) * 1000, text)
    return None


def format_second(time_ns: int) -> str:
    """Returns the time for the parameter `sinceTime`, rounded down."""
    return datetime.fromtimestamp(time_ns // NS, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


@dataclass(slots=True)
class Cursor:
    """Accepts each line of a log once, although each new request returns the last ones again."""

    latest_ns: int = 0
    _floor_ns: int | None = 0
    """Time of the first line after `tailLines`: the overlap must not return earlier ones. None until it arrives."""
    _recent: deque[Line] = field(default_factory=deque)
    _repeated: Counter[Line] = field(default_factory=Counter)

    def begin_request(self, *, has_tail: bool = False) -> str:
        """Returns the `sinceTime` of the next request, or "" before the first line. With `has_tail`, the request returns
        only the last lines of the log.
        """
        if has_tail:
            self._floor_ns = None
        self._repeated = Counter(self._recent)
        return format_second(self.latest_ns - OVERLAP_S * NS) if self.latest_ns else ""

    def accept(self, line: Line) -> bool:
        """Returns whether the line is new."""
        if self._floor_ns is None:
            self._floor_ns = line.time_ns
        if line.time_ns < self._floor_ns:
            return False
        if self._repeated.get(line, 0) > 0:
            self._repeated[line] -= 1
            return False
        self.latest_ns = max(self.latest_ns, line.time_ns)
        self._recent.append(line)
        while self._recent[0].time_ns < self.latest_ns - (OVERLAP_S + 1) * NS:
            self._recent.popleft()
        return True
