"""Only `core.backoff` doubles delays. A copy can overflow after 1,024 failures, or lack an upper limit."""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
DELAY = re.compile(r"delay|pause|retry|backoff|wait|sleep|reconnect", re.IGNORECASE)
COUNT = re.compile(r"attempt|failure|tries|restart|doubling", re.IGNORECASE)


def _is_backoff(node: ast.AST) -> bool:
    """Recognizes a power of a count of failures, and a delay that is multiplied in place or below `min`."""
    match node:
        case ast.BinOp(op=ast.Pow() | ast.LShift(), right=exponent) | ast.Call(ast.Name("pow"), [_, exponent]):
            return bool(COUNT.search(ast.unparse(exponent)))
        case ast.AugAssign(target, ast.Mult()):
            return bool(DELAY.search(ast.unparse(target)))
        case ast.Assign([target], ast.BinOp(left, ast.Mult(), right)) if DELAY.search(ast.unparse(target)):
            return ast.unparse(target) in (ast.unparse(left), ast.unparse(right))
        case ast.Call(ast.Name("min"), arguments):
            return any(map(_is_multiplied_delay, arguments))
    return False


def _is_multiplied_delay(node: ast.AST) -> bool:
    match node:
        case ast.BinOp(ast.Constant(), ast.Mult(), delay) | ast.BinOp(
            delay, ast.Mult(), ast.Constant() | ast.BinOp(op=ast.Pow())
        ):
            return bool(DELAY.search(ast.unparse(delay)))
    return False


def _find_copies(source: str) -> list[int]:
    return [getattr(node, "lineno", 0) for node in ast.walk(ast.parse(source)) if _is_backoff(node)]


@pytest.mark.parametrize(
    "copy",
    [
        "sleep(FIRST_S * 2 ** (attempt - 1))",
        "min(BACKOFF_S * 2**n, MAX_S)",
        "sleep(1 << failures)",
        "pause_s = min(2 * pause_s, MAX_S)",
        "x = min(entry.delay_s * 1.5, MAX_S)",
        "retry_s *= 2",
        "delay_s = delay_s * 2",
    ],
)
def test_copies_are_recognized(copy: str) -> None:
    assert _find_copies(copy)


def test_no_module_has_its_own_backoff() -> None:
    paths = [path for folder in ("k8sfromscratch", "roles") for path in (ROOT / folder).rglob("*.py")]
    sources = {path: text for path in paths if re.search(r"\*|<<|pow\(", text := path.read_text())}
    copies = [f"{path.relative_to(ROOT)}:{line}" for path, text in sources.items() for line in _find_copies(text)]
    assert copies == [], "use k8sfromscratch.core.backoff.backoff_s"
