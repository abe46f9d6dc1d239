"""Checks numbers in custom resources: minimum, maximum, multipleOf and format.

Integers are compared with integers, so a limit with a fraction loses it. With `multipleOf: 0.1`, the factor for
integers is 0, which is an error. Floats are rounded, so that 1.1 is a multiple of 0.1.

Source: kube-openapi's validation/validate/values.go.
"""

from collections.abc import Callable, Mapping
from typing import Any

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.validation.field import NOWHERE, invalid

WHOLE_MAX = 2**53 - 1
"""Larger floats do not count as integers."""
_FLOAT_32_MAX = 3.4028235677973366e38
_TOLERANCE = 1e-9

Check = Callable[[Any, str], list[Cause]]


def is_whole(value: float) -> bool:
    """Returns whether a float counts as an integer."""
    if not -WHOLE_MAX <= value <= WHOLE_MAX:
        return False
    whole = float(int(value))
    return value == whole or abs(value - whole) / (abs(value) + abs(whole)) < _TOLERANCE


def build_number_check(schema: Mapping[str, Any]) -> Check | None:
    """Returns the function that checks a number, or None if the schema does not limit numbers."""
    limits = [build(schema) for keyword, build in _KEYWORDS.items() if schema.get(keyword) is not None]
    format_check = _build_format_check(schema)
    checks = limits if format_check is None else [format_check, *limits]
    if not checks:
        return None

    def check(value: Any, path: str) -> list[Cause]:
        if isinstance(value, bool) or not isinstance(value, int | float):
            return []
        return [cause for check_limit in checks for cause in check_limit(value, path)]

    return check


def _build_format_check(schema: Mapping[str, Any]) -> Check | None:
    kind, form = schema.get("type"), schema.get("format")
    if (kind, form) == ("integer", "int32"):
        lowest, highest = -(2.0**31), 2.0**31 - 1
    elif (kind, form) == ("number", "float"):
        lowest, highest = -_FLOAT_32_MAX, _FLOAT_32_MAX
    else:
        return None

    def check(value: float, path: str) -> list[Cause]:
        message = f'Invalid value: "": Checked value must be of type {kind} with format {form} in {path}'
        return [] if lowest <= value <= highest else [Cause("FieldValueInvalid", message, NOWHERE)]

    return check


def _build_limit_check(keyword: str, exclusive: str, *, is_minimum: bool) -> Callable[[Mapping[str, Any]], Check]:
    def build(schema: Mapping[str, Any]) -> Check:
        given_limit, is_open = schema[keyword], bool(schema.get(exclusive))
        comparison = f"{'greater' if is_minimum else 'less'} than {'' if is_open else 'or equal to '}"

        def check(value: float, path: str) -> list[Cause]:
            limit = int(given_limit) if isinstance(value, int) else given_limit
            outside = value < limit if is_minimum else value > limit
            if not outside and not (is_open and value == limit):
                return []
            return [invalid(path, value, f"{path} in body should be {comparison}{_format_number(limit)}")]

        return check

    return build


def _build_multiple_check(schema: Mapping[str, Any]) -> Check:
    given_factor = schema["multipleOf"]

    def check(value: float, path: str) -> list[Cause]:
        factor = int(given_factor) if isinstance(value, int) else given_factor
        if factor <= 0:
            why = f"factor MultipleOf declared for {path} must be positive: {_format_number(factor)}"
            return [invalid(path, factor, why)]
        if isinstance(value, int):
            is_multiple = value % factor == 0
        else:
            is_multiple = is_whole(1 / factor * value if factor < 1 else value / factor)
        message = f"{path} in body should be a multiple of {_format_number(factor)}"
        return [] if is_multiple else [invalid(path, value, message)]

    return check


def _format_number(number: float) -> str:
    return str(int(number)) if float(number).is_integer() else str(number)


_KEYWORDS: Mapping[str, Callable[[Mapping[str, Any]], Check]] = {
    "multipleOf": _build_multiple_check,
    "minimum": _build_limit_check("minimum", "exclusiveMinimum", is_minimum=True),
    "maximum": _build_limit_check("maximum", "exclusiveMaximum", is_minimum=False),
}
