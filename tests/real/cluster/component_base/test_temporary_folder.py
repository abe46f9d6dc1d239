"""The folder of a killed process stays if it contains a mount."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.cluster.component_base.temporary_folder import SCRIPT


@pytest.mark.parametrize("name", ["plain", "with space"])
def test_a_left_folder_that_contains_a_mount_stays(tmp_path: Path, name: str, needs: Callable[..., None]) -> None:
    needs("unshare", root=True)
    left, data = tmp_path / name / "kfs-left", tmp_path / "data"
    (left / "volume").mkdir(parents=True)
    (left / "process.lock").touch()
    data.mkdir()
    (data / "file").touch()
    script = 'mount --bind "$1" "$2" && TMPDIR="$3" "$4" -c "$5"'
    arguments = [data, left / "volume", left.parent, sys.executable, SCRIPT]
    subprocess.run(["unshare", "--mount", "sh", "-c", script, "sh", *arguments], input=b"\n", check=True)
    assert (data / "file").exists()
