"""A library of a real wheel works without its symbols."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.artifacts.elf import strip


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have other libraries")
def test_python_loads_a_stripped_library(tmp_path: Path) -> None:
    (library,) = shutil.copytree(Path(yaml.__file__).parent, tmp_path / "yaml").glob("*.so")
    complete = library.read_bytes()
    assert library.write_bytes(strip(complete)) < len(complete)
    code = "import yaml; print(yaml._yaml.__file__, yaml.load('[1]', yaml.CSafeLoader))"
    assert subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True) == f"{library} [1]\n"


def test_other_files_stay() -> None:
    assert strip(b"INPUT(liba.so.1)") == b"INPUT(liba.so.1)"
