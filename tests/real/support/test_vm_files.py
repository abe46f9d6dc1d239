"""The part of the package that a nightly test copies to its virtual machine is complete."""

import subprocess
import sys
from pathlib import Path

from tests.support.vm.native_runtime import SCRIPT, pack_code


def test_kfs_run_starts_from_the_copied_files_without_any_library(tmp_path: Path) -> None:
    subprocess.run(["tar", "-x"], input=pack_code(), cwd=tmp_path, check=True)
    subprocess.run([sys.executable, "-ES", "-c", SCRIPT, "--help"], cwd=tmp_path, check=True)
