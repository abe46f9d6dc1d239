"""Environments are built from the installed package, for the machines' architecture."""

import os
import shutil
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
from k8sfromscratch.provisioning.errors import ProvisioningError
from tests.support.fake_machines.artifacts import build_layer
from tests.support.provisioner.artifacts.environment import cache, ensure, write_wheel

__all__ = ["cache"]


@pytest.fixture(autouse=True)
def _unzip_instead_of_pip(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each start of pip takes a second. `make e2e` installs with it."""

    def install(words: list[str | Path], **_: object) -> None:
        site, *files = words[words.index("--target") + 1 :]
        for file in files:
            with zipfile.ZipFile(file) as wheel:
                wheel.extractall(site)

    monkeypatch.setattr(environment, "run", install)


def test_a_host_without_the_machines_python_sends_sources_that_everyone_can_read(
    cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(environment, "find_compiler", lambda: None)
    umask = os.umask(0o077)
    try:
        made = ensure(Project({"k8sfromscratch/a.py": b""}))
    finally:
        os.umask(umask)
    assert not made.compiled
    with tarfile.open(made.dependencies) as dependencies, tarfile.open(made.project) as project:
        assert [name for name in dependencies.getnames() if name.endswith(".py")] == ["common.py"]
        assert project.getnames() == ["k8sfromscratch", "k8sfromscratch/a.py"]
        found = {(entry.isdir(), entry.mode, entry.uid) for entry in (*dependencies, *project)}
    assert found == {(True, 0o755, 0), (False, 0o644, 0)}


def test_only_changed_files_are_compiled_again(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {"p/a.py": b"x = 1\n", "p/b.py": b"x = 2\n", "p/removed.py": b""}
    first = ensure(Project(files))
    compiled: list[str] = []
    compile_files = bytecode.compile_files

    def record(compiler: str, root: Path, sources: list[Path]) -> None:
        compiled.extend(source.name for source in sources)
        compile_files(compiler, root, sources)

    monkeypatch.setattr(environment, "compile_files", record)
    second = ensure(Project({"p/a.py": b"x = 1\n", "p/b.py": b"x = 3\n"}))
    site = second.trees[0] / second.site[1:]
    assert compiled == ["b.py"] and len(list(site.rglob("*.pyc"))) == 2
    program = [sys.executable, "-B", "-c", "from p import a, b; print(a.x, b.x)"]
    assert subprocess.run(program, cwd=site, capture_output=True, text=True, check=True).stdout == "1 3\n"
    assert first.identity != second.identity and not first.project.exists() and not first.trees[0].exists()


def test_other_programs_are_another_release_with_the_same_archives(cache: Path) -> None:
    first, second = (ensure(Project({"p/a.py": b""}), system) for system in "12")
    assert first.identity != second.identity and first.archives == second.archives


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


def test_a_changed_pin_is_new_code_for_the_machines() -> None:
    assert read_project().files["k8sfromscratch/nodes.lock"] == wheelhouse.LOCK.read_bytes()


def test_conditions_of_the_lock_are_evaluated_for_the_nodes(cache: Path) -> None:
    conditions = {"new": "python_version == '3.13'", "arm": "platform_machine == 'aarch64'", "mac": "os_name == 'nt'"}
    wheelhouse.LOCK.write_text("".join(f"{name}==1 ; {each} --hash=sha256:0\n" for name, each in conditions.items()))
    assert [str(pin) for pin in Wheelhouse("amd64").pins] == ["new==1 --hash=sha256:0"]
    assert [pin.name for pin in Wheelhouse("arm64").pins] == ["new", "arm"]


@pytest.mark.parametrize("line", ["a==1", "a>=1 --hash=sha256:0", "<<<<<<< HEAD"])
def test_each_entry_of_the_lock_needs_a_release_and_a_hash(cache: Path, line: str) -> None:
    wheelhouse.LOCK.write_text(line)
    with pytest.raises(ProvisioningError, match="make lock"):
        Wheelhouse().ensure()


def test_a_file_with_another_hash_is_used_only_after_the_lock_has_changed(cache: Path) -> None:
    wheels = Wheelhouse()
    write_wheel(wheels.directory, "common", answer=43)
    with pytest.raises(ProvisioningError, match="lacks the locked file of common"):
        wheels.ensure()
    shutil.rmtree(wheels.directory)
    entry = write_wheel(cache / "index", "common", answer=43)
    with pytest.raises(ProvisioningError, match="DO NOT MATCH THE HASHES"):
        wheels.ensure()
    wheelhouse.LOCK.write_text(entry)
    assert list(Wheelhouse().ensure()) == ["common"] and Wheelhouse().hash != wheels.hash


def test_another_version_removes_no_file_of_a_running_deployment(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build, "cache_lock", partial(cache_lock, directory=cache))
    monkeypatch.setattr(build, "_read_project", lambda: Project({"p/a.py": b"x = 1\n"}))
    monkeypatch.setattr(build, "_ensure_layer", build_layer)
    running = build._ensure_environment.__wrapped__("amd64")
    ended = ensure(Project({"p/a.py": b"x = 2\n"}))
    ensure(Project({"p/a.py": b"x = 3\n"}))
    assert running.project.exists() and running.trees[0].exists()
    assert not ended.project.exists() and not ended.trees[0].exists()
