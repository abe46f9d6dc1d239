"""Asks the program `git` about the checkout of a cluster file. It changes nothing there.

A *version* is the text `PATH BLOB`: a file's path in the repository, and Git's hash of its content. A deleted file has an
empty hash. The same content therefore has the same version before and after its commit.
"""

import shutil
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.provisioning.errors import CommandFailed
from k8sfromscratch.provisioning.shell import attempt

_GIT = ("git", "--no-optional-locks", "--literal-pathspecs")


@dataclass(frozen=True)
class Checkout:
    """Methods raise ProvisioningError."""

    root: Path
    commit: str

    def _ask(self, *words: str) -> str:
        done = attempt([*_GIT, *words], cwd=self.root)
        if done.returncode != 0:
            raise CommandFailed(f"git {words[0]} in {self.root}: {done.stderr.strip()}")
        return done.stdout

    def contains(self, commit: str) -> bool:
        """Returns False also if the repository does not know the commit."""
        words = ("merge-base", "--is-ancestor", "--end-of-options", commit, self.commit)
        return attempt([*_GIT, *words], cwd=self.root).returncode == 0

    def list_uncommitted(self, inputs: Collection[Path]) -> list[str]:
        """Returns the versions of the files at or below `inputs` that differ from the commit. Ignored files do not count."""
        paths = [path for path in map(Path.resolve, inputs) if path.is_relative_to(self.root)]
        options = ("--porcelain", "-z", "--no-renames", "--ignore-submodules", "--untracked-files=all")
        lines = self._ask("status", *options, "--", *(str(path.relative_to(self.root)) for path in paths))
        names = sorted({line[3:] for line in lines.split("\0") if line})
        present = [name for name in names if (self.root / name).is_file()]
        blobs = dict(zip(present, self._ask("hash-object", "--", *present).split(), strict=True))
        return [f"{name} {blobs.get(name, '')}" for name in names]

    def list_versions_since(self, commit: str) -> list[str]:
        """Returns each version that a later commit has written."""
        options = ("--format=", "--raw", "-z", "-m", "--no-abbrev", "--no-renames", "--no-show-signature")
        words = self._ask("log", *options, "--end-of-options", f"{commit}..{self.commit}").split("\0")
        blobs = [header.split()[3] for header in words[:-1:2]]
        return [f"{name} {blob if blob.strip('0') else ''}" for name, blob in zip(words[1::2], blobs, strict=True)]


def find_checkout(file: Path) -> Checkout | None:
    """Returns None unless Git tracks the file, and the repository has a commit."""
    file = file.resolve()
    if not (file.exists() and any((folder / ".git").exists() for folder in file.parents) and shutil.which("git")):
        return None
    tracked = attempt([*_GIT, "ls-files", "--error-unmatch", "--", file.name], cwd=file.parent)
    found = attempt([*_GIT, "rev-parse", "--show-toplevel", "HEAD"], cwd=file.parent)
    if tracked.returncode != 0 or found.returncode != 0:
        return None
    root, _, commit = found.stdout.rstrip("\n").rpartition("\n")
    return Checkout(Path(root).resolve(), commit)
