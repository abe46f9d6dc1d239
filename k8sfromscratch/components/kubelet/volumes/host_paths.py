"""Checks that the paths of hostPath and local volumes have the required type.

The user who creates the pod or the persistent volume selects this path. It can be any path on the node, and links such
as /var/run must work. For all other paths of a pod, the kubelet uses `linux.beneath`. Policies decide which users may
create pods with hostPath volumes.
"""

import stat
from pathlib import Path
from typing import Any

from k8sfromscratch.core.containers.environment import ConfigError

_CHECKS = {
    "Directory": stat.S_ISDIR,
    "File": stat.S_ISREG,
    "Socket": stat.S_ISSOCK,
    "CharDevice": stat.S_ISCHR,
    "BlockDevice": stat.S_ISBLK,
}


def check_host_path(volume: dict[str, Any]) -> None:
    """Checks the path.

    Creates a missing one for the types ...OrCreate. Raises OSError, or ConfigError for a wrong type.
    """
    path = Path(volume["hostPath"]["path"])
    kind = volume["hostPath"].get("type") or ""
    if kind == "DirectoryOrCreate":
        path.mkdir(parents=True, exist_ok=True, mode=0o755)
    elif kind == "FileOrCreate" and not path.exists():
        path.touch(exist_ok=True, mode=0o644)
    base = kind.removesuffix("OrCreate")
    check = _CHECKS.get(base)
    if kind and check is None:
        raise ConfigError(f"hostPath type {kind!r} is not supported")
    if check is not None and not (path.exists() and check(path.stat().st_mode)):
        raise ConfigError(f"hostPath type check failed: {path} is not a {base.lower()}")


def check_local_path(volume_name: str, path: Path, *, is_device: bool) -> None:
    """Checks the path of a local persistent volume. Raises ConfigError."""
    if not path.exists():
        raise ConfigError(f'persistent volume {volume_name}: path "{path}" does not exist')
    expected, check = ("block device", stat.S_ISBLK) if is_device else ("directory", stat.S_ISDIR)
    if not check(path.stat().st_mode):
        raise ConfigError(f'persistent volume {volume_name}: path "{path}" is not a {expected}')
