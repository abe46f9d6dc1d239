"""Label selectors: the text that `kubectl -l` sends, and metav1.LabelSelector objects.

env=prod,tier in (a, b),!canary,version notin (1)      selects labels that meet all requirements
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.names import check_label_value, check_qualified_name
from k8sfromscratch.common.bounded_cache import cached
from k8sfromscratch.common.records import record

_TOKEN = re.compile(r"\s*(?:(==|!=|=|,|\(|\)|!|>|<)|([^\s=!,()<>]+))")


@record
class Requirement:
    """A condition for the value of one label.

    `operator` is In, NotIn, Exists, DoesNotExist, Gt or Lt. NotIn is also met if the label is absent.
    """

    key: str
    operator: str
    values: frozenset[str] = frozenset()

    def matches(self, labels: Mapping[str, str]) -> bool:
        value = labels.get(self.key)
        match self.operator:
            case "In":
                return value is not None and value in self.values
            case "NotIn":
                return value is None or value not in self.values
            case "Exists":
                return value is not None
            case "DoesNotExist":
                return value is None
            case _:
                return compare_numbers(value, self.operator, self.values)


@record
class Selector:
    requirements: tuple[Requirement, ...] = ()

    def matches(self, labels: Mapping[str, str] | None) -> bool:
        return all(requirement.matches(labels or {}) for requirement in self.requirements)

    @property
    def is_empty(self) -> bool:
        return not self.requirements


EVERYTHING = Selector()


@cached()
def parse(text: str) -> Selector:
    """Parses the text of a selector. Raises BadRequest with a message that contains the unexpected token."""
    tokens = _split_tokens(text)
    requirements: list[Requirement] = []
    position = 0
    while position < len(tokens):
        if requirements:
            position = _expect(text, tokens, position, ",")
        requirement, position = _parse_requirement(text, tokens, position)
        _check_requirement(requirement)
        requirements.append(requirement)
    return Selector(tuple(requirements))


def parse_object(selector: Mapping[str, Any] | None) -> Selector | None:
    """Converts a metav1.LabelSelector. Returns None for None, which selects nothing. Raises BadRequest if an operator
    is invalid.
    """
    if selector is None:
        return None
    requirements = [
        Requirement(key, "In", frozenset({value})) for key, value in (selector.get("matchLabels") or {}).items()
    ]
    for expression in selector.get("matchExpressions") or ():
        operator = expression.get("operator")
        if operator not in ("In", "NotIn", "Exists", "DoesNotExist"):
            raise BadRequest(f"{operator!r} is not a valid label selector operator")
        requirements.append(Requirement(expression.get("key", ""), operator, frozenset(expression.get("values") or ())))
    return Selector(tuple(requirements))


def matches(selector: Mapping[str, Any] | None, labels: Mapping[str, str] | None) -> bool:
    """Returns whether a metav1.LabelSelector selects these labels. None selects nothing, and an empty selector
    everything.
    """
    compiled = parse_object(selector)
    return compiled is not None and compiled.matches(labels)


def is_empty(selector: Mapping[str, Any]) -> bool:
    return not selector.get("matchLabels") and not selector.get("matchExpressions")


def normalize(selector: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns a metav1.LabelSelector. Services and ReplicationControllers have an older form that contains only labels."""
    is_older = any(isinstance(value, str) for value in selector.values())
    return {"matchLabels": selector} if is_older else selector


def format_selector(selector: Mapping[str, Any]) -> str:
    """Formats a selector of either form as text, sorted by key: `app=web,tier in (a,b)`."""
    selector = normalize(selector)
    terms = [(key, f"{key}={value}") for key, value in (selector.get("matchLabels") or {}).items()]
    for expression in selector.get("matchExpressions") or ():
        key, values = expression.get("key", ""), ",".join(sorted(expression.get("values") or ()))
        text = {
            "In": f"{key} in ({values})",
            "NotIn": f"{key} notin ({values})",
            "Exists": key,
            "DoesNotExist": f"!{key}",
        }
        terms.append((key, text.get(expression.get("operator"), "")))
    return ",".join(text for _, text in sorted(terms))


