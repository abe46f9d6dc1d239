"""Parses and formats resource quantities: `100m`, `1.5Gi`, `2e3` (apimachinery's resource.Quantity).

The apiserver stores quantities in their canonical form: a whole number with the largest possible suffix of the same
family. For example, `1000m` becomes `1`, `1.5Gi` becomes `1536Mi`, and `0.5` becomes `500m`. Amounts are rounded away
from zero to multiples of 10⁻⁹, and limited to 2⁶³-1.
"""

import re
from decimal import MAX_EMAX, MIN_EMIN, ROUND_CEILING, ROUND_UP, Context, Decimal
from typing import Literal

from k8sfromscratch.common.bounded_cache import cached

Form = Literal["DecimalSI", "BinarySI", "DecimalExponent"]

_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_SUFFIXES = {suffix: Decimal(10) ** power for suffix, power in _DECIMAL.items()} | {
    suffix: Decimal(2**power) for suffix, power in _BINARY.items()
}
_DECIMAL_SUFFIX = {power: suffix for suffix, power in _DECIMAL.items()}

_NUMBER = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)")
_SUFFIX = re.compile(r"[eE][+-]?\d{1,3}|[numkMGTPE]|[KMGTPE]i|")
_LARGEST = Decimal(2**63 - 1)
_NANO = Decimal("1e-9")
_EXACT = Context(prec=400, Emin=MIN_EMIN, Emax=MAX_EMAX)
"""The default context overflows at a million digits, which fit into a request."""

_FORM_MESSAGE = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
_SUFFIX_MESSAGE = "unable to parse quantity's suffix"


@cached()
def _parse(text: str) -> tuple[Decimal, Form]:
    number = _NUMBER.match(text)
    if number is None:
        raise ValueError(_FORM_MESSAGE)
    suffix = text[number.end() :]
    if _SUFFIX.fullmatch(suffix) is None:
        raise ValueError(_SUFFIX_MESSAGE if re.fullmatch(r"[eEinumkKMGTP]*[-+]?[0-9]*", suffix) else _FORM_MESSAGE)
    amount = Decimal(number.group())
    form: Form = "BinarySI" if suffix in _BINARY else "DecimalSI"
    if len(suffix) > 1 and suffix not in _BINARY:
        form, amount = "DecimalExponent", amount.scaleb(int(suffix[1:]), _EXACT)
    else:
        amount = _EXACT.multiply(amount, _SUFFIXES[suffix])
    if amount.copy_abs() > _LARGEST:
        amount = _LARGEST.copy_sign(amount)
    elif (rounded := amount.quantize(_NANO, ROUND_UP, _EXACT)) != amount:
        amount = rounded
    return amount, form


def parse_quantity(text: str) -> Decimal:
    """Returns the exact value of a quantity. Raises ValueError with upstream's message."""
    return _parse(text)[0]


@cached()
def parse_milli(text: str) -> int:
    """Returns a quantity in thousandths, rounded up like upstream's MilliValue."""
    return int((parse_quantity(text) * 1000).to_integral_value(ROUND_CEILING))


def parse_cpu_m(text: str) -> int:
    """Returns a CPU quantity in thousandths of a core, rounded up."""
    return parse_milli(text)


@cached()
def parse_bytes(text: str) -> int:
    """Returns a quantity in whole units, rounded up like upstream's Value."""
    return int(parse_quantity(text).to_integral_value(ROUND_CEILING))


@cached()
def canonicalize_quantity(text: str) -> str:
    """Returns the canonical form of a quantity. Raises ValueError with upstream's message."""
    return format_quantity(*_parse(text))


def format_quantity(amount: Decimal | int, form: Form = "DecimalSI") -> str:
    """Formats an amount: `Decimal("0.5")` as `500m`, and 1073741824 in BinarySI as `1Gi`.

    Amounts below 1024 and fractions have no binary form, so their format is DecimalSI.
    """
    exact = Decimal(amount)
    if not exact:
        return "0"
    if form == "BinarySI" and abs(exact) >= 1024 and exact == exact.to_integral_value():
        return _format_binary(int(exact))
    _, _digits, exponent = exact.normalize(_EXACT).as_tuple()
    power = int(exponent)
    step = power - power % 3
    mantissa = int(exact.scaleb(-step, _EXACT))
    # There is no suffix above 10¹⁸, so larger amounts get more digits. Amounts below 10⁻⁹ do not exist, because parsing
    # rounds them.
    while step > 18:
        step -= 3
        mantissa *= 1000
    if form == "DecimalExponent":
        return f"{mantissa}e{step}" if step else str(mantissa)
    return f"{mantissa}{_DECIMAL_SUFFIX[step]}"


def format_milli(thousandths: int, form: Form = "DecimalSI") -> str:
    """Formats thousandths: 250 as `250m`."""
    return format_quantity(Decimal(thousandths).scaleb(-3, _EXACT), form)


def _format_binary(amount: int) -> str:
    suffix = ""
    for candidate in _BINARY:
        quotient, rest = divmod(amount, 1024)
        if rest:
            break
        amount, suffix = quotient, candidate
    return f"{amount}{suffix}"


def read_int64(text: str) -> int | None:
    """Returns the integer in a client's text, or None if it is no integer or needs more than 64 bits.

    `int` accepts other digits and separators, and rejects some texts for which `isdigit` is true.
    """
    digits = text[1:] if text.startswith(("+", "-")) else text
    significant = digits.lstrip("0") or "0"
    if not digits.isascii() or not digits.isdigit() or len(significant) > 19:
        return None
    number = -int(significant) if text[0] == "-" else int(significant)
    return number if -(1 << 63) <= number < 1 << 63 else None
