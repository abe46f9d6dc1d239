"""The packed tool hides the installed package, so it must contain all of our modules that it imports."""

import ast
import json
import subprocess
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.packing import PACKAGE, pack_tool

MODULES = sorted(file.stem for file in (PACKAGE / "machine_tool").glob("[a-z]*.py"))


@pytest.fixture
def tool(tmp_path: Path) -> Path:
    name, content = pack_tool()
    (tmp_path / name).write_bytes(content)
    return tmp_path / name


def call(tool: Path, command: str, **arguments: object) -> subprocess.CompletedProcess[str]:
    argv = [sys.executable, "-I", tool, command]
    return subprocess.run(argv, input=json.dumps(arguments), capture_output=True, text=True, check=False)


def test_each_module_loads(tool: Path) -> None:
    program = (
        f"import sys; sys.path.insert(0, sys.argv[1]); from k8sfromscratch.machine_tool import {', '.join(MODULES)}"
    )
    loaded = subprocess.check_output([sys.executable, "-I", "-c", f"{program}; print(main.__file__)", tool], text=True)
    assert loaded.startswith(str(tool))


def test_a_release_can_be_switched_while_its_libraries_are_missing(tool: Path) -> None:
    done = subprocess.run([sys.executable, "-I", "-S", tool, "releases.absent"], capture_output=True, check=False)
    assert b"has no attribute 'absent'" in done.stderr


def list_imports(source: bytes) -> Iterator[str]:
    """Yields the files of our modules, also of those that a function imports when it is called."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names = [str(node.module), *(f"{node.module}.{alias.name}" for alias in node.names)]
        else:
            continue
        paths = (f"{name.replace('.', '/')}.py" for name in names if name.startswith("k8sfromscratch"))
        yield from (path for path in paths if (PACKAGE.parent / path).exists())


def test_it_contains_each_module_that_it_imports(tool: Path) -> None:
    with zipfile.ZipFile(tool) as archive:
        imported = {path for name in archive.namelist() for path in list_imports(archive.read(name))}
        assert len(imported) > 10
        assert imported - set(archive.namelist()) == set()


def test_the_last_line_is_the_result(tool: Path) -> None:
    done = call(tool, "probe.test", checks=["run true", "run false"], within_s=0, timeout_factor=1)
    assert json.loads(done.stdout.splitlines()[-1]) == [True, False]


def test_a_failure_has_a_reason_and_no_traceback(tool: Path) -> None:
    done = call(tool, "probe.wait", checks=[["a.service", "run false"]], within_s=0, every_s=1, timeout_factor=1)
    assert done.returncode == 1 and done.stderr.startswith("a.service is not healthy")
