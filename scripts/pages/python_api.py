"""Describes the public classes, functions and pytest fixtures from their docstrings."""

import ast
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import TypeAlias

import k8sfromscratch
from k8sfromscratch.embedded import pytest_plugin, python_api

Function: TypeAlias = ast.FunctionDef | ast.AsyncFunctionDef

NAMES = (
    *("Cluster", "AsyncCluster", "BlockingCluster", "simulate", "Faults"),
    *("UnknownResource", "NotInTime", "ClusterEnded"),
    *("ApiError", "BadRequest", "Unauthorized", "Forbidden", "NotFound", "MethodNotAllowed", "AlreadyExists"),
    *("Conflict", "RequestEntityTooLarge", "UnsupportedMediaType", "Invalid", "TooManyRequests", "InternalError"),
    *("ServiceUnavailable", "Timeout"),
)
"""The order on the page. All names of the public API must be here."""

PROVISIONED = {"ProvisionedCluster": "cluster", "Response": "ingress", "Machines": "machines", "Fault": "machines"}
"""The classes that only fixtures return, and their modules in `TESTING`."""
TESTING = Path(k8sfromscratch.__file__).parent / "tools" / "testing"
"""Its modules are only parsed, because they import the provisioner."""

_ALIGNED = re.compile(r"^( |\w+ {2,}\S)")
"""The first line of a table or diagram, whose spaces must remain."""


def build_python_api() -> str:
    """Returns Markdown with the names in `k8sfromscratch.embedded.python_api.__all__`, and the fixtures."""
    if set(NAMES) != set(python_api.__all__):
        raise ValueError(f"{__name__}.NAMES differs from python_api.__all__: {set(NAMES) ^ set(python_api.__all__)}")
    parts = [part for name in NAMES for part in _describe_name(name, _parse(getattr(python_api, name).__module__))]
    for name, module in PROVISIONED.items():
        parts += _describe_name(name, ast.parse((TESTING / f"{module}.py").read_text()))
    parts.append("## Fixtures for pytest")
    for node in (*_parse(pytest_plugin.__name__).body, *ast.parse((TESTING / "plugin.py").read_text()).body):
        if isinstance(node, ast.FunctionDef) and any("fixture" in ast.unparse(each) for each in node.decorator_list):
            parts += [f"### {node.name}", _format_docstring(node)]
    return "\n\n".join(parts) + "\n"


def _describe_name(name: str, module: ast.Module) -> Iterator[str]:
    node = next(node for node in module.body if getattr(node, "name", "") == name)
    assert isinstance(node, ast.ClassDef | ast.FunctionDef)
    yield f"## {name}"
    members = [member for member in getattr(node, "body", ()) if isinstance(member, Function)]
    constructor = next((member for member in members if member.name == "__init__"), None)
    if isinstance(node, ast.FunctionDef):
        yield _format_signature(name, node)
    elif constructor is not None and name == "Cluster":  # this class creates the others
        yield _format_signature(name, constructor)
    yield _format_docstring(node)
    for member in members if isinstance(node, ast.ClassDef) else ():
        if not member.name.startswith("_") and ast.get_docstring(member):
            is_property = any(ast.unparse(each) == "property" for each in member.decorator_list)
            yield f"### {name}.{member.name}"
            if not is_property:
                yield _format_signature(member.name, member)
            yield _format_docstring(member)


def _parse(module: str) -> ast.Module:
    return ast.parse(Path(str(import_module(module).__file__)).read_text())


def _format_signature(name: str, function: Function) -> str:
    is_manager = any(ast.unparse(each) == "asynccontextmanager" for each in function.decorator_list)
    keyword = "async with " if is_manager else "await " if isinstance(function, ast.AsyncFunctionDef) else ""
    arguments = re.sub(r"^self(, )?", "", ast.unparse(function.args)).replace("=", " = ")
    has_result = function.name != "__init__" and not is_manager
    result = f" -> {ast.unparse(function.returns)}" if function.returns and has_result else ""
    return f"```text\n{keyword}{name}({arguments}){result}\n```".replace("'list[Object]'", "list[Object]")


def _format_docstring(node: ast.ClassDef | Function) -> str:
    """Returns the docstring as Markdown. Tables and diagrams in it become literal blocks."""
    paragraphs = (ast.get_docstring(node) or "").split("\n\n")
    return "\n\n".join(f"```text\n{text}\n```" if _ALIGNED.match(text) else text for text in paragraphs)
