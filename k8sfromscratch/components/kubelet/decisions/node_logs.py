"""Queries for the logs of a node: `/logs/?query=kubelet&sinceTime=…` of the kubelet (NodeLogQuery, KEP-2258).

    query=kubelet        the journal of the service kubelet; up to four services, and the options below
    query=/dpkg.log      the file /var/log/dpkg.log, without options
    (no query)           the path after /logs/ names a file or directory

Parameters and messages are upstream's.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime

import orjson

from k8sfromscratch.api.errors import BadRequest, NotAcceptable
from k8sfromscratch.api.regexes import BadPattern, compile_pattern
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.common.records import record

SERVICES_MAX = 4
SERVICE_CHARS_MAX = 256
TAIL_LINES_MAX = 100_000

_RFC_3339 = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
_INTEGER = re.compile(r"[+-]?[0-9]+")


@record
class LogQuery:
    """A valid query: either services, or the path of one file below /var/log."""

    services: tuple[str, ...] = ()
    file: str = ""
    since: datetime | None = None
    until: datetime | None = None
    boot: int | None = None
    tail_lines: int | None = None
    pattern: str = ""

    @property
    def has_options(self) -> bool:
        return bool(self.pattern) or any(
            option is not None for option in (self.since, self.until, self.boot, self.tail_lines)
        )


def parse_query(parameters: Mapping[str, Sequence[str]]) -> LogQuery | None:
    """Returns the query, or None if the request has none of its parameters. Raises BadRequest or NotAcceptable."""
    problems: list[str] = []
    names = [name for name in parameters.get("query") or () if name.strip()]
    if "query" in parameters and not names:
        problems.append(_invalid("query", parameters["query"], "query cannot be empty"))
    since, until = (_parse_time(parameters, name, problems) for name in ("sinceTime", "untilTime"))
    boot, tail_lines = (_parse_number(parameters, name, problems) for name in ("boot", "tailLines"))
    _reject(problems, BadRequest)
    files = [name.replace("\\", "/") for name in names if "/" in name or "\\" in name]
    services = tuple(name for name in names if "/" not in name and "\\" not in name)
    pattern = (parameters.get("pattern") or [""])[0]
    query = LogQuery(services, files[0] if files else "", since, until, boot, tail_lines, pattern)
    if query == LogQuery():
        return None
    _reject([*_check_names(query, files), *_check_options(query)], NotAcceptable)
    return query


def _parse_time(parameters: Mapping[str, Sequence[str]], name: str, problems: list[str]) -> datetime | None:
    text = (parameters.get(name) or [""])[0]
    if not text:
        return None
    try:
        if _RFC_3339.fullmatch(text):
            return parse_time(text)
    except ValueError:
        pass  # a day such as 2026-02-30
    problems.append(_invalid(name, text, "invalid time format"))
    return None


def _parse_number(parameters: Mapping[str, Sequence[str]], name: str, problems: list[str]) -> int | None:
    text = (parameters.get(name) or [""])[0]
    if not text:
        return None
    if _INTEGER.fullmatch(text):
        return int(text)
    problems.append(_invalid(name, text, f"strconv.Atoi: parsing {_quote(text)}: invalid syntax"))
    return None


def _check_names(query: LogQuery, files: Sequence[str]) -> Iterable[str]:
    for service in query.services:
        if len(service) > SERVICE_CHARS_MAX:
            yield _invalid("query", service, f"length must be at most {SERVICE_CHARS_MAX}")
        elif not re.fullmatch(r"[a-zA-Z0-9_@-]+", service):
            yield _invalid("query", service, "input contains unsupported characters")
    if len(query.services) > SERVICES_MAX:
        yield f"query: Too many: {len(query.services)}: must have at most {SERVICES_MAX} items"
    if not files and not query.services:
        yield "query: Required value: cannot be empty with options"
    elif files and query.services:
        yield _invalid("query", [*files, *query.services], "cannot specify a file and service")
    elif len(files) > 1:
        yield _invalid("query", files, "cannot specify more than one file")
    elif files and query.has_options:
        yield _invalid("query", files, "cannot specify file with options")


def _check_options(query: LogQuery) -> Iterable[str]:
    if query.since is not None and query.until is not None and query.since > query.until:
        yield _invalid("untilTime", query.until.isoformat(), "must be after `sinceTime`")
    if query.boot is not None and query.boot > 0:
        yield _invalid("boot", query.boot, "must be less than 1")
    if query.tail_lines is not None and not 0 <= query.tail_lines <= TAIL_LINES_MAX:
        yield _invalid("tailLines", query.tail_lines, f"must be between 0 and {TAIL_LINES_MAX}, inclusive")
    try:
        compile_pattern(query.pattern)
    except BadPattern as error:
        yield _invalid("pattern", query.pattern, str(error))


def _reject(problems: Sequence[str], kind: type[BadRequest] | type[NotAcceptable]) -> None:
    if problems:
        raise kind(problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]")


def _invalid(field: str, value: object, reason: str) -> str:
    return f"{field}: Invalid value: {value if isinstance(value, int) else _quote(value)}: {reason}"


def _quote(value: object) -> str:
    return orjson.dumps(value).decode()


def build_journal_command(query: LogQuery, services: Iterable[str]) -> list[str]:
    """Returns the command line of journalctl. Each value is part of an option, so that none can become an option."""
    command = ["journalctl", "--utc", "--no-pager", "--output=short-precise"]
    for option, moment in (("since", query.since), ("until", query.until)):
        if moment is not None:
            command.append(f"--{option}={moment.astimezone(UTC):%Y-%m-%d %H:%M:%S.%f} UTC")
    if query.tail_lines is not None:
        command.append(f"--lines={query.tail_lines}")
    command += [f"--unit={service}" for service in services]
    if query.pattern:
        command.append(f"--grep={query.pattern}")
    if query.boot is not None:
        command.append(f"--boot={query.boot}")
    return command


def list_file_names(service: str) -> tuple[str, str, str]:
    """Returns the files below /var/log that may contain the log of a service without a journal."""
    return service, f"{service}.log", f"{service}/{service}.log"
