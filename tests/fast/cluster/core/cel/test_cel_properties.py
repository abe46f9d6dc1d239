"""Properties of all expressions: 64-bit arithmetic, errors of our own types only, and symmetric && and ||."""

import math

from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.core.cel import DYN, INT, CelError, CelEvaluationError, compile_expression
from tests.support.characters import CHARACTERS

INT64 = st.integers(-(2**63), 2**63 - 1)
PIECES = st.sampled_from(
    ["a", "x", "1", "2u", "1.5", "'s'", "b'y'", "null", "true", "[", "]", "(", ")", "{", "}", ",", ":", "?", ".", "+", "-", "*", "/", "%", "==", "<", "in",
     "&&", "||", "!", "has(", ".all(x,", ".map(x, x)", ".size()", "dyn(x)", ".?a", "[?", "\\", '"', "'''", "\n", "é", "format", "timestamp(", "type("]
)  # fmt: skip
OPERATIONS = {
    name: compile_expression(f"a {name} b", {"a": INT, "b": INT}) for name in ("+", "-", "*", "/", "%", "<", "==")
}


@given(INT64, INT64)
def test_arithmetic_agrees_with_python_within_64_bits(a: int, b: int) -> None:
    truth = {"+": a + b, "-": a - b, "*": a * b, "<": a < b, "==": a == b}
    if b:
        quotient = abs(a) // abs(b) * (1 if (a < 0) == (b < 0) else -1)
        truth |= {"/": quotient, "%": a - quotient * b}
    for name, program in OPERATIONS.items():
        try:
            found = program.evaluate({"a": a, "b": b})
        except CelEvaluationError:
            assert name not in truth or not -(2**63) <= truth[name] < 2**63 or (name == "%" and b == -1)
        else:
            assert found == truth[name]


@given(
    st.text(CHARACTERS, max_size=60)
    | st.lists(PIECES, max_size=25).map("".join)
    | st.lists(PIECES, max_size=25).map(" ".join)
)
def test_any_text_compiles_or_raises_cel_error(text: str) -> None:
    try:
        program = compile_expression(text, {"x": DYN, "a": DYN})
    except CelError as error:
        assert error.position[0] >= 1
        return
    for values in ({"x": [1, {"a": "b"}], "a": {"a": 1.5}}, {"x": None, "a": "text"}):
        try:
            program.evaluate(values, cost_limit=10_000)
        except CelEvaluationError:
            continue


OPERANDS = st.sampled_from(["true", "false", "1 / x > 0", "y.missing", "[1][x + 5] == 1"])


@given(OPERANDS, OPERANDS, st.sampled_from(["&&", "||"]))
def test_and_and_or_are_symmetric_also_with_errors(a: str, b: str, operator: str) -> None:
    def outcome(text: str) -> object:
        try:
            return compile_expression(text, {"x": INT, "y": DYN}).evaluate({"x": 0, "y": {}})
        except CelEvaluationError:
            return "error"

    assert outcome(f"{a} {operator} {b}") == outcome(f"{b} {operator} {a}")


@given(st.floats(), st.floats())
def test_division_of_doubles_follows_ieee_754(a: float, b: float) -> None:
    found = compile_expression("a / b", {"a": DYN, "b": DYN}).evaluate({"a": a, "b": b})
    if b:
        assert found == a / b or (math.isnan(found) and math.isnan(a / b))
    else:
        assert math.isnan(found) or math.isinf(found)
