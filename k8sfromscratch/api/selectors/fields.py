"""Parses and matches field selectors: `metadata.name=x,status.phase!=Running`.

The apiserver checks which fields a resource supports.
"""

import re
from collections.abc import Mapping

from k8sfromscratch.api.bounded_cache import cached
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.records import record

_TERM = re.compile(r"([^=!,\\]+)(==|!=|=)((?:[^,\\=]|\\[,=\\])*)")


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
        terms.append(Term(field.strip(), operator != "!=", re.sub(r"\\([,=\\])", r"\1", value)))
        position = match.end() + 1
    return FieldSelector(tuple(terms))
