"""Runs the tests of each example as a user does: with pytest, in the example's folder."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.cluster.examples.examples import ROOT, WITH_TESTS


@pytest.mark.parametrize("example", WITH_TESTS)
def test_the_tests_of_an_example_pass(example: str, tmp_path: Path, needs: Callable[..., None]) -> None:
    if example in ("helm_chart", "start_order"):
        needs("helm", "kubectl")
    # A copy, because pytest would find this project's settings in the folders above.
    folder = shutil.copytree(ROOT / "examples" / example, tmp_path / example)
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    done = subprocess.run(
        [sys.executable, "-m", "pytest"], cwd=folder, env={**os.environ, "PATH": path}, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
