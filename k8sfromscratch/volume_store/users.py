"""Finds the pods that have a volume mounted, from the mount tables of the node's processes."""

import re
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.linux.kernel_tables import read_lines, read_mounts

_POD_GROUP = re.compile(
    r"\d+:(?P<controllers>[^:]*):(?P<path>.*?/kubepods[^/]*/(?:[^/]+/)??[^/]*pod[0-9a-f_-]{32,}[^/]*)/"
)


def find_freezers(names: Collection[str]) -> set[Path]:
    """Returns the file that freezes each pod with one of these volumes. Raises OSError.

    A hostPath above the volumes does not count: it belongs to an agent of the node, and not to the application.
    """
    found = set()
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            freezer = _find_freezer(process)
            if freezer and freezer not in found and _has_volume(process, names):
                found.add(freezer)
    return found


def _find_freezer(process: Path) -> Path | None:
    matches = filter(None, map(_POD_GROUP.match, read_lines(f"{process}/cgroup")))
    groups = {match["controllers"]: match["path"] for match in matches}
    if "freezer" in groups:
        return Path(f"/sys/fs/cgroup/freezer{groups['freezer']}/freezer.state")
    return Path(f"/sys/fs/cgroup{groups['']}/cgroup.freeze") if "" in groups else None


def _has_volume(process: Path, names: Collection[str]) -> bool:
    try:
        mounts = read_mounts(process.name)
    except OSError:
        if (process / "root").exists():
            raise
        return False  # a process that has ended has no mount table
    paths = (
        mount.source if mount.kind.startswith("nfs") else mount.root
        for mount in mounts
        if "/kubelet/" not in mount.point
    )
    return any(part in names for path in paths for part in path.split("/"))
