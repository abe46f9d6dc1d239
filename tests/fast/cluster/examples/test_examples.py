"""Runs the tests of each example as a user does: with pytest, in the example's folder."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[4]
EXAMPLES = sorted(path.name for path in (ROOT / "examples").iterdir() if path.is_dir() and path.name[0] not in "._")


@pytest.mark.parametrize("example", EXAMPLES)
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


def test_the_list_of_examples_is_complete() -> None:
    listed = (ROOT / "examples" / "README.md").read_text()
    assert [example for example in EXAMPLES if f"[{example}]({example}/" not in listed] == []
