"""Programs that tests start from a string import names that exist, also after a rename."""

import ast
import importlib
import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
IMPORT = re.compile(r"^\s*from (k8sfromscratch[\w.]*) import ([\w, ]+)$", re.M)


def imports_in_strings() -> Iterator[tuple[str, str, str]]:
    """Yields the place, the module and the name of each import in a string constant."""
    for folder in ("tests", "benchmarks", "scripts"):
        for path in sorted((ROOT / folder).rglob("*.py")):
            for node in ast.walk(ast.parse(path.read_text())):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    for module, names in IMPORT.findall(node.value):
                        for name in names.split(","):
                            place = f"{path.relative_to(ROOT)}:{node.lineno}"
                            yield place, module, name.strip().partition(" ")[0]


def exists(module: str, name: str) -> bool:
    try:
        return hasattr(importlib.import_module(module), name) or bool(importlib.import_module(f"{module}.{name}"))
    except ModuleNotFoundError:
        return False


def test_imports_in_strings_exist() -> None:
    found = list(imports_in_strings())
    assert found, "the tests start programs from strings"
    assert [f"{place}: {module}.{name}" for place, module, name in found if not exists(module, name)] == []
