"""Pure decisions must not import or call an event loop, sockets, files, a clock or randomness.

import-linter cannot detect builtins or methods of allowed modules, so this test reads the syntax tree. Planted
violations show that it works.
"""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "k8sfromscratch"
WHOLE = ("common", "api", "core", "components/etcd/raft", "components/etcd/mvcc", "tools/explain")
"""Packages that are pure without being named `decisions`."""
PURE = [
    *(PACKAGE / name for name in WHOLE),
    *PACKAGE.glob("components/**/decisions"),
    *PACKAGE.glob("provisioning/*/decisions"),
]

FORBIDDEN_MODULES = {
    "aiohttp", "asyncio", "concurrent", "ctypes", "docker", "grpc", "http", "importlib", "io", "lmdb", "logging", "mmap", "multiprocessing", "os", "pathlib",
    "random", "sched", "secrets", "selectors", "shutil", "signal", "socket", "sqlite3", "ssl", "subprocess", "sys", "tempfile", "threading", "time",
    "urllib.request", "uvloop",
}  # fmt: skip
FORBIDDEN_CALLS = {"open", "__import__", "exec", "eval", "input", "print", "breakpoint"}
FORBIDDEN_ATTRIBUTES = {
    ("datetime", "now"),
    ("datetime", "utcnow"),
    ("datetime", "today"),
    ("date", "today"),
    ("uuid", "uuid4"),
    ("uuid", "uuid1"),
    ("np", "random"),
    ("numpy", "random"),
}

ALLOWED = {
    "api/schema/data.py": {"importlib", "pathlib"},
    "api/enablement.py": {"pathlib"},
    "api/encoding/protobuf_messages.py": {"pathlib"},
    "api/schema/json_fields.py": {"pathlib"},
}
"""Modules that may read a file: tables in our own wheel, read once."""


def violations(source: str, allowed: set[str] = frozenset()) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        line = getattr(node, "lineno", 0)
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names = [node.module or ""]
        else:
            names = []
        for name in names:
            if (name in FORBIDDEN_MODULES or name.split(".")[0] in FORBIDDEN_MODULES) and name.split(".")[
                0
            ] not in allowed:
                yield f"line {line}: imports {name}"
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in FORBIDDEN_CALLS:
            yield f"line {line}: calls {node.func.id}()"
        if (
            isinstance(node, ast.Attribute)
            and isinstance(node.value, ast.Name)
            and (node.value.id, node.attr) in FORBIDDEN_ATTRIBUTES
        ):
            yield f"line {line}: uses {node.value.id}.{node.attr}"
        if isinstance(node, ast.AsyncFunctionDef | ast.Await | ast.AsyncFor | ast.AsyncWith):
            yield f"line {line}: is asynchronous"


@pytest.mark.parametrize(
    "path",
    sorted(p for top in PURE for p in top.rglob("*.py")),
    ids=lambda p: str(p.relative_to(ROOT / "k8sfromscratch")),
)
def test_no_effects(path: Path) -> None:
    relative = str(path.relative_to(ROOT / "k8sfromscratch"))
    assert list(violations(path.read_text(), ALLOWED.get(relative, set()))) == []


@pytest.mark.parametrize(
    "planted",
    [
        "import asyncio",
        "from time import monotonic",
        "import urllib.request",
        "def f():\n    import random",
        "x = open('f')",
        "x = __import__('os')",
        "from datetime import datetime\nx = datetime.now()",
        "async def f(): ...",
        "import numpy as np\nx = np.random.rand()",
    ],
)
def test_planted_violations_are_found(planted: str) -> None:
    assert list(violations(planted))
