"""Builds and checks a release, then commits and tags it. Nothing is published.

    make release [VERSION=0.37.4]

The build runs in a temporary clone, so its failure changes nothing, and ignored files cannot get into the release.
The wheel is built from the source distribution, so its check covers both.
"""

import argparse
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import zipfile
from datetime import date
from pathlib import Path

from packaging.version import Version

ROOT = Path(__file__).resolve().parents[1]
VERSION_FILE, CHANGELOG = "k8sfromscratch/__init__.py", "CHANGELOG.md"
UNRELEASED = "## Unreleased\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("version", nargs="?", help="default: the present version, with its last number raised")
    source = (ROOT / VERSION_FILE).read_text()
    present, kubernetes = (_read_value(source, name) for name in ("__version__", "KUBERNETES_VERSION"))
    version = choose_version(parser.parse_args().version, present, kubernetes)
    tag = f"v{version}"
    if _run("git", "status", "--porcelain"):
        raise SystemExit("commit all changes first")
    if _run("git", "tag", "--list", tag):
        raise SystemExit(f"the tag {tag} exists already: choose another VERSION")
    _run("git", "var", "GIT_COMMITTER_IDENT")  # fails before the build if git has no name for the commit
    changelog, changes = split_changelog((ROOT / CHANGELOG).read_text(), version, date.today())
    edits = {
        VERSION_FILE: source.replace(f'__version__ = "{present}"', f'__version__ = "{version}"'),
        CHANGELOG: changelog,
    }
    with tempfile.TemporaryDirectory() as work:
        clone = Path(work, "clone")
        _run("git", "clone", "--quiet", ROOT, clone)
        _write(clone, edits)
        print(f"Building and checking {version} …", flush=True)
        _run(sys.executable, "-m", "build", clone, folder=Path(work))
        (wheel,) = clone.glob("dist/*.whl")
        if missing := list_missing_files(wheel, clone):
            raise SystemExit(f"the wheel lacks {', '.join(missing)}: check [tool.hatch.build] in pyproject.toml")
        _try_wheel(wheel, Path(work))
        shutil.copytree(clone / "dist", ROOT / "dist", dirs_exist_ok=True)
    notes = f"dist/{tag}.md"
    _write(ROOT, edits | {notes: f"This version serves Kubernetes {kubernetes}.\n\n{changes}"})
    _run("git", "commit", f"--message=Release {version}", *edits)
    _run("git", "tag", "--annotate", tag, f"--file={notes}", "--cleanup=verbatim")
    print(f"{tag} is ready. To publish it, run `git push --follow-tags`, and upload its files in dist.")


def choose_version(wanted: str | None, present: str, kubernetes: str) -> str:
    """Returns the version of the release. Its second number is the Kubernetes release: 0.37.x serves 1.37."""
    before, minor = Version(present), Version(kubernetes).minor
    version = wanted or f"{before.major}.{minor}.{before.micro + 1}"
    if not re.fullmatch(rf"(0|[1-9][0-9]*)\.{minor}\.(0|[1-9][0-9]*)", version):
        raise SystemExit(f"a version for Kubernetes {kubernetes} has the form {before.major}.{minor}.N, not {version}")
    if Version(version) <= before:
        raise SystemExit(f"clusters may already run other code as {present}: choose a higher VERSION")
    return version


def split_changelog(text: str, version: str, today: date) -> tuple[str, str]:
    """Moves the unreleased changes to a section of the version. Returns the new changelog and the moved text."""
    before, heading, rest = text.partition(UNRELEASED)
    changes, next_heading, older = rest.partition("\n## ")
    if not heading or not changes.strip():
        raise SystemExit("CHANGELOG.md contains no unreleased changes")
    released = f"{before}{heading}\n## {version} - {today}\n{changes}{next_heading}{older}"
    return released, f"{changes.strip()}\n"


def list_missing_files(wheel: Path, clone: Path) -> list[str]:
    """Returns the files of the package that are not in the wheel, including those behind links."""
    folders = os.walk(clone / "k8sfromscratch", followlinks=True)
    files = {Path(folder, name).relative_to(clone).as_posix() for folder, _, names in folders for name in names}
    with zipfile.ZipFile(wheel) as archive:
        return sorted(files - set(archive.namelist()))


def _try_wheel(wheel: Path, folder: Path) -> None:
    """Installs the wheel in a new environment, and runs tests/release/install/as_a_user there."""
    python = folder / "venv/bin/python"
    _run(sys.executable, "-m", "venv", folder / "venv")
    _run(python, "-m", "pip", "install", wheel, "pytest", folder=folder)
    suite = shutil.copytree(ROOT / "tests/release/install/as_a_user", folder / "suite")
    _run(python, "-m", "pytest", "checks.py", folder=suite)


def _write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).write_text(text)


def _read_value(source: str, name: str) -> str:
    found = re.search(rf'^{name} = "(.+)"$', source, re.MULTILINE)
    assert found is not None, name
    return found[1]


def _run(*command: str | Path, folder: Path = ROOT) -> str:
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{done.stdout}{done.stderr}\nNo release: `{shlex.join(map(str, command))}` failed.")
    return done.stdout


if __name__ == "__main__":
    main()
