"""The provisioner imports only pyinfra's public modules, and allows only the minor release with which the tests run."""

import ast
import re
import tomllib
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.version import Version

ROOT = Path(__file__).resolve().parents[2]
PUBLIC = re.compile(
    r"pyinfra(\.context|\.local|\.(facts|operations)(\.\w+)?|\.connectors\.(base|ssh|util)"
    r"|\.api(\.(arguments|command|deploy|exceptions|facts|host|inventory|operation|state|util))?)?"
)
"""The modules of pyinfra's guides for deploys, operations, facts and connectors."""
DOCUMENTED = {"_inner", "_sudo"}
"""`_inner` calls an operation in another one, and `_sudo` is host data."""


def find_internals(source: str) -> Iterator[str]:
    """Yields pyinfra's other modules that the source imports, and the private attributes that it uses beside them."""
    nodes = list(ast.walk(ast.parse(source)))
    modules = [node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)]
    modules += [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    used = [module for module in modules if module.startswith("pyinfra")]
    yield from (module for module in used if not PUBLIC.fullmatch(module))
    for node in nodes if used else ():
        if not isinstance(node, ast.Attribute) or node.attr in DOCUMENTED:
            continue
        if re.match("_[a-z]", node.attr) and ast.unparse(node.value) not in ("self", "cls"):
            yield node.attr


def test_the_provisioner_uses_only_the_public_api() -> None:
    folders = ("roles", "inventories", "k8sfromscratch", "examples/own_deploy")
    files = [ROOT / "deploy.py"]
    files += [file for folder in folders for file in (ROOT / folder).rglob("*.py")]
    sources = {file.relative_to(ROOT): text for file in files if "pyinfra" in (text := file.read_text())}
    assert [f"{file}: {name}" for file, text in sources.items() for name in find_internals(text)] == []


def test_only_the_tested_minor_release_is_allowed() -> None:
    """The provisioner changes attributes of pyinfra's `State`, for which pyinfra promises nothing."""
    extra = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]["provisioner"]
    (allowed,) = (requirement.specifier for requirement in map(Requirement, extra) if requirement.name == "pyinfra")
    tested = Version(version("pyinfra"))
    minors = [minor for minor in range(tested.minor + 10) if f"{tested.major}.{minor}.9" in allowed]
    assert minors == [tested.minor]


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("from pyinfra_cli.util import load_deploy_file", ["pyinfra_cli.util"]),
        ("from pyinfra.api.operations import run_host_op", ["pyinfra.api.operations"]),
        ("import pyinfra\nmeta._commands", ["_commands"]),
        ("from pyinfra.operations import apt\napt.packages._inner(self._names)", []),
    ],
)
def test_internals_are_found(source: str, found: list[str]) -> None:
    assert list(find_internals(source)) == found
