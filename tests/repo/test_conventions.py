"""Rules for the repository, checked by tests."""

import ast
import re
from collections import Counter
from pathlib import Path

from tests.support.tracked_files import ROOT, tracked

LINES_MAX = 650
"""Maximum number of lines of a file. Most have at most 400."""
MODULES_MAX = 30
"""Maximum number of modules in a folder, besides `__init__.py`. A reader can still scan a list of this length."""
HELPERS = (ROOT / "tests" / "support", ROOT / "tests" / "runners")
"""These folders contain no tests. The rules for the package apply to them."""


def is_helper(path: Path) -> bool:
    return any(path.is_relative_to(folder) for folder in HELPERS)


def test_no_file_is_too_long() -> None:
    long = {str(p.relative_to(ROOT)): n for p in tracked(".py") if (n := len(p.read_text().splitlines())) > LINES_MAX}
    assert long == {}


def test_no_folder_has_too_many_modules() -> None:
    counts = Counter(str(p.parent.relative_to(ROOT)) for p in tracked(".py") if p.name != "__init__.py")
    large = {folder: count for folder, count in counts.items() if count > MODULES_MAX}
    assert large == {}, "divide the folder by subject"


def test_every_module_of_the_package_has_a_docstring() -> None:
    package = ROOT / "k8sfromscratch"
    silent = [
        str(p.relative_to(ROOT))
        for p in tracked(".py")
        if (p.is_relative_to(package) or is_helper(p))
        and p.read_text().strip()
        and not p.read_text().lstrip().startswith(('"""', 'r"""'))
    ]
    assert silent == []


def test_no_file_contains_open_tasks() -> None:
    marks = re.compile(r"\b(TO" + r"DO|FIX" + r"ME|XX" + r"X|HA" + r"CK)\b|raise NotImplemented" + r"Error")
    found = [
        f"{p.relative_to(ROOT)}:{i}"
        for p in tracked(".py", ".md", ".j2")
        for i, line in enumerate(p.read_text().splitlines(), 1)
        if marks.search(line)
    ]
    assert found == []


def test_no_file_contains_a_path_of_a_users_machine() -> None:
    paths = re.compile(r"(?<![\w.])/(?:wo" + r"rk|ho" + r"me)/\w")
    found = [
        f"{p.relative_to(ROOT)}:{i}"
        for p in tracked(".py", ".md", ".j2", ".toml")
        for i, line in enumerate(p.read_text().splitlines(), 1)
        if paths.search(line)
    ]
    assert found == []


def test_tests_do_not_sleep() -> None:
    sleeping = re.compile(r"\btime\.sle" + r"ep\(")
    found = [
        str(p.relative_to(ROOT))
        for p in tracked(".py")
        if p.is_relative_to(ROOT / "tests") and not is_helper(p) and sleeping.search(p.read_text())
    ]
    assert found == []


def list_modules(node: ast.ImportFrom) -> list[str]:
    """Returns what may be modules in an import. tests.support has suites, whose functions have the names of tests."""
    names = [] if str(node.module).startswith("tests.support") else node.names
    return [str(node.module), *(f"{node.module}.{alias.name}" for alias in names)]


def test_no_module_imports_a_test_or_a_conftest() -> None:
    found = [
        f"{path.relative_to(ROOT)}:{node.lineno}"
        for path in tracked(".py")
        if "from tests" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.ImportFrom)
        if any(re.match(r"tests\b.*\.(test_\w+|conftest)\b", name) for name in list_modules(node))
    ]
    assert found == [], "move what they share to tests/support"


def test_only_one_module_reads_conditions() -> None:
    """Stored conditions may lack a type: `api.conditions` handles that."""
    lookup = re.compile(r"""conditions.*\["type"\]|\["type"\].*conditions""")
    found = [
        f"{p.relative_to(ROOT)}:{i}"
        for p in tracked(".py")
        if p.is_relative_to(ROOT / "k8sfromscratch") and p.name != "conditions.py"
        for i, line in enumerate(p.read_text().splitlines(), 1)
        if lookup.search(line)
    ]
    assert found == []


def test_no_request_uses_the_total_timeout_of_aiohttp() -> None:
    """The total timeout suppresses a deadline of the caller that expires at the same time. `asyncio.timeout` does not.
    A session without an explicit timeout has a total one.
    """
    found = []
    for path in tracked(".py"):
        text = path.read_text() if path.is_relative_to(ROOT / "k8sfromscratch") or is_helper(path) else ""
        if "aiohttp" in text:
            for node in ast.walk(ast.parse(text)):
                if (
                    isinstance(node, ast.Call)
                    and isinstance(node.func, ast.Attribute)
                    and node.func.attr in ("ClientSession", "ClientTimeout")
                ):
                    given = {keyword.arg: keyword.value for keyword in node.keywords}
                    limit = given.get("timeout" if node.func.attr == "ClientSession" else "total")
                    if limit is None or (
                        node.func.attr == "ClientTimeout" and getattr(limit, "value", limit) is not None
                    ):
                        found.append(f"{path.relative_to(ROOT)}:{node.lineno}")
    assert found == []


def test_tests_use_the_functions_that_they_define() -> None:
    """A test that defines its story and does not run it always passes."""
    unused = []
    for path in tracked(".py"):
        if not path.name.startswith("test_") or "    async def " not in (text := path.read_text()):
            continue
        for test in ast.parse(text).body:
            inner = [
                n for n in getattr(test, "body", ()) if isinstance(n, ast.AsyncFunctionDef) and not n.decorator_list
            ]
            if inner and isinstance(test, ast.FunctionDef):
                names = {node.id for node in ast.walk(test) if isinstance(node, ast.Name)}
                unused += [f"{path.relative_to(ROOT)}:{n.lineno}" for n in inner if n.name not in names]
    assert unused == []
