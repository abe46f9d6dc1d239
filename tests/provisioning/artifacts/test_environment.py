"""Environments are built from the installed package, for the machines' Python and architecture."""

import os
import subprocess
import sys
import tarfile
import zipfile
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import build, bytecode, environment, wheelhouse
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.project import HOST_ONLY, Project, read_project
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse

THIS = f"{sys.version_info.major}.{sys.version_info.minor}"
OTHER = f"{sys.version_info.major}.{sys.version_info.minor + 20}"
"""A Python version that this host does not have."""


def write_wheel(directory: Path, python: str, *requirements: str) -> Path:
    file = directory / f"only_newer-1.0-cp{python.replace('.', '')}-none-manylinux_2_28_x86_64.whl"
    described = {
        "METADATA": f"Metadata-Version: 2.1\nName: only-newer\nVersion: 1.0\nRequires-Python: >={python}\n"
        + "".join(f"Requires-Dist: {requirement}\n" for requirement in requirements),
        "WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: false\n",
        "RECORD": "",
    }
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr("only_newer.py", "answer = 42\n")
        for name, text in described.items():
            wheel.writestr(f"only_newer-1.0.dist-info/{name}", text)
    return file


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty cache that has one small wheel for each Python."""
    monkeypatch.setattr(environment, "CACHE_DIR", tmp_path)
    monkeypatch.setattr(environment, "SHIPPED", tmp_path / "shipped")
    monkeypatch.setattr(wheelhouse, "CACHE_DIR", tmp_path)
    for python in (THIS, OTHER):
        Wheelhouse(python).directory.mkdir(parents=True)
        write_wheel(Wheelhouse(python).directory, python)
    return tmp_path


def test_a_host_without_the_machines_python_sends_sources_that_everyone_can_read(cache: Path) -> None:
    umask = os.umask(0o077)
    try:
        made = environment.ensure(Wheelhouse(OTHER), Project({"k8sfromscratch/a.py": b""}))
    finally:
        os.umask(umask)
    assert not made.compiled
    with tarfile.open(made.dependencies) as dependencies, tarfile.open(made.project) as project:
        assert "./only_newer.py" in dependencies.getnames()
        assert project.getnames() == [".", "./k8sfromscratch", "./k8sfromscratch/a.py"]
        found = {(entry.isdir(), entry.mode, entry.uid) for entry in (*dependencies, *project)}
    assert found == {(True, 0o755, 0), (False, 0o644, 0)}


def test_only_changed_files_are_compiled_again(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"p/a.py": b"x = 1\n", "p/b.py": b"x = 2\n", "p/removed.py": b""}
    first = environment.ensure(Wheelhouse(THIS), Project(files))
    compiled: list[str] = []
    compile_files = bytecode.compile_files

    def record(compiler: str, root: Path, sources: list[Path]) -> None:
        compiled.extend(source.name for source in sources)
        compile_files(compiler, root, sources)

    monkeypatch.setattr(environment, "compile_files", record)
    second = environment.ensure(Wheelhouse(THIS), Project({"p/a.py": b"x = 1\n", "p/b.py": b"x = 3\n"}))
    site = second.trees[0] / second.site[1:]
    assert compiled == ["b.py"] and len(list(site.rglob("*.pyc"))) == 2
    program = [sys.executable, "-B", "-c", "from p import a, b; print(a.x, b.x)"]
    assert subprocess.run(program, cwd=site, capture_output=True, text=True, check=True).stdout == "1 3\n"
    assert first.identity != second.identity and not first.project.exists() and not first.trees[0].exists()


def test_code_of_the_control_host_and_files_of_editors_do_not_change_the_hash(tmp_path: Path) -> None:
    def hash_with(name: str) -> str:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("x = 1\n")
        return read_project(tmp_path).hash

    before = hash_with("core/a.py")
    unimportant = ["core/.a.py.swp", "core/a.py~", "core/__pycache__/a.pyc", *(f"{name}/a.py" for name in HOST_ONLY)]
    assert {hash_with(name) for name in unimportant} == {before}
    assert hash_with("core/lab/a.py") != before


def test_the_machines_get_the_components_and_the_schemas() -> None:
    files = read_project().files
    assert "k8sfromscratch/components/kubelet/__main__.py" in files
    assert any(name.startswith("k8sfromscratch/api/data/schemas-") for name in files)


def test_requirements_are_those_of_nodes() -> None:
    names = {requirement.partition(">")[0] for requirement in Wheelhouse().requirements}
    assert {"aiohttp", "grpcio", "docker"} <= names and not {"pyinfra", "pytest"} & names


def test_conditions_of_requirements_are_evaluated_for_the_nodes(tmp_path: Path) -> None:
    wheel = write_wheel(
        tmp_path,
        THIS,
        'old>=2; python_version < "3.12"',
        'arm; platform_machine == "aarch64"',
        'mac; sys_platform == "darwin"',
        'speed; extra == "fast"',
        "Only.Newer",
    )
    assert Wheelhouse("3.11", "amd64").find_missing([wheel]) == ["old>=2"]
    assert Wheelhouse("3.13", "arm64").find_missing([wheel]) == ["arm"]


def test_another_version_removes_no_file_of_a_running_deployment(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build, "cache_lock", partial(cache_lock, directory=cache))
    monkeypatch.setattr(build, "read_project", lambda: Project({"p/a.py": b"x = 1\n"}))
    running = build._ensure_environment.__wrapped__(Wheelhouse(OTHER))
    ended = environment.ensure(Wheelhouse(OTHER), Project({"p/a.py": b"x = 2\n"}))
    environment.ensure(Wheelhouse(OTHER), Project({"p/a.py": b"x = 3\n"}))
    assert running.project.exists() and running.trees[0].exists()
    assert not ended.project.exists() and not ended.trees[0].exists()
