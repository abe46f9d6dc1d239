"""The standard library of CEL without operators: sizes, strings, conversions, times, types and optionals."""

import math
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Any

from k8sfromscratch.api.cron import find_zone
from k8sfromscratch.core.cel.errors import CelEvaluationError
from k8sfromscratch.core.cel.library.operators import check_int64, check_uint64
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
    TYPE,
    UINT,
    A,
    B,
    CelType,
    list_of,
    map_of,
    optional_of,
    type_name,
)
from k8sfromscratch.core.cel.values import (
    ABSENT,
    Optional,
    Timestamp,
    UInt,
    create_duration,
    create_timestamp,
    find_type,
    parse_duration,
    parse_timestamp,
)

_INT = re.compile(r"[+-]?[0-9]{1,32}")
_DOUBLE = re.compile(r"[+-]?(?:[0-9]++\.?[0-9]*+|\.[0-9]+)(?:[eE][+-]?[0-9]+)?|[+-]?[iI]nf(?:inity)?|NaN|nan")
_TRUE = frozenset(("1", "t", "T", "true", "TRUE", "True"))
_FALSE = frozenset(("0", "f", "F", "false", "FALSE", "False"))
_OFFSET = re.compile(r"([+-]?)(\d\d):(\d\d)", re.ASCII)


def _parse_int(text: str) -> int:
    if _INT.fullmatch(text) is None:
        raise CelEvaluationError(f'strconv.ParseInt: parsing "{text}": invalid syntax')
    return check_int64(int(text))


def _parse_uint(text: str) -> UInt:
    if _INT.fullmatch(text) is None or text[0] in "+-":
        raise CelEvaluationError(f'strconv.ParseUint: parsing "{text}": invalid syntax')
    return check_uint64(int(text))


def _convert_to_int(value: float) -> int:
    if not -(2.0**63) < value < 2.0**63:
        raise CelEvaluationError("integer overflow")
    return int(value)


def _convert_to_uint(value: float) -> UInt:
    if not 0 <= value < 2.0**64:
        raise CelEvaluationError("unsigned integer overflow")
    return UInt(value)


def _parse_double(text: str) -> float:
    if len(text) > 400 or _DOUBLE.fullmatch(text) is None:
        raise CelEvaluationError(f'strconv.ParseFloat: parsing "{text}": invalid syntax')
    return float(text)


def _parse_bool(text: str) -> bool:
    if text in _TRUE:
        return True
    if text in _FALSE:
        return False
    raise CelEvaluationError(f'strconv.ParseBool: parsing "{text}": invalid syntax')


def format_double(value: float) -> str:
    """Formats a number in Go's shortest form: `1`, `0.5`, `1e+21`."""
    if math.isnan(value):
        return "NaN"
    if math.isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    if value == int(value) and abs(value) < 1e21:
        return str(int(value))
    return repr(value)


