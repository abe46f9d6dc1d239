"""A directory tree in memory, from which container images and the node bundle are made.

The files never touch the control host's file system. Building therefore needs no root, ignores the umask, and works if
the file system does not distinguish upper and lower case.
"""

import io
import posixpath
import tarfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path


@dataclass(frozen=True)
class Entry:
    """A file, a directory or a symbolic link. `kind` is a type of `tarfile`, and `target` is that of a link."""

    kind: bytes
    mode: int
    content: bytes = b""
    target: str = ""
    uid: int = 0
    gid: int = 0
    package: str = ""
    """The Debian package from which a regular file comes."""


DIRECTORY = Entry(tarfile.DIRTYPE, 0o755)


def make_file(content: bytes, mode: int = 0o644) -> Entry:
    return Entry(tarfile.REGTYPE, mode, content)


def make_link(target: str) -> Entry:
    return Entry(tarfile.SYMTYPE, 0o777, target=target)


@dataclass
class Tree:
    """`entries` has paths without a leading slash as keys. `drop` and `select` need the parent directory of each entry."""

    entries: dict[str, Entry] = field(default_factory=dict)

    @classmethod
    def read(cls, directory: Path) -> "Tree":
        """Returns the files, directories and symbolic links below a directory, with their modes and root as owner."""
        tree = cls()
        for path in directory.rglob("*"):
            name = path.relative_to(directory).as_posix()
            mode = path.lstat().st_mode & 0o7777
            if path.is_symlink():
                tree.entries[name] = make_link(str(path.readlink()))
            elif path.is_dir():
                tree.entries[name] = Entry(tarfile.DIRTYPE, mode)
            elif path.is_file():
                tree.entries[name] = make_file(path.read_bytes(), mode)
        return tree

    def add(self, path: str, entry: Entry) -> None:
        """Adds or replaces an entry, and adds the parent directories that are missing."""
        parent = posixpath.dirname(path)
        if parent and parent not in self.entries:
            self.add(parent, DIRECTORY)
        self.entries[path] = entry

    def select(self, patterns: Iterable[str]) -> "Tree":
        """Returns the paths that match one of the globs, and everything below them. `*` does not match a slash."""
        selected = Tree()
        for path in self._match(patterns):
            selected.add(path, self.entries[path])
        return selected

    def drop(self, patterns: Iterable[str]) -> None:
        """Removes the paths that `select` would return."""
        for path in self._match(patterns):
            del self.entries[path]

    def _match(self, patterns: Iterable[str]) -> list[str]:
        globs = [pattern.split("/") for pattern in patterns]
        matched: set[str] = set()
        for path in sorted(self.entries):
            parts = path.split("/")
            if posixpath.dirname(path) in matched or any(
                len(glob) == len(parts) and all(map(fnmatchcase, parts, glob)) for glob in globs
            ):
                matched.add(path)
        return sorted(matched)

    def pack(self) -> bytes:
        """Returns a tar archive. Names are sorted and times are zero, so that it depends only on the content."""
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar:
            for path in sorted(self.entries, key=lambda path: path.split("/")):
                entry = self.entries[path]
                header = tarfile.TarInfo(path)
                header.type = entry.kind
                header.mode = entry.mode
                header.linkname = entry.target
                header.uid = entry.uid
                header.gid = entry.gid
                header.size = len(entry.content)
                tar.addfile(header, io.BytesIO(entry.content))
        return buffer.getvalue()