def _split_tokens(text: str) -> list[str]:
    tokens, position = [], 0
    stripped = text.rstrip()
    while position < len(stripped):
        match = _TOKEN.match(stripped, position)
        if match is None:
            raise _invalid(text, f"found {stripped[position]!r}")
        tokens.append(match.group(1) or match.group(2))
        position = match.end()
    return tokens


def _parse_requirement(text: str, tokens: Sequence[str], position: int) -> tuple[Requirement, int]:
    negated = position < len(tokens) and tokens[position] == "!"
    position += negated
    key = tokens[position] if position < len(tokens) else ""
    if not key or key in ("==", "!=", "=", ",", "(", ")", "!", ">", "<"):
        raise _invalid(text, f"found {key!r}, expected: identifier")
    position += 1
    operator = tokens[position] if position < len(tokens) else ","
    if negated or operator == ",":
        return Requirement(key, "DoesNotExist" if negated else "Exists"), position
    if operator in ("=", "==", "!=", ">", "<"):
        bare = position + 1 < len(tokens) and tokens[position + 1] not in (
            ",",
            "=",
            "==",
            "!=",
            "(",
            ")",
            "!",
            ">",
            "<",
        )
        value = tokens[position + 1] if bare else ""
        names = {"=": "In", "==": "In", "!=": "NotIn", ">": "Gt", "<": "Lt"}
        return Requirement(key, names[operator], frozenset({value})), position + 1 + bare
    if operator in ("in", "notin"):
        values, position = _parse_values(text, tokens, position + 1)
        return Requirement(key, "In" if operator == "in" else "NotIn", values), position
    raise _invalid(text, f"found {operator!r}, expected: in, notin, =, ==, !=, gt, lt")


def _check_requirement(requirement: Requirement) -> None:
    """Raises BadRequest if no label can have the key or a value of the requirement."""
    if requirement.operator in ("Gt", "Lt") and not all(re.fullmatch(r"-?\d+", value) for value in requirement.values):
        raise BadRequest("unable to parse requirement: for 'Gt', 'Lt' operators, the value must be an integer")
    faults = [(requirement.key, message) for message in check_qualified_name(requirement.key)]
    if requirement.operator in ("In", "NotIn"):
        faults += [(value, message) for value in sorted(requirement.values) for message in check_label_value(value)]
    if faults:
        value, message = faults[0]
        raise BadRequest(f'unable to parse requirement: <nil>: Invalid value: "{value}": {message}')


def _parse_values(text: str, tokens: Sequence[str], position: int) -> tuple[frozenset[str], int]:
    position = _expect(text, tokens, position, "(")
    values: set[str] = set()
    expecting_value = True
    while position < len(tokens) and tokens[position] != ")":
        if tokens[position] == ",":
            if expecting_value:
                values.add("")
            expecting_value = True
        else:
            values.add(tokens[position])
            expecting_value = False
        position += 1
    if expecting_value:
        values.add("")
    return frozenset(values), _expect(text, tokens, position, ")")


def _expect(text: str, tokens: Sequence[str], position: int, wanted: str) -> int:
    found = tokens[position] if position < len(tokens) else ""
    if found != wanted:
        raise _invalid(text, f"found {found!r}, expected: {wanted!r}")
    return position + 1


def compare_numbers(value: str | None, operator: str, bounds: Iterable[str]) -> bool:
    """Evaluates Gt or Lt. Returns False if the value or the bound is not an integer."""
    try:
        have, bound = int(value or ""), int(next(iter(bounds), ""))
    except ValueError:
        return False
    return have > bound if operator == "Gt" else have < bound


def _invalid(text: str, why: str) -> BadRequest:
    return BadRequest(f"unable to parse requirement: {why} (in {text!r})")


def format_go_selector(selector: Mapping[str, Any] | None) -> str:
    """Formats a LabelSelector like Go's `%+v`, which upstream's events contain."""
    if selector is None:
        return "nil"
    labels = "".join(f"{key}: {value}," for key, value in sorted((selector.get("matchLabels") or {}).items()))
    expressions = "".join(
        f"LabelSelectorRequirement{{Key:{each['key']},Operator:{each['operator']},"
        f"Values:[{' '.join(each.get('values') or ())}],}},"
        for each in selector.get("matchExpressions") or ()
    )
    return (
        f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},"
        f"MatchExpressions:[]LabelSelectorRequirement{{{expressions}}},}}"
    )
