"""Environments are built for the machines' Python, which can differ from this host's."""

import sys
import zipfile
from pathlib import Path

from k8sfromscratch.provisioning.artifacts import environment
from k8sfromscratch.provisioning.artifacts.environment import Environment

OTHER = f"{sys.version_info.major}.{sys.version_info.minor + 1}"
"""A Python version that differs from this one."""


def wheel_for(python: str, directory: Path) -> Path:
    file = directory / f"only_newer-1.0-cp{python.replace('.', '')}-none-manylinux_2_28_x86_64.whl"
    described = {
        "METADATA": f"Metadata-Version: 2.1\nName: only-newer\nVersion: 1.0\nRequires-Python: >={python}\n",
        "WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: false\n",
        "RECORD": "",
    }
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr("only_newer.py", "answer = 42\n")
        for name, text in described.items():
            wheel.writestr(f"only_newer-1.0.dist-info/{name}", text)
    return file


def test_a_wheel_that_requires_the_machines_python_is_installed(tmp_path: Path) -> None:
    """pip 23, which environments of Python 3.11 initially contain, compares the requirement with the Python that it
    runs on. Newer versions do not.
    """
    made = Environment(
        OTHER,
        tmp_path / "d.tar.gz",
        "d",
        tmp_path / "p.tar.gz",
        "p",
        False,
        (tmp_path / "project", tmp_path / "dependencies"),
    )
    fresh = environment._install([wheel_for(OTHER, tmp_path)], made, tmp_path / "dependencies", None)
    assert (fresh / made.site[1:] / "only_newer.py").read_text() == "answer = 42\n"
