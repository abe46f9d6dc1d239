"""Tests which quantities are valid and their canonical form, and compares parsing with a simple second implementation."""

from decimal import Decimal
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.api.quantity import canonicalize_quantity, format_quantity, parse_bytes, parse_cpu_m, parse_quantity


@pytest.mark.parametrize(
    ("given_text", "canonical"),
    [
        ("0", "0"),
        ("0Gi", "0"),
        ("100m", "100m"),
        ("1000m", "1"),
        ("0.5", "500m"),
        (".5", "500m"),
        ("5.", "5"),
        ("+5", "5"),
        ("1500m", "1500m"),
        ("1.5Gi", "1536Mi"),
        ("1024Mi", "1Gi"),
        ("0.5Ki", "512"),
        ("0.1Ki", "102400m"),
        ("1000k", "1M"),
        ("128974848", "128974848"),
        ("129M", "129M"),
        ("1e3", "1e3"),
        ("129e6", "129e6"),
        ("1E", "1E"),
        ("1Ei", "1Ei"),
        ("-1.5Gi", "-1536Mi"),
        ("1e-10", "1e-9"),
        ("12E", "9223372036854775807"),
    ],
)
def test_canonical_form(given_text: str, canonical: str) -> None:
    assert canonicalize_quantity(given_text) == canonical
    assert canonicalize_quantity(canonical) == canonical


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "must match"),
        ("a", "must match"),
        ("1.5.5", "must match"),
        ("1 Gi", "must match"),
        ("--1", "must match"),
        ("1ki", "suffix"),
        ("1Kii", "suffix"),
        ("1e", "suffix"),
    ],
)
def test_invalid_quantities_are_rejected(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        parse_quantity(text)


def test_whole_units_round_up() -> None:
    assert (parse_cpu_m("0.0001"), parse_cpu_m("250m"), parse_cpu_m("2")) == (1, 250, 2000)
    assert (parse_bytes("0.1"), parse_bytes("1500m"), parse_bytes("1Ki")) == (1, 2, 1024)


def test_format_of_amounts() -> None:
    assert format_quantity(1536 * 2**20, "BinarySI") == "1536Mi"
    assert format_quantity(1000, "BinarySI") == "1k"
    assert format_quantity(Decimal("0.25")) == "250m"


POWERS = {
    "n": (10, -9),
    "u": (10, -6),
    "m": (10, -3),
    "": (10, 0),
    "k": (10, 3),
    "M": (10, 6),
    "G": (10, 9),
    "Ki": (2, 10),
    "Mi": (2, 20),
    "Gi": (2, 30),
}


@given(st.integers(0, 10**6), st.integers(0, 10**6), st.integers(0, 6), st.sampled_from(sorted(POWERS)), st.booleans())
def test_parsing_matches_exact_fractions(whole: int, fraction: int, digits: int, suffix: str, negative: bool) -> None:
    part = f".{fraction:0{digits}d}"[: digits + 1] if digits else ""
    text = f"{'-' if negative else ''}{whole}{part}{suffix}"
    base, power = POWERS[suffix]
    exact = Fraction(f"{whole}{part}") * Fraction(base) ** power
    # Digits below 10⁻⁹ are rounded away from zero.
    billionths = -(-exact * 10**9 // 1)
    expected = Fraction(int(billionths), 10**9) * (-1 if negative else 1)
    assert Fraction(parse_quantity(text)) == expected
    assert Fraction(parse_quantity(canonicalize_quantity(text))) == expected


@pytest.mark.parametrize("form", ["1{}", "-1{}Gi", "1{}e3", "0.{}1", "-0.{}1Ki", "0.{}1e-3"])
def test_millions_of_digits_are_limited_or_rounded_like_a_hundred(form: str) -> None:
    assert canonicalize_quantity(form.format("0" * 2_000_000)) == canonicalize_quantity(form.format("0" * 100))
