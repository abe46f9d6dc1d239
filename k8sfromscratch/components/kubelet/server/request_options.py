"""Reads the options of requests for logs, exec and attach from the query.

The apiserver sends `input`, `output` and `error`. Other clients may use the names `stdin`, `stdout` and `stderr`.
"""

from datetime import timedelta

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.quantity import read_int64
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.kubelet.decisions.logs import LogOptions


def log_options(request: Request, env: Env) -> LogOptions:
    """Reads the options of a request for logs. Raises BadRequest."""
    since = None
    if request.arg("sinceTime"):
        try:
            since = parse_optional_time(request.arg("sinceTime"))
        except ValueError as error:
            raise BadRequest(f"sinceTime {request.arg('sinceTime')!r} is not an RFC 3339 time") from error
        if since is not None and since.tzinfo is None:
            raise BadRequest(f"sinceTime {request.arg('sinceTime')!r} has no time zone: add one, such as Z")
    elif request.arg("sinceSeconds"):
        now, age_s = env.clock.now(), number("sinceSeconds", request.arg("sinceSeconds"))
        since = now - timedelta(seconds=min(age_s, now.timestamp()))  # no log is older than 1970
    tail = request.arg("tailLines")
    limit = request.arg("limitBytes")
    stream = request.arg("stream", "All")
    if stream not in ("All", "Stdout", "Stderr"):
        raise BadRequest(f"stream {stream!r}: expected All, Stdout or Stderr")
    return LogOptions(
        follow=_flag(request, "follow"),
        tail_lines=number("tailLines", tail) if tail and tail != "all" else None,
        since=since,
        timestamps=_flag(request, "timestamps"),
        limit_bytes=number("limitBytes", limit) if limit else None,
        stream="" if stream == "All" else stream.lower(),
    )


def streams(request: Request) -> dict[str, bool]:
    """Returns which of stdin, stdout, stderr and tty the client wants. Raises BadRequest."""
    tty = _flag(request, "tty")
    wanted = {
        ours: _flag(request, ours) or _flag(request, theirs)
        for ours, theirs in (("stdin", "input"), ("stdout", "output"), ("stderr", "error"))
    }
    if not any(wanted.values()):
        raise BadRequest("you must specify at least 1 of stdin, stdout, stderr")
    # A terminal has one output. Runtimes reject a second one.
    return {**wanted, "stderr": wanted["stderr"] and not tty, "tty": tty}


def _flag(request: Request, name: str) -> bool:
    return request.arg(name).lower() in ("1", "true")


def number(name: str, text: str) -> int:
    """Parses the parameter `name`, which must be a whole number. Raises BadRequest."""
    if (value := read_int64(text)) is None or not text.isdigit():
        raise BadRequest(f"{name} {text!r} is not a number")
    return value
