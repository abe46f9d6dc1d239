"""CEL functions for lists, sets (which are lists) and math.

[1, 2, 2].isSorted()        sets.contains([1, 2], [1])        math.greatest(1, 2.5)
"""

import itertools
import math
from collections.abc import Callable
from typing import Any

from k8sfromscratch.core.cel.errors import CelEvaluationError
from k8sfromscratch.core.cel.library.operators import add_ints, check_int64, check_uint64
from k8sfromscratch.core.cel.overload import Overload, count_units
from k8sfromscratch.core.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    UINT,
    A,
    CelType,
    list_of,
    optional_of,
)
from k8sfromscratch.core.cel.values import (
    ABSENT,
    INT_MIN,
    NO_OVERLOAD,
    Optional,
    UInt,
    create_duration,
    is_equal,
    is_less,
)

_LISTS = list_of(A)
_FLATTEN_DEPTH_MAX = 32
"""Each level copies the whole list, but the cost counts it only once."""


def _is_sorted(items: list[Any]) -> bool:
    return not any(is_less(later, earlier) for earlier, later in itertools.pairwise(items))


def _find_extreme(items: list[Any], name: str, better: Callable[[Any, Any], bool]) -> Any:
    if not items:
        raise CelEvaluationError(f"{name} called on empty list")
    best = items[0]
    for item in items[1:]:
        if better(item, best):
            best = item
    return best


def _sum_integers(items: list[Any]) -> int:
    total = 0
    for item in items:
        total = add_ints(total, item)
    return total


def _find_index(items: list[Any], value: Any) -> int:
    return next((index for index, item in enumerate(items) if is_equal(item, value)), -1)


def _find_last_index(items: list[Any], value: Any) -> int:
    return next((index for index in range(len(items) - 1, -1, -1) if is_equal(items[index], value)), -1)


def _contains(items: list[Any], wanted: list[Any]) -> bool:
    return all(any(is_equal(item, wanted_item) for item in items) for wanted_item in wanted)


def _multiply_lengths(first: list[Any], second: list[Any]) -> int:
    return len(first) * len(second) + len(first) + len(second)


def _slice(items: list[Any], start: int, end: int) -> list[Any]:
    if start < 0 or end < 0:
        raise CelEvaluationError(f"cannot slice({start}, {end}), negative indexes not supported")
    if start > end:
        raise CelEvaluationError(f"cannot slice({start}, {end}), start index must be less than or equal to end index")
    if end > len(items):
        raise CelEvaluationError(f"cannot slice({start}, {end}), list is length {len(items)}")
    return items[start:end]


