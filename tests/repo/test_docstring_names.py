"""Functions, variables and exceptions that docstrings name exist in the code."""

import ast
import builtins
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NAME = re.compile(r"`([a-z0-9]+(?:_[a-z0-9]+)+)(?:\(\))?`|\bRaises ([A-Z]\w+)")
"""`find_pods`, `find_pods()`, or the exception in `Raises NotFound`. Names without an underscore can be anything."""


def find_docstrings(source: str) -> list[tuple[int, int, str]]:
    """Returns (first line, last line, text) of each docstring, also of attributes."""
    return [
        (node.lineno, node.end_lineno or node.lineno, node.value.value)
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str)
    ]


def find_unknown_names(sources: dict[str, str]) -> list[str]:
    """Returns each name in a docstring that no file contains outside of docstrings and comments."""
    words, docstrings = set(dir(builtins)), {}
    for path, source in sources.items():
        docstrings[path] = find_docstrings(source)
        words.update(Path(path).with_suffix("").parts)  # modules and packages
        lines = source.splitlines()
        for first, last, _ in docstrings[path]:
            lines[first - 1 : last] = [""] * (last - first + 1)
        words.update(re.findall(r"\w+", "\n".join(re.sub(r"(^|\s)#.*", "", line) for line in lines)))
    return [
        f"{path}:{first + text[: match.start()].count(chr(10))}: {name}"
        for path, found in docstrings.items()
        for first, _, text in found
        for match in NAME.finditer(text)
        if (name := match[1] or match[2]) not in words
    ]


def test_a_name_that_no_longer_exists_is_found() -> None:
    source = '"""Calls `old_name` and `new_name()`.\n\nRaises OldError, or ValueError."""\nnew_name()  # old_name\n'
    assert find_unknown_names({"a.py": source}) == ["a.py:1: old_name", "a.py:3: OldError"]


def test_all_names_exist() -> None:
    paths = [
        path
        for folder in ("k8sfromscratch", "roles", "tests/support", "tests/runners")
        for path in sorted((ROOT / folder).rglob("*.py"))
    ]
    assert find_unknown_names({str(path.relative_to(ROOT)): path.read_text() for path in paths}) == []
