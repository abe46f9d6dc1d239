"""Parses and matches field selectors: `metadata.name=x,status.phase!=Running`.

The apiserver checks which fields a resource supports.
"""

import re
from collections.abc import Mapping

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.common.records import record

_VALUE = r"((?:[^,\\=]|\\[,=\\])*+)"
_TERM = re.compile(rf"([^=!,\\]+)(==|!=|=){_VALUE}")


@record
class Term:
    field: str
    equal: bool
    value: str


@record
class FieldSelector:
    terms: tuple[Term, ...] = ()

    def matches(self, values: Mapping[str, str]) -> bool:
        """Returns whether an object with these field values is selected. An absent field counts as empty."""
        return all((values.get(term.field, "") == term.value) is term.equal for term in self.terms)


@cached()
def parse(text: str) -> FieldSelector:
    """Parses a selector. Raises BadRequest."""
    terms: list[Term] = []
    position = 0
    while position < len(text):
        if text[position] == ",":
            position += 1
            continue
        match = _TERM.match(text, position)
        if match is None or (match.end() < len(text) and text[match.end()] != ","):
            raise BadRequest(f"invalid selector: '{text}'; can't understand '{text[position:].split(',')[0]}'")
        field, operator, value = match.groups()
        terms.append(Term(field.strip(), operator != "!=", _unescape(value)))
        position = match.end() + 1
    return FieldSelector(tuple(terms))


def find_required(text: str, field: str) -> str:
    """Returns the value that a selector requires of a field, or "". The first term in sorted order counts.

    Authorization needs only this, and must not spend the time to parse a long selector. A match is a complete term of
    each selector that `parse` accepts, because values cannot contain a plain `=`.
    """
    terms = re.findall(rf"(?:^|,){re.escape(field)}(==?{_VALUE})(?=,|\Z)", text)
    return _unescape(min(terms)[1]) if terms else ""


def _unescape(value: str) -> str:
    return re.sub(r"\\([,=\\])", r"\1", value)
