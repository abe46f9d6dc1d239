"""The store of the shared volumes: one directory that all machines have. Its entries are plain directories.

    volumes/                                    the node's own store
    shared ─► MOUNT/k8sfromscratch-volumes/     a link, which a machine gets after it has seen the writes of another one
    shared.json                                 `format`, and the fields of `Source`

If the file system is not mounted, the link leads nowhere, so no program can write into the bare mount point. The name of
a volume shows in which store it is.

All functions raise OSError. Those that open the store block as long as its server does not respond.
"""

import errno
import json
import os
import subprocess
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.kernel_tables import read_mounts
from k8sfromscratch.volume_store import nfs

PREFIX = "shared-"
LINK = "shared"
FOLDER = "k8sfromscratch-volumes"
MARK = ".format-1"
"""A file in the store, which distinguishes it from a directory that a container runtime has created in its place."""
FORMAT = 1
ANSWER_S = 10
"""A server that needs longer for one request counts as hung."""
MOUNT_S = 30
CEPH_QUOTA = "ceph.quota.max_bytes"


class Source(NamedTuple):
    """The setting `shared_storage`. `mount_point` is `path` unless we mount it from the NFS `server`."""

    mount_point: str
    path: str
    server: str = ""
    options: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.server}:{self.path}" if self.server else self.path

    def format(self) -> str:
        return json.dumps({"format": FORMAT, **self._asdict()})

    @classmethod
    def parse(cls, text: str) -> "Source":
        """Raises ValueError, LookupError and TypeError."""
        fields = json.loads(text)
        return cls(str(fields["mount_point"]), str(fields["path"]), str(fields["server"]), tuple(fields["options"]))


def is_shared(name: str) -> bool:
    """`name` is that of a volume, or of an entry for it."""
    return name.startswith(PREFIX)


def locate_store(local_root: Path | str, name: str) -> Path:
    """Returns the directory that contains the volume `name`."""
    return Path(local_root).with_name(LINK) if is_shared(name) else Path(local_root)


def read_source(root: Path) -> Source:
    """It does not open the store."""
    try:
        return Source.parse(root.with_suffix(".json").read_text())
    except (FileNotFoundError, ValueError, LookupError, TypeError) as error:
        raise OSError(
            "this machine has no shared storage: set `shared_storage`, and run `kfs cluster apply`"
        ) from error


def mount(source: Source) -> None:
    """Mounts an NFS export, unless it is mounted. The machine's owner mounts all other file systems."""
    if not source.server or any(entry.point == source.mount_point for entry in read_mounts()):
        return
    target = Path(source.mount_point)
    target.mkdir(parents=True, exist_ok=True)
    errors = []
    commands = nfs.build_mount_commands(source.server, source.path, target, source.options)
    for command in commands:
        try:
            done = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=MOUNT_S)
        except subprocess.TimeoutExpired:
            raise TimeoutError(f"the NFS server {source.server} does not respond within {MOUNT_S} s") from None
        if not done.returncode:
            return
        errors.append(done.stderr)
    raise OSError(nfs.explain_failure(commands[0], errors))


def wait_for_server(root: Path) -> None:
    """Lets a child wait. A process cannot end while a program of FUSE holds a request of one of its threads."""
    subprocess.run(["stat", "--file-system", root], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def probe(root: Path) -> os.statvfs_result:
    """Asks the server for its free space, which no client answers from its cache."""
    try:
        found = os.statvfs(root)
        (root / MARK).stat()
    except FileNotFoundError:
        raise OSError(f"it is not mounted, or its folder {FOLDER} is missing") from None
    return found


def limit(volume: Directory, size_bytes: int) -> None:
    """Sets the quota of a volume on CephFS. Other file systems have none that a client can set."""
    try:
        os.setxattr(volume.descriptor, CEPH_QUOTA, b"%d" % size_bytes)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise OSError(
                error.errno, f"its quota cannot be set ({error.strerror}); a client of Ceph needs `rwp`"
            ) from error
