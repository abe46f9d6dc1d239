"""Makes the commit of a release, and tags it after it has passed the gate. Nothing is published.

    make version [VERSION=0.37.4]     commits the new version and its section of the changelog
    sudo make gate                    tests this commit (`tests.runners.gate`)
    make release                      builds and tags this commit, and adds no other one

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
VERSION_FILE = "k8sfromscratch/__init__.py"
CHANGELOG = "CHANGELOG.md"
UNRELEASED = "## Unreleased\n"
RELEASE_SUBJECT = re.compile(r"Release \d+\.\d+\.\d+")
"""Marks the commit of a release also in a clone without tags."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("version").add_argument("version", nargs="?", help="default: raises the last number")
    commands.add_parser("tag")
    options = parser.parse_args()
    if options.command == "version":
        commit_version(ROOT, options.version)
    else:
        tag_release(ROOT)


def commit_version(root: Path, wanted: str | None) -> None:
    """Commits the new version, and moves the unreleased changes to its section of the changelog."""
    read_clean_commit(root)
    source = (root / VERSION_FILE).read_text()
    present = _read_value(source, "__version__")
    version = choose_version(wanted, present, _read_value(source, "KUBERNETES_VERSION"))
    _check_new_tag(root, f"v{version}")
    changelog = add_section((root / CHANGELOG).read_text(), version, date.today())
    _run(root, "git", "var", "GIT_COMMITTER_IDENT")  # fails before any change if git has no name for the commit
    (root / VERSION_FILE).write_text(source.replace(f'__version__ = "{present}"', f'__version__ = "{version}"'))
    (root / CHANGELOG).write_text(changelog)
    _run(root, "git", "commit", f"--message=Release {version}", VERSION_FILE, CHANGELOG)
    print(f"The last commit has the version {version}. Run `sudo make gate`, and then `make release`.")


def tag_release(root: Path) -> None:
    """Builds the files of the release in dist, and tags the last commit if it has passed the gate."""
    commit = read_clean_commit(root)
    source = (root / VERSION_FILE).read_text()
    version = _read_value(source, "__version__")
    if _run(root, "git", "log", "-1", "--format=%s").strip() != f"Release {version}":
        raise SystemExit("the last commit is not that of a release: run `make version`, and then `sudo make gate`")
    tag = f"v{version}"
    _check_new_tag(root, tag)
    result = locate_gate_result(root, commit)
    if not result.exists():
        raise SystemExit("the gate has no result for the last commit: run `sudo make gate`")
    if result.read_text().strip() != "passed":
        raise SystemExit(f"the last commit has not passed the gate: see {result.with_name('report.md')}")
    print(f"Building and checking {version} …", flush=True)
    build_distributions(root, commit)
    changes = read_section((root / CHANGELOG).read_text(), version)
    notes = root / "dist" / f"{tag}.md"
    notes.write_text(f"This version serves Kubernetes {_read_value(source, 'KUBERNETES_VERSION')}.\n\n{changes}")
    _run(root, "git", "tag", "--annotate", f"--file={notes}", "--cleanup=verbatim", tag, commit)
    print(f"{tag} is ready. To publish it, run `git push --follow-tags`, and upload its files in dist.")


def build_distributions(root: Path, commit: str) -> None:
    """Builds the source distribution and the wheel of a commit, and copies them to dist if the wheel works."""
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        clone = work / "clone"
        clone_commit(root, commit, clone)
        _run(work, sys.executable, "-m", "build", clone)
        (wheel,) = clone.glob("dist/*.whl")
        if missing := list_missing_files(wheel, clone):
            raise SystemExit(f"the wheel lacks {', '.join(missing)}: check [tool.hatch.build] in pyproject.toml")
        _try_wheel(wheel, clone, work)
        shutil.copytree(clone / "dist", root / "dist", dirs_exist_ok=True)


def read_clean_commit(root: Path) -> str:
    """Returns the checkout's commit. Exits if files differ from it."""
    if changes := _run(root, "git", "status", "--porcelain"):
        raise SystemExit(f"commit these changes first:\n{changes}")
    return _run(root, "git", "rev-parse", "HEAD").strip()


