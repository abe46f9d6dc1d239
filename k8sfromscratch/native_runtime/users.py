"""Finds the user, group and home directory of a process in the files of its image."""

from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.linux.beneath import Directory

FILE_BYTES_MAX = 4 << 20
ID_MAX = 2**31 - 1
"""Docker and containerd have the same limit."""


@dataclass(frozen=True)
class User:
    uid: int
    gid: int
    groups: tuple[int, ...]
    home: str


class UnknownUser(Exception):
    pass


def find_user(wanted: str) -> User:
    """Finds `USER[:GROUP]` in this process's root. Raises UnknownUser.

    A number needs no entry in /etc/passwd. Without a group, the user's own one applies, or 0. `groups` contains the
    other groups of the user in /etc/group.
    """
    name, _, group_name = wanted.partition(":")
    name = name or "0"
    users, groups = _read("/etc/passwd", 7), _read("/etc/group", 4)
    entry = next((user for user in users if name in (user[0], user[2])), None)
    if entry is None and not name.isdigit():
        raise UnknownUser(f"unable to find user {name}: no matching entries in passwd file")
    uid = int(entry[2] if entry else name)
    if uid > ID_MAX:
        raise UnknownUser(f"the user {uid} is above the maximum of {ID_MAX}")
    gid = int(entry[3]) if entry and entry[3].isdigit() else 0
    if group_name:
        found = next((group[2] for group in groups if group_name in (group[0], group[2])), group_name)
        if not found.isdigit():
            raise UnknownUser(f"unable to find group {group_name}: no matching entries in group file")
        gid = int(found)
    memberships = [int(group[2]) for group in groups if entry and entry[0] in group[3].split(",")]
    return User(uid, gid, tuple(memberships), entry[5] if entry and entry[5] else "/")


def _read(path: str, fields: int) -> list[list[str]]:
    """Returns the lines with numbers. The image may lack the file, or may have replaced it by anything."""
    try:
        with Directory.at(Path("/")) as root:
            text = root.read_in_root(path, FILE_BYTES_MAX).decode(errors="replace")
    except OSError:
        return []
    lines = [line.split(":") for line in text.splitlines()]
    return [line for line in lines if len(line) == fields and line[2].isdigit()]
