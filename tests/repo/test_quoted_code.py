"""Tests the code in the documentation.

Quotes must be equal to the code in their files, and examples must import existing names.
"""

import ast
import importlib
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")]
QUOTE = re.compile(r"<!-- from: (\S+) -->\n```\w+\n(.+?)^```$", re.MULTILINE | re.DOTALL)
EXAMPLE = re.compile(
    r"(?<! -->\n)^```python\n(.+?)^```$|<!-- file: \S+ -->\n```python\n(.+?)^```$", re.MULTILINE | re.DOTALL
)


def without_layout(code: str) -> str:
    """Removes what a formatter may change: spaces, line breaks and the comma at the end of a list."""
    return re.sub(r",(?=[)\]}])", "", re.sub(r"\s+", "", code))


def imported_names(code: str) -> Iterator[tuple[str, str]]:
    """Yields the module and the name of each import from the project."""
    for node in ast.walk(ast.parse(code)):
        if isinstance(node, ast.ImportFrom) and node.module and node.module.startswith("k8sfromscratch"):
            for alias in node.names:
                yield node.module, alias.name


def exists(module: str, name: str) -> bool:
    try:
        return hasattr(importlib.import_module(module), name) or bool(importlib.import_module(f"{module}.{name}"))
    except ImportError:
        return False


def test_quotes_are_in_their_files() -> None:
    wrong = [
        f"{page.relative_to(ROOT)}: update the quote of {path}: {text.splitlines()[0]}"
        for page in PAGES
        for path, text in QUOTE.findall(page.read_text())
        if not (ROOT / path).is_file() or without_layout(text) not in without_layout((ROOT / path).read_text())
    ]
    assert wrong == []


def test_examples_import_existing_names() -> None:
    wrong = [
        f"{page.relative_to(ROOT)}: {module} has no {name}"
        for page in PAGES
        for texts in EXAMPLE.findall(page.read_text())
        for module, name in imported_names("".join(texts))
        if not exists(module, name)
    ]
    assert wrong == []


def test_the_program_of_the_tutorial_prints_what_its_page_shows() -> None:
    """The program calls functions of all layers. If one of them changes, this test fails until the page is updated."""
    page = (ROOT / "docs" / "tutorials" / "follow_a_deployment.md").read_text()
    program = "".join("".join(texts) for texts in EXAMPLE.findall(page))
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stdout in page


def test_a_changed_name_is_found() -> None:
    assert exists("k8sfromscratch.api.registry", "PODS") and exists("k8sfromscratch.core", "volumes")
    assert not exists("k8sfromscratch.api.registry", "POD") and not exists("k8sfromscratch.no_such_module", "x")
