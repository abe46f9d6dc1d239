"""The provisioner's code has one step in a line, and names its variables by their nouns."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ("k8sfromscratch/provisioning", "k8sfromscratch/machine_tool", "roles", "inventories")
FILES = [
    ROOT / "deploy.py",
    ROOT / "k8sfromscratch/tasks.py",
    *(file for folder in FOLDERS for file in sorted((ROOT / folder).rglob("*.py"))),
]
EACH = "name the variable by the noun of its object"
TUPLE = "assign each value in a line of its own"


def find_dense_lines(source: str) -> Iterator[tuple[int, str]]:
    """Yields the number of each line, and the advice."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Name(id="each", ctx=ast.Store()) | ast.arg(arg="each"):
                yield node.lineno, EACH
            case ast.Assign(targets=[ast.Tuple()], value=ast.Tuple()):
                yield node.lineno, TUPLE


@pytest.mark.parametrize(
    ("source", "advice"),
    [
        ("[each.name for each in machines]", [EACH]),
        ("sorted(machines, key=lambda each: each.name)", [EACH]),
        ("name, count = machine.name, 0", [TUPLE]),
        ("name, address = machine.key", []),
    ],
)
def test_dense_lines_are_found(source: str, advice: list[str]) -> None:
    assert [text for _, text in find_dense_lines(source)] == advice


def test_the_provisioner_has_no_dense_lines() -> None:
    found = [
        f"{file.relative_to(ROOT)}:{line}: {advice}"
        for file in FILES
        for line, advice in find_dense_lines(file.read_text())
    ]
    assert found == []


def test_each_error_code_is_used() -> None:
    """The reference page lists all codes of the table."""
    sources = [file.read_text() for file in FILES if file.name != "codes.py"]
    used = set(re.findall(r"\bCode\.([A-Z_]+)", "\n".join(sources)))
    for script in (ROOT / "templates/scripts").glob("*.sh"):
        used.update(code.name for code in find_codes(script.read_text()))
    assert Code.__members__.keys() - used == set()
