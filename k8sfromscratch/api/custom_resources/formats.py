"""Checks the formats of strings in custom resources, for example `format: uri`.

Many formats accept more than their names suggest: `uri` accepts `/x`, and `duration` accepts `PT1H` and `3 weeks`.
Formats that are not in the table are not checked.

Source: apiextensions-apiserver's pkg/apiserver/validation/formats.go, kube-openapi's strfmt.
"""

import ipaddress
import re
from collections.abc import Callable, Mapping
from datetime import date

from k8sfromscratch.api.encoding.json_body import INTEGER_MAX
from k8sfromscratch.api.regexes import compile_pattern, replace_surrogates
from k8sfromscratch.common.bounded_cache import cached


def has_format(form: str, value: str) -> bool:
    """Returns whether the value has the format, or true if the format is unknown."""
    check = _FORMATS.get(form.replace("-", ""))
    return check is None or check(value)


def is_known_format(form: str) -> bool:
    return form.replace("-", "") in _FORMATS


def _build_matcher(pattern: str) -> Callable[[str], bool]:
    compiled = re.compile(pattern, re.ASCII)
    return lambda value: compiled.fullmatch(value) is not None


# -- times

_TIME = re.compile(r"(\d\d):(\d\d):(\d\d)(.\d+)?(z|[+-]\d\d:\d\d)", re.ASCII)
_GO_DURATION = re.compile(r"[-+]?(0|((\d+(\.\d*)?|\.\d+)(ns|us|µs|μs|ms|s|m|h))+)", re.ASCII)
_SPOKEN_DURATION = re.compile(r"(?<!\d)(\d++)\s*+([A-Za-zµ]+)", re.ASCII)
_UNITS = frozenset({"ns", "us", "µs", "ms", "s", "m", "h", "hr", "d", "w", "wk"})
_UNIT_BEGINNINGS = ("nano", "micro", "milli", "sec", "min", "hour", "day", "week")


def _is_date(value: str) -> bool:
    match = re.fullmatch(r"(\d{4})-(\d\d)-(\d\d)", value, re.ASCII)
    if match is None:
        return False
    year, month, day = (int(part) for part in match.groups())
    try:
        date(2000 + year % 400, month, day)  # the calendar repeats after 400 years, and Python has no year 0
    except ValueError:
        return False
    return True


def _is_date_time(value: str) -> bool:
    day, _, rest = value.lower().partition("t")
    match = _TIME.fullmatch(rest.partition("t")[0])
    return _is_date(day) and match is not None and match[1] <= "23" and match[2] <= "59" and match[3] <= "59"


def _is_duration(value: str) -> bool:
    """Returns whether the value is a duration in Go's format, or contains a number with a unit."""
    if _GO_DURATION.fullmatch(value):
        return True
    amounts = [(int(number), unit.lower()) for number, unit in _SPOKEN_DURATION.findall(value)]
    return all(number <= INTEGER_MAX for number, _ in amounts) and any(
        unit in _UNITS or unit.startswith(_UNIT_BEGINNINGS) for _, unit in amounts
    )


# -- networks

_SCHEME = re.compile(r"([a-zA-Z][a-zA-Z0-9+.-]*):", re.ASCII)
_AUTHORITY = re.compile(r"([^@\s]*@)?(\[[^\]\s]+\]|([^\s\[\]\\^`{|}%:]|%25|%[89a-fA-F][0-9a-fA-F])*)(:\d*)?", re.ASCII)
_BAD_ESCAPE = re.compile(r"%(?![0-9a-fA-F]{2})")
# A letter, digit or symbol of any script. A name without dots can have a dash only as its second character.
_LETTER = r"[0-9\p{S}\p{L}]"
_HOSTNAME = (
    rf"^({_LETTER}(-?{_LETTER}{{0,62}})?|({_LETTER}([0-9\p{{S}}\p{{L}}-]{{0,61}}{_LETTER})?\.)+\p{{L}}{{2,63}})$"
)


def _is_uri(value: str) -> bool:
    """Returns whether the value is a URL with a scheme, or an absolute path."""
    if not value or any(character < " " or character == "\x7f" for character in value):
        return False
    scheme = _SCHEME.match(value)
    rest = value[scheme.end() if scheme else 0 :].partition("?")[0]
    if not rest.startswith("/"):
        return scheme is not None or value == "*"
    if rest.startswith("//") and (scheme or not rest.startswith("///")):
        authority, slash, path = rest[2:].partition("/")
        if _AUTHORITY.fullmatch(authority) is None:
            return False
        rest = slash + path
    return _BAD_ESCAPE.search(rest) is None


def _is_hostname(value: str) -> bool:
    return (
        compile_pattern(_HOSTNAME).search(replace_surrogates(value)) is not None
        and len(value.encode("utf-8", "replace")) <= 255
        and all(len(part.encode("utf-8", "replace")) <= 63 for part in value.split("."))
    )