def clone_commit(root: Path, commit: str, clone: Path) -> None:
    """Creates a checkout of the commit with its history, and without the ignored files of `root`."""
    _run(root, "git", "clone", "--quiet", "--no-checkout", root, clone)
    _run(clone, "git", "checkout", "--quiet", "--detach", commit)


def locate_gate_result(root: Path, commit: str) -> Path:
    """Returns the file that contains `passed` or `failed` after a complete run of the gate."""
    return root / ".gate" / commit / "result"


def find_last_release(root: Path) -> str:
    """Returns the commit of the last release before the checkout's commit. Exits if the history lacks it."""
    history = _run(root, "git", "log", "--topo-order", "--skip=1", "--format=%H %s")
    for line in history.splitlines():
        commit, _, subject = line.partition(" ")
        if RELEASE_SUBJECT.fullmatch(subject):
            return commit
    if _run(root, "git", "rev-parse", "--is-shallow-repository").strip() == "true":
        raise SystemExit("this clone is shallow, and lacks the last release: run `git fetch --unshallow`")
    raise SystemExit("the history has no commit `Release VERSION`: use a clone of the project's repository")


def choose_version(wanted: str | None, present: str, kubernetes: str) -> str:
    """Returns the version of the release. Its second number is the Kubernetes release: 0.37.x serves 1.37."""
    before, minor = Version(present), Version(kubernetes).minor
    version = wanted or f"{before.major}.{minor}.{before.micro + 1}"
    if not re.fullmatch(rf"(0|[1-9][0-9]*)\.{minor}\.(0|[1-9][0-9]*)", version):
        raise SystemExit(f"a version for Kubernetes {kubernetes} has the form {before.major}.{minor}.N, not {version}")
    if Version(version) <= before:
        raise SystemExit(f"clusters may already run other code as {present}: choose a higher VERSION")
    return version


def add_section(changelog: str, version: str, today: date) -> str:
    """Returns the changelog with the unreleased changes in a section of the version."""
    before, heading, rest = changelog.partition(UNRELEASED)
    if not heading or not rest.partition("\n## ")[0].strip():
        raise SystemExit("CHANGELOG.md contains no unreleased changes")
    return f"{before}{heading}\n## {version} - {today}\n{rest}"


def read_section(changelog: str, version: str) -> str:
    """Returns the changes of a version, without their heading."""
    section = changelog.partition(f"\n## {version} - ")[2].partition("\n## ")[0]
    changes = section.partition("\n")[2]
    return f"{changes.strip()}\n"


def list_missing_files(wheel: Path, clone: Path) -> list[str]:
    """Returns the files of the package that are not in the wheel, including those behind links."""
    folders = os.walk(clone / "k8sfromscratch", followlinks=True)
    files = {Path(folder, name).relative_to(clone).as_posix() for folder, _, names in folders for name in names}
    with zipfile.ZipFile(wheel) as archive:
        return sorted(files - set(archive.namelist()))


def _try_wheel(wheel: Path, clone: Path, folder: Path) -> None:
    """Installs the wheel in a new environment, and runs tests/release/install/as_a_user there."""
    python = folder / "venv/bin/python"
    _run(folder, sys.executable, "-m", "venv", folder / "venv")
    _run(folder, python, "-m", "pip", "install", wheel, "pytest")
    suite = shutil.copytree(clone / "tests/release/install/as_a_user", folder / "suite")
    _run(suite, python, "-m", "pytest", "checks.py")


def _check_new_tag(root: Path, tag: str) -> None:
    if _run(root, "git", "tag", "--list", tag):
        raise SystemExit(f"the tag {tag} exists already: run `make version` with a higher VERSION")


def _read_value(source: str, name: str) -> str:
    found = re.search(rf'^{name} = "(.+)"$', source, re.MULTILINE)
    assert found is not None, name
    return found[1]


def _run(folder: Path, *command: str | Path) -> str:
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{done.stdout}{done.stderr}\n`{shlex.join(map(str, command))}` failed.")
    return done.stdout


if __name__ == "__main__":
    main()
