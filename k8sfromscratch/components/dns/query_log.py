"""Logs queries and errors: the Corefile's directives `log` and `errors`."""

import logging
import re
from collections.abc import Mapping
from functools import partial
from typing import Any

from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.dns.decisions.settings import Consolidation, LogRule, Server
from k8sfromscratch.core.protocols.dns.encoded import ANSWER, Encoded
from k8sfromscratch.core.protocols.dns.message import (
    AUTHENTIC,
    AUTHORITATIVE,
    NOERROR,
    NXDOMAIN,
    RCODE_NAMES,
    TRUNCATED,
    Query,
)
from k8sfromscratch.core.protocols.dns.names import find_zone, format_name
from k8sfromscratch.core.protocols.dns.records import CLASS_NAMES, TYPE_NAMES

log = logging.getLogger(__name__)

_PLACEHOLDER = re.compile(r"\{(>?\w+)\}")


@record
class LoggedQuery:
    """One query with its answer, for the log."""

    query: Query
    answer: Encoded
    remote: str
    port: int
    proto: str
    size_bytes: int
    response_size_bytes: int
    duration_s: float


def log_query(rules: tuple[LogRule, ...], entry: LoggedQuery) -> None:
    """Logs the query in the format of the first rule for its name."""
    answer = entry.answer
    for rule in rules:
        if find_zone(entry.query.name, rule.zones) is None:
            continue
        has_records = any(place.section == ANSWER for place in answer.places)
        is_denial = answer.rcode == NXDOMAIN or (answer.rcode == NOERROR and not has_records)
        kind = "denial" if is_denial else "success" if answer.rcode == NOERROR else "error"
        if rule.classes & {kind, "all"}:
            log.info("%s", _format(rule.format, _build_fields(entry)))
        return


def _format(text: str, fields: Mapping[str, object]) -> str:
    return _PLACEHOLDER.sub(lambda found: str(fields.get(found[1], "-")), text)


def _build_fields(entry: LoggedQuery) -> Mapping[str, object]:
    query, answer = entry.query, entry.answer
    flags = {
        "qr": True,
        "aa": answer.flags & AUTHORITATIVE,
        "tc": answer.flags & TRUNCATED,
        "rd": query.recursion_desired,
        "ra": True,
        "ad": answer.flags & AUTHENTIC,
        "cd": query.checking_disabled,
    }
    return {
        "type": TYPE_NAMES.get(query.type, f"TYPE{query.type}"),
        "name": format_name(query.name),
        "class": CLASS_NAMES.get(query.klass, f"CLASS{query.klass}"),
        "proto": entry.proto,
        "remote": f"[{entry.remote}]" if ":" in entry.remote else entry.remote,
        "port": entry.port,
        "size": entry.size_bytes,
        "rcode": RCODE_NAMES.get(answer.rcode, answer.rcode),
        "rsize": entry.response_size_bytes,
        "duration": f"{entry.duration_s:.9f}s",
        ">rflags": ",".join(name for name, is_set in flags.items() if is_set),
        ">bufsize": query.udp_size_bytes,
        ">do": str(query.dnssec_ok).lower(),
        ">id": query.ident,
        ">opcode": 0,
    }


class ErrorLog:
    """Logs errors of one server block. Counts those that match `consolidate`, and logs only their number."""

    def __init__(self, server: Server, env: Env) -> None:
        self._server, self._env = server, env
        self._counts: dict[Consolidation, int] = {}

    def add(self, query: Query, message: str) -> None:
        if not self._server.has_errors:
            return
        text = f"{format_name(query.name)} {TYPE_NAMES.get(query.type, query.type)}: {message}"
        for rule in self._server.consolidations:
            pattern: Any = rule.pattern
            if pattern.search(text):
                if rule not in self._counts:
                    self._env.clock.call_later(rule.seconds, partial(self._log_count, rule))
                self._counts[rule] = self._counts.get(rule, 0) + 1
                return
        log.error("plugin/errors: %s", text)

    def _log_count(self, rule: Consolidation) -> None:
        pattern: Any = rule.pattern
        level = logging.getLevelNamesMapping()[rule.level.upper()]
        log.log(
            level,
            "plugin/errors: %d errors like '%s' occurred in last %gs",
            self._counts.pop(rule),
            pattern.pattern,
            rule.seconds,
        )
