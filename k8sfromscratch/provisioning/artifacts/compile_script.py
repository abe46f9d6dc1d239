"""Writes the bytecode of the files that standard input lists. The machines' Python runs it, without our packages.

Functions lose their docstrings, of which a service would keep up to 2 MB. `python -OO` would also remove assertions, and
the docstrings of classes, which `--help` prints. The argument is the directory that tracebacks show as `/`.
"""

import ast
import gc
import importlib.util
import marshal
import sys
from pathlib import Path

UNCHECKED_HASH = (1).to_bytes(4, "little")
"""Python uses such a file without reading its source (PEP 552)."""


def remove_docstrings(parent: ast.Module | ast.ClassDef) -> None:
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            remove_docstrings(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and ast.get_docstring(node, clean=False):
            node.body[0] = ast.copy_location(ast.Pass(), node.body[0])


def compile_file(path: Path, root: Path) -> None:
    source, name = path.read_bytes(), f"/{path.relative_to(root)}"
    remove_docstrings(module := ast.parse(source, name))
    target = Path(importlib.util.cache_from_source(str(path)))
    target.parent.mkdir(exist_ok=True)
    header = importlib.util.MAGIC_NUMBER + UNCHECKED_HASH + importlib.util.source_hash(source)
    target.write_bytes(header + marshal.dumps(compile(module, name, "exec", dont_inherit=True)))


if __name__ == "__main__":
    gc.disable()  # syntax trees have no cycles
    for line in sys.stdin.read().splitlines():
        compile_file(Path(line), Path(sys.argv[1]))
