"""Releases the version that k8sfromscratch/__init__.py contains: changelog, commit, tag, wheel and notes.

    make release

`dist/` then contains the wheel and its notes. Nothing is published: push the commit and the tag, and upload the wheel.
The second number of the version is the Kubernetes release, as for client-go: 0.37.x serves Kubernetes 1.37.
"""

import re
import subprocess
import sys
from datetime import date
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
UNRELEASED = "## Unreleased\n"


def main() -> None:
    source = (ROOT / "k8sfromscratch" / "__init__.py").read_text()
    version, kubernetes = (_value(source, name) for name in ("__version__", "KUBERNETES_VERSION"))
    if version.split(".")[1] != kubernetes.split(".")[1]:
        raise SystemExit(f"{version} does not name the release of Kubernetes {kubernetes}")
    tag = f"v{version}"
    if _git("status", "--porcelain"):
        raise SystemExit("commit all changes first")
    if _git("tag", "--list", tag):
        raise SystemExit(f"{tag} exists already: change __version__ in k8sfromscratch/__init__.py")
    changelog = ROOT / "CHANGELOG.md"
    text, changes = split_changelog(changelog.read_text(), version, date.today())
    notes = ROOT / "dist" / f"{tag}.md"
    notes.parent.mkdir(exist_ok=True)
    notes.write_text(f"This version serves Kubernetes {kubernetes}.\n\n{changes}")
    build = [sys.executable, "-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-deps", "."]
    subprocess.run([*build, f"--wheel-dir={notes.parent}"], cwd=ROOT, check=True)
    changelog.write_text(text)
    _git("commit", "--all", f"--message=Release {version}")
    _git("tag", "--annotate", tag, f"--file={notes}", "--cleanup=verbatim")
    print(
        f"{tag} is ready. Publish it:\n  git push --follow-tags\n  upload dist/k8sfromscratch-{version}-py3-none-any.whl"
    )


def split_changelog(text: str, version: str, today: date) -> tuple[str, str]:
    """Moves the unreleased changes to a section of the version. Returns the new changelog and the moved text."""
    before, heading, rest = text.partition(UNRELEASED)
    changes, next_heading, older = rest.partition("\n## ")
    if not heading or not changes.strip():
        raise SystemExit("CHANGELOG.md contains no unreleased changes")
    released = f"{before}{heading}\n## {version} - {today}\n{changes}{next_heading}{older}"
    return released, f"{changes.strip()}\n"


def _value(source: str, name: str) -> str:
    found = re.search(rf'^{name} = "(.+)"$', source, re.MULTILINE)
    assert found is not None, name
    return found[1]


def _git(*words: str) -> str:
    return subprocess.run(["git", *words], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    main()
