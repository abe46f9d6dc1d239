"""Helpers that several tests share. Subject: artifacts, environment."""

import hashlib
import shutil
import sys
import zipfile
from functools import partial
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import environment, wheelhouse
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.artifacts.project import Project
from k8sfromscratch.provisioning.artifacts.wheelhouse import Wheelhouse
from tests.support.fake_machines.artifacts import build_layer

THIS = f"{sys.version_info.major}.{sys.version_info.minor}"


def ensure(code: Project, system: str = "1") -> environment.Environment:
    return environment.ensure(Wheelhouse(), code, build_layer("system", system), build_layer("runtime"))


def write_wheel(directory: Path, name: str, answer: int = 42) -> str:
    """Returns its entry for the lock."""
    file = directory / f"{name}-1.0-py3-none-manylinux_2_28_x86_64.whl"
    described = {
        "METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n",
        "WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: false\n",
        "RECORD": "",
    }
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr(f"{name}.py", f"answer = {answer}\n")
        for part, text in described.items():
            wheel.writestr(f"{name}-1.0.dist-info/{part}", text)
    return f"{name}==1.0 \\\n    --hash=sha256:{hashlib.sha256(file.read_bytes()).hexdigest()}\n"


def use_cache(folder: Path, index: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(environment, "DIRECTORY", folder / "environment")
    monkeypatch.setattr(environment, "SHIPPED", folder / "shipped")
    monkeypatch.setattr(wheelhouse, "CACHE_DIR", folder)
    monkeypatch.setattr(environment, "cache_lock", partial(cache_lock, directory=folder))
    # The nodes' own version would need a download.
    monkeypatch.setattr(environment, "NODE_PYTHON", THIS)
    monkeypatch.setattr(environment, "find_compiler", lambda: [sys.executable])
    shutil.copytree(index, Wheelhouse().directory)


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A cache that has only two small wheels. pip finds them in its folder `index`."""
    (index := tmp_path / "index").mkdir()
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    monkeypatch.setenv("PIP_FIND_LINKS", str(index))
    monkeypatch.setattr(wheelhouse, "LOCK", tmp_path / "nodes.lock")
    wheelhouse.LOCK.write_text(write_wheel(index, "common") + write_wheel(index, "numpy"))
    use_cache(tmp_path, index, monkeypatch)
    return tmp_path