def _decode_bytes(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        raise CelEvaluationError("invalid UTF-8 in bytes, cannot convert to string") from None


def _find_zone(name: str) -> tzinfo:
    match = _OFFSET.fullmatch(name)
    if match is not None:
        minutes = int(match[2]) * 60 + int(match[3])
        if minutes < 24 * 60:
            return timezone(timedelta(minutes=-minutes if match[1] == "-" else minutes))
    zone = UTC if name in ("", "UTC") else find_zone(name)
    if zone is None:
        raise CelEvaluationError(f"unknown time zone {name}")
    return zone


_ACCESSORS: dict[str, Callable[[datetime], int]] = {
    "getFullYear": lambda moment: moment.year,
    "getMonth": lambda moment: moment.month - 1,
    "getDate": lambda moment: moment.day,
    "getDayOfMonth": lambda moment: moment.day - 1,
    "getDayOfWeek": lambda moment: moment.isoweekday() % 7,
    "getDayOfYear": lambda moment: moment.timetuple().tm_yday - 1,
    "getHours": lambda moment: moment.hour,
    "getMinutes": lambda moment: moment.minute,
    "getSeconds": lambda moment: moment.second,
    "getMilliseconds": lambda moment: moment.microsecond // 1000,
}
_DURATION_NS = {"getHours": 3600 * 10**9, "getMinutes": 60 * 10**9, "getSeconds": 10**9, "getMilliseconds": 10**6}


def _divide_towards_zero(value: int, by: int) -> int:
    return value // by if value >= 0 else -(-value // by)


def _build_time_getters() -> list[Overload]:
    overloads: list[Overload] = []
    for name, read in _ACCESSORS.items():

        def of_time(moment: Timestamp, zone: str = "UTC", read: Callable[[datetime], int] = read) -> int:
            return read(moment.utc.astimezone(_find_zone(zone)))

        overloads.append(Overload(name, (TIMESTAMP,), INT, lambda moment, read=read: read(moment.utc), member=True))
        overloads.append(Overload(name, (TIMESTAMP, STRING), INT, of_time, member=True))
    for name, unit in _DURATION_NS.items():
        overloads.append(
            Overload(name, (DURATION,), INT, lambda span, unit=unit: _divide_towards_zero(span.ns, unit), member=True)
        )
    return overloads


def _build_size_functions() -> list[Overload]:
    sized: list[CelType] = [STRING, BYTES, list_of(A), map_of(A, B)]
    return [Overload("size", (type_,), INT, len, member=member) for type_ in sized for member in (False, True)]


def _read_value_or_default(optional: Optional, default: Any) -> Any:
    return optional.value if optional.present else default


def _read_optional(optional: Optional) -> Any:
    if not optional.present:
        raise CelEvaluationError("optional.none() dereference")
    return optional.value


def _build_non_zero(value: Any) -> Optional:
    return Optional(value) if value else ABSENT


_SOME = optional_of(A)

OVERLOADS: tuple[Overload, ...] = (
    *_build_size_functions(),
    Overload("contains", (STRING, STRING), BOOL, lambda text, part: part in text, member=True, cost=count_units),
    Overload("startsWith", (STRING, STRING), BOOL, str.startswith, member=True),
    Overload("endsWith", (STRING, STRING), BOOL, str.endswith, member=True),
    Overload("int", (INT,), INT, lambda value: value),
    Overload("int", (UINT,), INT, lambda value: check_int64(int(value))),
    Overload("int", (DOUBLE,), INT, _convert_to_int),
    Overload("int", (STRING,), INT, _parse_int),
    Overload("int", (TIMESTAMP,), INT, lambda moment: moment.ns // 10**9),
    Overload("int", (DURATION,), INT, lambda span: span.ns),
    Overload("uint", (UINT,), UINT, lambda value: value),
    Overload("uint", (INT,), UINT, check_uint64),
    Overload("uint", (DOUBLE,), UINT, _convert_to_uint),
    Overload("uint", (STRING,), UINT, _parse_uint),
    Overload("double", (DOUBLE,), DOUBLE, lambda value: value),
    Overload("double", (INT,), DOUBLE, float),
    Overload("double", (UINT,), DOUBLE, float),
    Overload("double", (STRING,), DOUBLE, _parse_double),
    Overload("bool", (BOOL,), BOOL, lambda value: value),
    Overload("bool", (STRING,), BOOL, _parse_bool),
    Overload("string", (STRING,), STRING, lambda value: value),
    Overload("string", (BOOL,), STRING, lambda value: "true" if value else "false"),
    Overload("string", (INT,), STRING, str),
    Overload("string", (UINT,), STRING, lambda value: str(int(value))),
    Overload("string", (DOUBLE,), STRING, format_double),
    Overload("string", (BYTES,), STRING, _decode_bytes, cost=count_units),
    Overload("string", (TIMESTAMP,), STRING, str),
    Overload("string", (DURATION,), STRING, str),
    Overload("string", (TYPE,), STRING, type_name),
    Overload("bytes", (BYTES,), BYTES, lambda value: value),
    Overload("bytes", (STRING,), BYTES, lambda value: value.encode("utf-8", "replace"), cost=count_units),
    Overload("timestamp", (TIMESTAMP,), TIMESTAMP, lambda value: value),
    Overload("timestamp", (STRING,), TIMESTAMP, parse_timestamp),
    Overload("timestamp", (INT,), TIMESTAMP, lambda seconds: create_timestamp(seconds * 10**9)),
    Overload("duration", (DURATION,), DURATION, lambda value: value),
    Overload("duration", (STRING,), DURATION, parse_duration),
    Overload("duration", (INT,), DURATION, lambda ns: create_duration(ns)),
    Overload("dyn", (A,), DYN, lambda value: value),
    Overload("type", (A,), TYPE, lambda value: _remove_parameters(find_type(value))),
    Overload("optional.of", (A,), _SOME, Optional),
    Overload("optional.ofNonZeroValue", (A,), _SOME, _build_non_zero),
    Overload("optional.none", (), _SOME, lambda: ABSENT),
    Overload("hasValue", (_SOME,), BOOL, lambda optional: optional.present, member=True),
    Overload("value", (_SOME,), A, _read_optional, member=True),
    Overload("orValue", (_SOME, A), A, _read_value_or_default, member=True),
    Overload("or", (_SOME, _SOME), _SOME, lambda first, second: first if first.present else second, member=True),
    *_build_time_getters(),
)


def _remove_parameters(type_: CelType) -> CelType:
    """Returns a type without its parameters, so that `type([1]) == list` is true."""
    return CelType(type_.kind, name=type_.name)
