"""Combines all commands and files of an operation into one round trip to the machine.

A round trip takes longer than most commands, and SFTP needs five for each file. Therefore files are sent as a tar
archive on the command's standard input. This also protects private keys: each process of the machine can read the
arguments of a command, and a file from SFTP is readable until its mode is changed.
"""

import hashlib
import io
import posixpath
import shlex
import tarfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from pyinfra.api.command import StringCommand

FRESH = ".new"
PRIVATE, PUBLIC = "600", "644"


@dataclass(frozen=True)
class File:
    """Desired state of a file. `mode` is octal text without a leading zero ("640"), as `stat` prints it.

    Only its owner can read a file, unless it is declared `PUBLIC`.
    """

    path: str
    content: str
    mode: str = PRIVATE
    owner: str = "root"
    group: str = "root"
    has_secrets: bool = True
    """If false, `--diff` shows the lines of a private file. It always shows those of a public one."""

    @property
    def sha256(self) -> str:
        return hashlib.sha256(self.content.encode()).hexdigest()

    @property
    def version(self) -> str:
        """A hash that changes if the services that read the file must restart."""
        return self.sha256


class Steps(StringCommand):
    """Writes files and then runs shell commands in order, until one fails.

    A new file is written next to its destination and then renamed, so that no program reads an incomplete file.
    """

    def __init__(self, *commands: str, files: Sequence[File] = ()) -> None:
        self.commands = commands
        self.files = tuple(files)
        # Hardened machines have the umask 077, with which the components' users could not enter new directories.
        words = "umask 022; " + " && ".join((*_build_move_commands(files), *commands))
        if files:
            super().__init__(words, _stdin=archive(files))
        else:
            super().__init__(words)


def _build_move_commands(files: Sequence[File]) -> Iterable[str]:
    if not files:
        return
    # If the owner does not exist on the machine, tar would use root, so this is checked first.
    for owner in sorted({file.owner for file in files} - {"root"}):
        yield f"id {shlex.quote(owner)} >/dev/null"
    yield "mkdir -p " + " ".join(
        shlex.quote(directory) for directory in sorted({posixpath.dirname(file.path) for file in files})
    )
    # tar applies the mode and owner in the archive and the current time. A file never has wider permissions than its
    # mode.
    yield "tar --extract --absolute-names --preserve-permissions --same-owner --touch --file -"
    yield (
        f'for file in {" ".join(shlex.quote(file.path) for file in files)}; do mv --force "$file{FRESH}" "$file" ||'
        " exit 1; done"
    )


def archive(files: Sequence[File]) -> str:
    """Returns a tar archive as text, because pyinfra sends text. This works because our files and tar's headers are
    valid UTF-8.
    """
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for file in files:
            content = file.content.encode()
            entry = tarfile.TarInfo(file.path + FRESH)
            entry.size, entry.mode, entry.uname, entry.gname = len(content), int(file.mode, 8), file.owner, file.group
            tar.addfile(entry, io.BytesIO(content))
    return stream.getvalue().decode()
