"""Builds the commands that mount an NFS export on a machine without the package nfs-common.

Without that package's helper, `mount` passes its options to the kernel. The kernel then needs the server's IP address
and one version of the protocol, so the caller tries the commands in turn. Version 3 needs the package for its locks, or the
option `nolock`. We never add that ourselves, because pods on two nodes could then hold the same lock.
"""

import re
import shutil
import socket
from collections.abc import Sequence
from pathlib import Path

VERSIONS = ("4.2", "4.1", "4.0", "3")
"""In the order of mount.nfs."""
SERVER = re.compile(r"[\w:][\w.:%-]*", re.ASCII)
"""`mount` would read a name that begins with a dash as an option."""
VERSION_3 = (
    "NFS 3 cannot lock files on this machine: turn on NFS 4 at the server, or install nfs-common. With the mount option"
    " `nolock`, it works without both, but a lock then excludes only the pods of the same node"
)
_LOCKD_FAILED = "can't read superblock"
"""`mount` prints this for EIO, which the kernel returns if no rpcbind runs."""
_VERSION = re.compile(r"(nfs)?vers=.*|v[234](\.\d)?")


def build_mount_commands(server: str, path: str, target: Path, options: Sequence[str]) -> list[list[str]]:
    """Looks the server up, which can block. Raises OSError."""
    try:
        addresses = [str(found[4][0]) for found in socket.getaddrinfo(server, None, type=socket.SOCK_STREAM)]
    except (socket.gaierror, UnicodeError) as error:
        raise OSError(f"the NFS server {server} has no address: {error}") from error
    given = [*(word for option in options for word in option.split(",") if word), f"addr={addresses[0]}"]
    attempts = [given] if any(map(_VERSION.fullmatch, given)) else [[*given, f"vers={number}"] for number in VERSIONS]
    source = f"[{server}]:{path}" if ":" in server else f"{server}:{path}"
    return [["mount", "-t", "nfs", "-o", ",".join(words), source, str(target)] for words in attempts]


def explain_failure(command: Sequence[str], errors: Sequence[str]) -> str:
    """`command` is the first attempt, and `errors` are the messages of all."""
    distinct = dict.fromkeys(" ".join(error.split()) for error in errors)
    lacks_locks = _LOCKD_FAILED in errors[-1] and not shutil.which("mount.nfs")
    remedy = f". {VERSION_3}" if lacks_locks else ""
    return f"{explain_missing_client()}{' '.join(command)} has failed: {'; '.join(distinct)}{remedy}"


def explain_missing_client() -> str:
    """Returns the beginning of a message, or an empty text. Call it after an attempt, which loads the kernel's module."""
    has_client = {"nfs", "nfs4"} & set(Path("/proc/filesystems").read_text().split())
    return "" if has_client else "the kernel of this node has no NFS client: "
