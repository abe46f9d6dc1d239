"""Reads tables in /proc that contain names which containers choose, such as those of directories and interfaces."""

import os
from pathlib import Path
from typing import NamedTuple


class MountEntry(NamedTuple):
    """One line of a mount table (proc_pid_mountinfo(5))."""

    root: str
    """The directory of the file system that is mounted."""
    point: str
    kind: str
    options: list[str]
    """The options of the file system. For a hierarchy of control groups, they contain its controllers."""
    source: str = ""
    """The device. NFS shows the mounted directory here, and always `/` as the `root`."""

    @property
    def has_server(self) -> bool:
        """Whether each access can wait for another machine or program."""
        return self.kind.partition(".")[0] in ("nfs", "nfs4", "ceph", "cifs", "smb3", "fuse")


def read_lines(path: str) -> list[str]:
    """Returns the lines that are not empty. Raises OSError.

    A name can contain bytes that are not UTF-8, and characters at which `read_text` or `splitlines` would end a line.
    """
    return [line for line in os.fsdecode(Path(path).read_bytes()).split("\n") if line]


def read_mounts(process: int | str = "self") -> list[MountEntry]:
    """Returns the mounts that a process sees, in the kernel's order. Raises OSError."""
    mounts = []
    for line in read_lines(f"/proc/{process}/mountinfo"):
        mount, _, file_system = line.partition(" - ")
        fields, (kind, source, options) = mount.split(" "), file_system.split(" ", 2)
        mounts.append(MountEntry(_unescape(fields[3]), _unescape(fields[4]), kind, options.split(","), source))
    return mounts


def _unescape(field: str) -> str:
    """Decodes a path of the mount table, in which spaces, tabs, newlines and backslashes are octal numbers."""
    if "\\" not in field:
        return field
    for code in ("040", "011", "012", "134"):
        field = field.replace("\\" + code, chr(int(code, 8)))
    return field
