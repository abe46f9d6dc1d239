"""Answers from templates: the Corefile's directive `template`.

    template IN A dev.example {
        match "^ip-(?P<a>\\d+)-(?P<b>\\d+)-(?P<c>\\d+)-(?P<d>\\d+)[.]dev[.]example[.]$"
        answer "{{ .Name }} 60 IN A {{ .Group.a }}.{{ .Group.b }}.{{ .Group.c }}.{{ .Group.d }}"
        fallthrough
    }

Records are Go templates. These actions are supported: the fields Name, Zone, Class, Type, Remote and Group.NAME,
`index .Match NUMBER`, `index .Group "NAME"`, and `parseInt VALUE BASE BITS`.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import field
from typing import Any

from k8sfromscratch.common.records import record
from k8sfromscratch.core.protocols.dns.corefile import Directive, Line
from k8sfromscratch.core.protocols.dns.message import NOERROR, RCODES, SERVFAIL, Answer, Query
from k8sfromscratch.core.protocols.dns.names import Name, find_zone, format_name, is_below
from k8sfromscratch.core.protocols.dns.options import (
    parse_pattern,
    parse_type,
    parse_zone_list,
    take_args,
    unknown_option,
)
from k8sfromscratch.core.protocols.dns.records import (
    ANY,
    CLASS_NAMES,
    CLASSES,
    TYPE_NAMES,
    ResourceRecord,
    parse_record,
)

_ACTION = re.compile(r"(\s*\{\{-\s|\{\{)(.*?)(\s-\}\}\s*|\}\})", re.DOTALL)
_FIELDS = ("Name", "Zone", "Class", "Type", "Remote")


@record
class MatchedQuery:
    """The data of a template."""

    fields: Mapping[str, str]
    match: Sequence[str]
    groups: Mapping[str, str]


Part = str | Callable[[MatchedQuery], str]


@record
class TemplateSettings:
    klass: int
    type: int
    zones: tuple[Name, ...]
    patterns: tuple[Any, ...] = ()
    """Regular expressions for the name. The first that matches is used. Without any, all names match."""
    records: Mapping[str, tuple[tuple[Part, ...], ...]] = field(default_factory=dict)
    """Templates by section: `answer`, `authority` or `additional`."""
    rcode: int = NOERROR
    falls_through: tuple[Name, ...] = ()
    uses_remote: bool = False
    """The answer depends on the client's address."""


def answer_from_templates(templates: Sequence[TemplateSettings], query: Query, remote: str) -> Answer | None:
    """Returns None if the next plugin must answer the query.

    Raises ValueError if a template results in an invalid record.
    """
    for template in templates:
        zone = find_zone(query.name, template.zones)
        if zone is None or template.klass not in (query.klass, ANY) or ANY != template.type != query.type != ANY:
            continue
        data = _match(template, query, zone, remote)
        if data is not None:
            sections = {
                name: [_build_record(parts, data) for parts in records] for name, records in template.records.items()
            }
            return Answer(
                template.rcode,
                sections.get("answer", ()),
                sections.get("authority", ()),
                sections.get("additional", ()),
            )
        if not any(is_below(query.name, other) for other in template.falls_through):
            return Answer(SERVFAIL)
    return None


def _match(template: TemplateSettings, query: Query, zone: Name, remote: str) -> MatchedQuery | None:
    name = format_name(query.name)
    fields = {
        "Name": name,
        "Zone": format_name(zone),
        "Class": CLASS_NAMES.get(query.klass, ""),
        "Type": TYPE_NAMES.get(template.type if query.type == ANY else query.type, f"TYPE{query.type}"),
        "Remote": remote,
    }
    if not template.patterns:
        return MatchedQuery(fields, [name], {"0": name})
    for pattern in template.patterns:
        found = pattern.search(name)
        if found is not None:
            texts = [text or "" for text in (found[0], *found.groups())]
            groups = {str(i): text for i, text in enumerate(texts)}
            return MatchedQuery(fields, texts, groups | {key: text or "" for key, text in found.groupdict().items()})
    return None


def _build_record(parts: Sequence[Part], data: MatchedQuery) -> ResourceRecord:
    return parse_record("".join(part if isinstance(part, str) else part(data) for part in parts))


def parse_template(directive: Directive, zones: tuple[Name, ...]) -> TemplateSettings:
    """Reads the directive. `zones` are those of the server block. Raises CorefileError."""
    line = directive.line
    klass, kind, *texts = take_args(line, 2, 100)
    if klass.upper() not in CLASSES:
        raise line.error(f"invalid RR class {klass}")
    patterns: list[Any] = []
    records: dict[str, tuple[tuple[Part, ...], ...]] = {}
    rcode, falls, uses_remote = NOERROR, tuple[Name, ...](), False
    for option in directive.options:
        match option.name:
            case "match":
                patterns += [parse_pattern(option, text) for text in take_args(option, 1, 100)]
            case "answer" | "authority" | "additional" as section:
                for text in take_args(option, 1, 100):
                    records[section] = (*records.get(section, ()), _compile(option, text))
                    uses_remote |= ".Remote" in text
            case "rcode":
                (code,) = take_args(option, 1)
                if code.upper() not in RCODES:
                    raise option.error(f"unknown rcode {code}")
                rcode = RCODES[code.upper()]
            case "fallthrough":
                falls = parse_zone_list(option, option.args)
            case _:
                raise unknown_option(option)
    return TemplateSettings(
        CLASSES[klass.upper()],
        parse_type(line, kind),
        parse_zone_list(line, texts, zones),
        tuple(patterns),
        records,
        rcode,
        falls,
        uses_remote,
    )


def _compile(line: Line, text: str) -> tuple[Part, ...]:
    parts: list[Part] = []
    end = 0
    for found in _ACTION.finditer(text):
        parts += [text[end : found.start()], _compile_action(line, found[2].strip())]
        end = found.end()
    if "{{" in text[end:]:
        raise line.error("an action of the template is not closed")
    return (*parts, text[end:])


def _compile_action(line: Line, action: str) -> Callable[[MatchedQuery], str]:
    words = action.split()
    if len(words) == 1 and words[0].startswith("."):
        name = words[0][1:]
        if name in _FIELDS:
            return lambda data: data.fields[name]
        if name.startswith("Group."):
            return lambda data: data.groups.get(name.removeprefix("Group."), "")
    if len(words) == 3 and words[:2] == ["index", ".Match"] and words[2].isdecimal():
        return lambda data: data.match[int(words[2])] if int(words[2]) < len(data.match) else ""
    if len(words) == 3 and words[:2] == ["index", ".Group"]:
        return lambda data: data.groups.get(words[2].strip('"`'), "")
    if len(words) == 4 and words[0] == "parseInt" and words[2].isdecimal():
        value = _compile_action(line, words[1])
        return lambda data: str(int(value(data), int(words[2])))
    raise line.error(f"the action '{{{{ {action} }}}}' is not supported in templates")
