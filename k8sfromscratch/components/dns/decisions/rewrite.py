"""Rewrites the names of queries and answers: the Corefile's directive `rewrite`.

    rewrite name suffix .shop.example .default.svc.cluster.local answer auto

    query   web.shop.example   ──► web.default.svc.cluster.local ──► next plugin
    answer  web.shop.example A ◄── web.default.svc.cluster.local A ◄──┘

Rules match the text of the whole name, with its final dot. The first matching rule ends the search, unless it has
`continue`. Answers are changed in the reverse order.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.core.protocols.dns.corefile import Directive, Line
from k8sfromscratch.core.protocols.dns.message import Answer, Query
from k8sfromscratch.core.protocols.dns.names import Name, format_name, parse_name
from k8sfromscratch.core.protocols.dns.options import parse_pattern, parse_type
from k8sfromscratch.core.protocols.dns.records import CNAME, DNAME, MX, NS, PTR, SOA, SRV, ResourceRecord

MATCHES = ("exact", "prefix", "suffix", "substring", "regex")
TTL_MAX_S = 2**31 - 1

Change = Callable[[str], str]
"""Returns the new text of a name, or the same text."""


@dataclass(frozen=True, slots=True)
class AnswerRule:
    """Changes the names of records, or the names in their data."""

    is_value: bool
    change: Change

    def apply(self, record: ResourceRecord) -> ResourceRecord:
        if not self.is_value:
            return replace(record, name=_change_name(record.name, self.change))
        data: Any = record.data
        if record.type in (CNAME, DNAME, NS, PTR):
            return replace(record, data=_change_name(data, self.change))
        if record.type in (MX, SRV):
            return replace(record, data=(*data[:-1], _change_name(data[-1], self.change)))
        if record.type == SOA:
            return replace(record, data=(_change_name(data[0], self.change), *data[1:]))
        return record


@dataclass(frozen=True, slots=True)
class TtlRule:
    least_s: int
    most_s: int

    def apply(self, record: ResourceRecord) -> ResourceRecord:
        return replace(record, ttl_s=min(max(record.ttl_s, self.least_s), self.most_s))


@dataclass(frozen=True, slots=True)
class RewriteRule:
    field: str
    """`name`, `type` or `ttl`."""
    match: str
    source: str
    """Text that the name must match."""
    target: str
    """New text of the name. With `regex`, {1} is the text of the first group."""
    is_last: bool = True
    pattern: Any = None
    is_auto: bool = False
    answers: tuple[AnswerRule | TtlRule, ...] = ()
    types: tuple[int, int] = (0, 0)
    """Type of the query, and the type that replaces it."""

    def rewrite(self, query: Query) -> tuple[Query, tuple[AnswerRule | TtlRule, ...]] | None:
        """Returns the new query and the rules for its answer, or None if the rule does not match.

        Raises ValueError if the new name is invalid.
        """
        if self.field == "type":
            return (replace(query, type=self.types[1]), ()) if query.type == self.types[0] else None
        name = format_name(query.name)
        changed = self._change(name)
        if changed is None:
            return None
        if self.field == "ttl":
            return query, self.answers
        undo: tuple[AnswerRule, ...] = ()
        if self.is_auto:
            back = (
                _replace_suffix(self.target, self.source) if self.match == "suffix" else _replace_domain(changed, name)
            )
            undo = (AnswerRule(False, back), AnswerRule(True, back))
        return replace(query, name=parse_name(changed)), (*undo, *self.answers)

    def _change(self, name: str) -> str | None:
        """Returns the new name, or None if the rule does not match."""
        match self.match:
            case "exact":
                return self.target if name == self.source else None
            case "prefix":
                return self.target + name.removeprefix(self.source) if name.startswith(self.source) else None
            case "suffix":
                return name.removesuffix(self.source) + self.target if name.endswith(self.source) else None
            case "substring":
                return name.replace(self.source, self.target) if self.source in name else None
        found = self.pattern.search(name)
        return None if found is None else _fill_groups(self.target, found)


def rewrite_query(rules: Sequence[RewriteRule], query: Query) -> tuple[Query, list[AnswerRule | TtlRule]]:
    """Returns the query after all matching rules, and the rules for its answer. Raises ValueError."""
    undo: list[AnswerRule | TtlRule] = []
    for rule in rules:
        result = rule.rewrite(query)
        if result is not None:
            query = result[0]
            undo += result[1]
            if rule.is_last:
                break
    return query, undo


def rewrite_answer(undo: Sequence[AnswerRule | TtlRule], answer: Answer) -> Answer:
    """Applies the rules of `rewrite_query` to the answer."""

    def apply(records: Sequence[ResourceRecord]) -> list[ResourceRecord]:
        changed = []
        for record in records:
            for rule in reversed(undo):
                record = rule.apply(record)
            changed.append(record)
        return changed

    if not undo:
        return answer
    return replace(
        answer,
        records=apply(answer.records),
        authority=apply(answer.authority),
        additional=apply(answer.additional),
    )


def parse_rewrite(directive: Directive) -> RewriteRule:
    """Reads one directive. Its rule is in the arguments or in braces. Raises CorefileError."""
    line = directive.line
    words = [*line.args, *(word for option in directive.options for word in option.words)]
    is_last = words[:1] != ["continue"]
    if words[:1] in (["continue"], ["stop"]):
        words = words[1:]
    if len(words) < 3:
        raise line.error("rewrite needs a field, the old value and the new value")
    field, *words = words
    if field == "type":
        return RewriteRule(field, "", "", "", is_last, types=(parse_type(line, words[0]), parse_type(line, words[1])))
    if field not in ("name", "ttl"):
        raise line.error(f"rewriting the field '{field}' is not supported; name, type and ttl are")
    match = "exact"
    if len(words) > 2:
        match, *words = words
    if match not in MATCHES:
        raise line.error(f"'{match}' is not one of {', '.join(MATCHES)}")
    source, target, *options = words
    pattern = parse_pattern(line, source) if match == "regex" else None
    source = source if pattern else _with_dot(source)
    if field == "ttl":
        if options:
            raise line.error("a ttl rule has no options")
        return RewriteRule(field, match, source, "", is_last, pattern, answers=(_parse_ttl(line, target),))
    _check_groups(line, pattern, target)
    is_auto, answers = _parse_answers(line, options)
    return RewriteRule(field, match, source, _with_dot(target), is_last, pattern, is_auto or match == "exact", answers)


def _parse_answers(line: Line, words: Sequence[str]) -> tuple[bool, tuple[AnswerRule, ...]]:
    """Reads `answer auto`, `answer name FROM TO` and `answer value FROM TO`. Only the first needs the word `answer`."""
    is_auto, rules, rest = False, list[AnswerRule](), list(words)
    if rest and rest[0] != "answer":
        raise line.error(f"'{rest[0]}' is not an option of a name rule")
    while rest:
        if rest[0] == "answer":
            rest = rest[1:]
        kind = rest[0] if rest else ""
        if kind == "auto" or rest[:2] == ["name", "auto"]:
            is_auto, rest = True, rest[1 if kind == "auto" else 2 :]
        elif kind in ("name", "value") and len(rest) >= 3:
            pattern = parse_pattern(line, rest[1])
            _check_groups(line, pattern, rest[2])
            rules.append(AnswerRule(kind == "value", _replace_match(pattern, _with_dot(rest[2]))))
            rest = rest[3:]
        else:
            raise line.error("an answer rule is `auto`, `name FROM TO` or `value FROM TO`")
    if is_auto and any(not rule.is_value for rule in rules):
        raise line.error("auto name answer rule cannot be combined with explicit name answer rules")
    return is_auto, tuple(rules)


def _parse_ttl(line: Line, text: str) -> TtlRule:
    """Parses `30`, `30-300`, `-300` or `30-`."""
    least, dash, most = text.partition("-")
    if text != "-" and all(part.isdecimal() or (dash and not part) for part in (least, most if dash else least)):
        rule = TtlRule(int(least or 0), int((most if dash else least) or TTL_MAX_S))
        if rule.least_s <= rule.most_s <= TTL_MAX_S:
            return rule
    raise line.error(f"'{text}' is not a number of seconds or a range such as 30-300")


def _check_groups(line: Line, pattern: Any, target: str) -> None:
    if pattern is not None and any(f"{{{i}}}" in target for i in range(pattern.groups + 1, 101)):
        raise line.error(f"'{target}' uses more groups than the regular expression has")


def _with_dot(text: str) -> str:
    return text.lower().removesuffix(".") + "."


def _change_name(name: Name, change: Change) -> Name:
    text = format_name(name)
    changed = change(text)
    try:
        return name if changed == text else parse_name(changed)
    except ValueError:
        return name


def _fill_groups(text: str, found: Any) -> str:
    for i, group in enumerate((found[0], *found.groups())):
        text = text.replace(f"{{{i}}}", group or "")
    return text


def _replace_match(pattern: Any, target: str) -> Change:
    def change(text: str) -> str:
        found = pattern.search(text)
        return text if found is None else _fill_groups(target, found)

    return change


def _replace_suffix(source: str, target: str) -> Change:
    return lambda text: text.removesuffix(source) + target if text.endswith(source) else text


def _replace_domain(source: str, target: str) -> Change:
    """Replaces a name, and the end of names below it."""
    return lambda text: text.removesuffix(source) + target if text == source or text.endswith("." + source) else text
