"""Reads what a container uses: its cgroup, and the directory with the files that it has written."""

import errno
import os
import subprocess
import time
from typing import Any

from k8sfromscratch.linux.cgroup_usage import GroupReader


def read_usage(attributes: dict[str, Any], group: str, written: str, groups: GroupReader) -> dict[str, Any]:
    """Returns the fields of a ContainerStats. Those of the cgroup are missing if the container has just ended.

    `group` is the container's cgroup, and `written` the directory with the files that it has written.
    """
    now_ns = time.time_ns()
    used = groups.read(group)
    size_bytes, inodes = measure(written)
    stats: dict[str, Any] = {
        "attributes": attributes,
        "writable_layer": {
            "timestamp": now_ns,
            "used_bytes": {"value": size_bytes},
            "inodes_used": {"value": inodes},
        },
    }
    if used is not None:
        stats["cpu"] = {"timestamp": now_ns, "usage_core_nano_seconds": {"value": used.cpu_ns}}
        stats["memory"] = {
            "timestamp": now_ns,
            "working_set_bytes": {"value": used.working_set_bytes},
            "usage_bytes": {"value": used.memory_bytes},
            "rss_bytes": {"value": used.rss_bytes},
        }
    return stats


def measure(directory: str) -> tuple[int, int]:
    """Returns the allocated bytes and the number of inodes of a directory and everything in it."""
    size_bytes, seen = 0, set()
    pending = [directory] if directory else []
    while pending:
        try:
            with os.scandir(pending.pop()) as entries:
                for entry in entries:
                    status = entry.stat(follow_symlinks=False)
                    if status.st_ino not in seen:
                        seen.add(status.st_ino)
                        size_bytes += status.st_blocks * 512
                    if entry.is_dir(follow_symlinks=False):
                        pending.append(entry.path)
        except (FileNotFoundError, NotADirectoryError):
            continue  # the container removes files at the same time
        except OSError as error:
            if error.errno != errno.ENAMETOOLONG:
                raise
            return _run_du(directory, "--block-size=1"), _run_du(directory, "--inodes")
    return size_bytes, len(seen) + 1


def _run_du(directory: str, unit: str) -> int:
    """`du` also reaches files whose paths are too long for system calls. Starting it for each container would be slow."""
    done = subprocess.run(["du", "-s", unit, "--", directory], capture_output=True, check=False)
    return int(done.stdout.partition(b"\t")[0] or 0)  # prints nothing if the container has just been removed