def _parse_address(value: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parses an IP address. IPv4 addresses can have leading zeros."""
    try:
        return ipaddress.ip_address(re.sub(r"(?<![0-9a-fA-F:])0+(?=\d)", "", value) if "." in value else value)
    except ValueError:
        return None


def _is_cidr(value: str) -> bool:
    host, _, bits = value.partition("/")
    address = _parse_address(host)
    return address is not None and re.fullmatch(r"[0-9]{1,3}", bits) is not None and int(bits) <= address.max_prefixlen


_HEX = "[0-9a-fA-F]"
_MAC = "|".join(
    [rf"{_HEX}{{2}}({mark}{_HEX}{{2}}){{{count - 1}}}" for mark in ":-" for count in (6, 8, 20)]
    + [rf"{_HEX}{{4}}(\.{_HEX}{{4}}){{{count // 2 - 1}}}" for count in (6, 8, 20)]
)
_ATOM = r"[^\x00-\x20()<>\[\]:;@\\,.\"\x7f]+"
_ADDRESS = rf'({_ATOM}(\.{_ATOM})*|"([^"\\]|\\.)*")@({_ATOM}(\.{_ATOM})*|\[[^\[\]\\]*\])'


# -- numbers of books and cards


def _is_isbn(value: str) -> bool:
    return _is_isbn_10(value) or _is_isbn_13(value)


def _is_isbn_10(value: str) -> bool:
    digits = re.sub(r"[\s-]+", "", value)
    if re.fullmatch(r"[0-9]{9}[0-9X]", digits) is None:
        return False
    return sum((index + 1) * (10 if digit == "X" else int(digit)) for index, digit in enumerate(digits)) % 11 == 0


def _is_isbn_13(value: str) -> bool:
    digits = re.sub(r"[\s-]+", "", value)
    return re.fullmatch(r"[0-9]{13}", digits) is not None and (
        sum(int(digit) * (3 if index % 2 else 1) for index, digit in enumerate(digits)) % 10 == 0
    )


_CARD = re.compile(
    r"4\d{12}(\d{3})?|5[1-5]\d{14}|6(011|5\d\d)\d{12}|3[47]\d{13}|3(0[0-5]|[68]\d)\d{11}|(2131|1800|35\d{3})\d{11}"
)


def _is_credit_card(value: str) -> bool:
    digits = re.sub("[^0-9]+", "", value)
    if _CARD.fullmatch(digits) is None:
        return False
    weighted_digits = [int(digit) * (1 + index % 2) for index, digit in enumerate(reversed(digits))]
    return sum(number - 9 if number > 9 else number for number in weighted_digits) % 10 == 0


def _build_uuid_matcher(version: str, variant: str = _HEX) -> Callable[[str], bool]:
    return _build_matcher(rf"{_HEX}{{8}}-?{_HEX}{{4}}-?{version}{_HEX}{{3}}-?{variant}{_HEX}{{3}}-?{_HEX}{{12}}")


_BYTE = r"\s*(0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])\s*"
_NAME = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"

_FORMATS: Mapping[str, Callable[[str], bool]] = {
    "datetime": _is_date_time,
    "date": _is_date,
    "duration": _is_duration,
    "byte": _build_matcher(r"([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})"),
    "password": lambda value: True,
    "uri": _is_uri,
    "email": _build_matcher(rf"\s*({_ADDRESS}|[^<>@]*<\s*{_ADDRESS}\s*>)\s*"),
    "hostname": cached()(_is_hostname),
    "ipv4": lambda value: "." in value and _parse_address(value) is not None,
    "ipv6": lambda value: ":" in value and "%" not in value and _parse_address(value) is not None,
    "cidr": _is_cidr,
    "mac": _build_matcher(_MAC),
    "uuid": _build_uuid_matcher(_HEX),
    "uuid3": _build_uuid_matcher("3"),
    "uuid4": _build_uuid_matcher("4", "[89abAB]"),
    "uuid5": _build_uuid_matcher("5", "[89abAB]"),
    "bsonobjectid": _build_matcher(rf"{_HEX}{{24}}"),
    "isbn": _is_isbn,
    "isbn10": _is_isbn_10,
    "isbn13": _is_isbn_13,
    "creditcard": _is_credit_card,
    "ssn": lambda value: re.fullmatch(r"[0-9]{3}[- ][0-9]{2}[- ][0-9]{4}", value) is not None,
    "hexcolor": _build_matcher(rf"#?({_HEX}{{3}}|{_HEX}{{6}})"),
    "rgbcolor": _build_matcher(rf"rgb\({_BYTE},{_BYTE},{_BYTE}\)"),
    "k8sshortname": lambda value: len(value) <= 63 and re.fullmatch(_NAME, value) is not None,
    "k8slongname": lambda value: len(value) <= 253 and re.fullmatch(rf"{_NAME}(\.{_NAME})*", value) is not None,
}
