"""Checks that PyPI has wheels of some release of each dependency, for each supported platform and Python version.

    python scripts/check_wheels.py

Nothing is installed. Prints a table; the exit code is 1 if a wheel is missing.
"""

import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from install_packages import PYTHONS

ROOT = Path(__file__).resolve().parents[1]
PLATFORMS = {
    "Linux x86-64": ("manylinux_2_28_x86_64", "manylinux_2_17_x86_64", "manylinux2014_x86_64"),
    "Linux ARM64": ("manylinux_2_28_aarch64", "manylinux_2_17_aarch64", "manylinux2014_aarch64"),
    "macOS ARM64": ("macosx_14_0_arm64", "macosx_11_0_arm64", "macosx_11_0_universal2", "macosx_10_9_universal2"),
    "macOS x86-64": ("macosx_14_0_x86_64", "macosx_10_13_x86_64", "macosx_10_9_x86_64", "macosx_10_9_universal2"),
}


def find_problem(dependencies: list[str], python: str, tags: tuple[str, ...]) -> str:
    """Returns pip's error, or an empty string if it finds wheels of all dependencies."""
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--dry-run"]
        command += ["--only-binary=:all:", f"--python-version={python}", f"--target={folder}"]
        command += [f"--platform={tag}" for tag in tags]
        done = subprocess.run([*command, *dependencies], capture_output=True, text=True, check=False)
    return done.stderr.strip().rpartition("\n")[2] if done.returncode else ""


def main() -> int:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    has_problem = False
    for platform, tags in PLATFORMS.items():
        for python in PYTHONS:
            problem = find_problem(project["dependencies"], python, tags)
            print(f"{platform:14} Python {python}  {problem or 'all wheels exist'}", flush=True)
            has_problem |= bool(problem)
    return int(has_problem)


if __name__ == "__main__":
    raise SystemExit(main())