def _flatten(items: list[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise CelEvaluationError("level must be non-negative")
    for level in range(depth):
        if not any(item.__class__ is list for item in items):
            break
        if level == _FLATTEN_DEPTH_MAX:
            raise CelEvaluationError(f"flatten supports at most {_FLATTEN_DEPTH_MAX} levels")
        items = [child for item in items for child in (item if item.__class__ is list else [item])]
    return items


def _remove_duplicates(items: list[Any]) -> list[Any]:
    result: list[Any] = []
    for item in items:
        if not any(is_equal(item, other) for other in result):
            result.append(item)
    return result


def _sort(items: list[Any]) -> list[Any]:
    for earlier, later in itertools.pairwise(items):
        is_less(earlier, later)
    return sorted(items)


def _build_range(count: int) -> list[int]:
    if count > 1_000_000:
        raise CelEvaluationError("lists.range() argument is too large")
    return list(range(count))


def _build_sums() -> list[Overload]:
    sums: dict[CelType, Callable[[list[Any]], Any]] = {
        INT: _sum_integers,
        UINT: lambda items: check_uint64(sum(map(int, items))),
        DOUBLE: lambda items: float(sum(items)),
        DURATION: lambda items: create_duration(sum(item.ns for item in items)),
    }
    return [
        Overload("sum", (list_of(type_),), type_, call, member=True, cost=count_units) for type_, call in sums.items()
    ]


def _build_order_functions() -> list[Overload]:
    overloads: list[Overload] = []
    for type_ in (INT, UINT, DOUBLE, BOOL, STRING, BYTES, TIMESTAMP, DURATION):
        items = list_of(type_)
        overloads += [
            Overload("isSorted", (items,), BOOL, _is_sorted, member=True, cost=count_units),
            Overload(
                "min",
                (items,),
                type_,
                lambda items: _find_extreme(items, "min", is_less),
                member=True,
                cost=count_units,
            ),
            Overload(
                "max",
                (items,),
                type_,
                lambda items: _find_extreme(items, "max", lambda a, b: is_less(b, a)),
                member=True,
                cost=count_units,
            ),
            Overload("sort", (items,), items, _sort, member=True, cost=count_units),
        ]
    return overloads


def _find_greatest(*values: Any) -> Any:
    return _find_extreme(_collect_numbers(values), "math.greatest", lambda a, b: a > b)


def _find_least(*values: Any) -> Any:
    return _find_extreme(_collect_numbers(values), "math.least", lambda a, b: a < b)


def _collect_numbers(values: tuple[Any, ...]) -> list[Any]:
    items: list[Any] = values[0] if len(values) == 1 and values[0].__class__ is list else list(values)
    if any(item.__class__ is bool or not isinstance(item, (int, float)) for item in items):
        raise CelEvaluationError(NO_OVERLOAD)
    return items


_ARGUMENTS_MAX = 8
"""The maximum number of arguments of math.greatest and math.least. They also accept a list of any length."""


def _build_extremes() -> list[Overload]:
    overloads: list[Overload] = []
    for name, call in (("math.greatest", _find_greatest), ("math.least", _find_least)):
        for type_ in (INT, UINT, DOUBLE):
            overloads += [Overload(name, (type_,) * count, type_, call) for count in range(1, _ARGUMENTS_MAX + 1)]
            overloads.append(Overload(name, (list_of(type_),), type_, call, cost=count_units))
        mixed = [(a, b) for a in (INT, UINT, DOUBLE) for b in (INT, UINT, DOUBLE) if a is not b]
        overloads += [Overload(name, pair, DYN, call) for pair in mixed]
    return overloads


def _round(value: float) -> float:
    return float(math.copysign(math.floor(abs(value) + 0.5), value)) if math.isfinite(value) else value


def _build_rounding(function: Callable[[float], int]) -> Callable[[float], float]:
    return lambda value: float(function(value)) if math.isfinite(value) else value


def _compute_absolute(value: int) -> int:
    if value == INT_MIN:
        raise CelEvaluationError("integer overflow")
    return abs(value)


def _build_sign_functions() -> list[Overload]:
    return [
        Overload("math.abs", (INT,), INT, _compute_absolute),
        Overload("math.abs", (UINT,), UINT, lambda value: value),
        Overload("math.abs", (DOUBLE,), DOUBLE, abs),
        Overload("math.sign", (INT,), INT, lambda value: (value > 0) - (value < 0)),
        Overload("math.sign", (UINT,), UINT, lambda value: UInt(value > 0)),
        Overload("math.sign", (DOUBLE,), DOUBLE, lambda value: float((value > 0) - (value < 0))),
    ]


def _find_item(items: list[Any]) -> Optional:
    return Optional(items[0]) if items else ABSENT


OVERLOADS: tuple[Overload, ...] = (
    *_build_sums(),
    *_build_order_functions(),
    Overload("indexOf", (_LISTS, A), INT, _find_index, member=True, cost=lambda items, value: len(items)),
    Overload("lastIndexOf", (_LISTS, A), INT, _find_last_index, member=True, cost=lambda items, value: len(items)),
    Overload("slice", (_LISTS, INT, INT), _LISTS, _slice, member=True, cost=lambda items, start, end: len(items)),
    Overload("first", (_LISTS,), optional_of(A), lambda items: _find_item(items[:1]), member=True),
    Overload("last", (_LISTS,), optional_of(A), lambda items: _find_item(items[-1:]), member=True),
    Overload("flatten", (_LISTS,), list_of(DYN), _flatten, member=True, cost=count_units),
    Overload("flatten", (_LISTS, INT), list_of(DYN), _flatten, member=True, cost=count_units),
    Overload("distinct", (_LISTS,), _LISTS, _remove_duplicates, member=True, cost=lambda items: len(items) ** 2),
    Overload("reverse", (_LISTS,), _LISTS, lambda items: items[::-1], member=True, cost=count_units),
    Overload("lists.range", (INT,), list_of(INT), _build_range, cost=lambda count: max(count, 0)),
    Overload("sets.contains", (_LISTS, _LISTS), BOOL, _contains, cost=_multiply_lengths),
    Overload(
        "sets.equivalent",
        (_LISTS, _LISTS),
        BOOL,
        lambda a, b: _contains(a, b) and _contains(b, a),
        cost=_multiply_lengths,
    ),
    Overload(
        "sets.intersects",
        (_LISTS, _LISTS),
        BOOL,
        lambda a, b: any(is_equal(first, second) for first in a for second in b),
        cost=_multiply_lengths,
    ),
    *_build_extremes(),
    *_build_sign_functions(),
    Overload("math.ceil", (DOUBLE,), DOUBLE, _build_rounding(math.ceil)),
    Overload("math.floor", (DOUBLE,), DOUBLE, _build_rounding(math.floor)),
    Overload("math.trunc", (DOUBLE,), DOUBLE, _build_rounding(math.trunc)),
    Overload("math.round", (DOUBLE,), DOUBLE, _round),
    Overload("math.isNaN", (DOUBLE,), BOOL, math.isnan),
    Overload("math.isInf", (DOUBLE,), BOOL, math.isinf),
    Overload("math.isFinite", (DOUBLE,), BOOL, math.isfinite),
    Overload("math.bitAnd", (INT, INT), INT, lambda a, b: a & b),
    Overload("math.bitOr", (INT, INT), INT, lambda a, b: a | b),
    Overload("math.bitXor", (INT, INT), INT, lambda a, b: a ^ b),
    Overload("math.bitNot", (INT,), INT, lambda a: check_int64(~a)),
)
