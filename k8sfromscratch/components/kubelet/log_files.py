"""Reads, rotates and deletes the log files of containers.

    LOG_ROOT/NAMESPACE_POD_UID/CONTAINER/ATTEMPT.log     written by the runtime, parsed by `decisions.logs`

A reader that follows a log checks it every FOLLOW_S. After a rotation, it reads the rest of the old file first.

Log collectors often mount LOG_ROOT. Such a container could replace a log by a link to any file of the node. The kubelet
would then return that file to each user with permission to read logs. So `linux.beneath` opens all files in LOG_ROOT.
"""

import asyncio
import errno
import os
import re
import stat
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import BinaryIO

from k8sfromscratch.component_base.long_work import Pace
from k8sfromscratch.components.kubelet.decisions.logs import LogFilter, LogOptions, tail_offset
from k8sfromscratch.linux.beneath import Directory

FOLLOW_S = 0.2
CHUNK_BYTES = 16 * 1024
"""Filtering this many short records by their time takes about 3 ms, in which the kubelet does nothing else."""


_POD, _LOG = 1, 3
"""How many names of a path are below LOG_ROOT: those of a pod's directory, and those of a log."""
_POD_DIRECTORY = re.compile(r"[^_]+_[^_]+_(?P<uid>[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32})")
"""NAMESPACE_POD_UID. The UID of a static pod has no hyphens."""


async def read_log(path: Path, options: LogOptions, running: Callable[[], bool]) -> AsyncIterator[bytes]:
    """Yields the output in chunks. Follows the log while `running` returns true. Raises MalformedLog or OSError."""
    log_filter, pace = LogFilter.of(options), Pace()
    stream = open_log(path)
    try:
        if options.tail_lines is not None:
            await _seek_tail(stream, options.tail_lines, pace)
        while not log_filter.exhausted:
            may_grow = options.follow and running()
            data = stream.read(CHUNK_BYTES)
            if data:
                out = log_filter.feed(data)
                if out:
                    yield out
                if pace.is_due():
                    await pace.pause()
                continue
            new_stream = _reopen_rotated(path, stream)
            if new_stream is not None:
                stream.close()
                stream = new_stream
            elif may_grow:
                await asyncio.sleep(FOLLOW_S)
            else:
                return
    finally:
        stream.close()


def open_log(path: Path) -> BinaryIO:
    """Opens a log file for reading. Raises FileNotFoundError if it does not exist.

    Raises another OSError if the file or a directory in its path is a symbolic link.
    """
    with Directory.at(_root(path, _LOG)) as root:
        return os.fdopen(root.open_file(_below(path, _LOG)), "rb")


def _reopen_rotated(path: Path, stream: BinaryIO) -> BinaryIO | None:
    """Returns the new file if the path refers to another file than `stream`, else None."""
    try:
        latest = open_log(path)
    except FileNotFoundError:
        return None
    if os.fstat(latest.fileno()).st_ino != os.fstat(stream.fileno()).st_ino:
        return latest
    latest.close()
    return None


async def _seek_tail(stream: BinaryIO, lines: int, pace: Pace) -> None:
    """Moves to the start of the last `lines` complete records. Reads backwards, and only as much as necessary."""
    end, newlines = stream.seek(0, os.SEEK_END), lines + 1
    while end > 0:
        start = stream.seek(max(end - CHUNK_BYTES, 0))
        data = stream.read(end - start)
        if (found := data.count(b"\n")) >= newlines:
            stream.seek(start + tail_offset(data, newlines - 1))
            return
        end, newlines = start, newlines - found
        if pace.is_due():
            await pace.pause()
    stream.seek(0)


def rotate(path: Path, *, keep_files: int, stamp: str, size_max_bytes: int = 0) -> bool:
    """Renames a log to PATH.STAMP if it is larger than `size_max_bytes`. Returns true if it was renamed.

    Deletes the oldest logs, so that `keep_files` remain, including the next one. The caller must then make the runtime
    reopen the path.
    """
    with Directory.at(_root(path, _LOG)) as root, root.open_directory(_below(path.parent, _LOG - 1)) as directory:
        status = directory.status(path.name)
        if status is None or not stat.S_ISREG(status.st_mode) or status.st_size <= size_max_bytes:
            return False
        directory.move(path.name, f"{path.name}.{stamp}")
        rotated = sorted(name for name in directory.entries() if name.startswith(path.name + "."))
        for old in rotated[: max(len(rotated) - (keep_files - 1), 0)]:
            directory.delete(old)
    return True


def make_log_directory(pod_directory: Path, container: str = "") -> None:
    with Directory.at(_root(pod_directory, _POD), make_mode=0o755) as root:
        root.make_directory(f"{_below(pod_directory, _POD)}/{container}", 0o755).close()


def list_pod_logs(log_root: Path) -> dict[Path, str]:
    """Returns the directories with the logs of pods, each with the UID of its pod. Raises OSError."""
    with Directory.at(log_root, make_mode=0o755) as root:
        matches = [_POD_DIRECTORY.fullmatch(name) for name in root.entries() if _is_directory(root, name)]
    return {log_root / match.string: match["uid"] for match in matches if match}


def _is_directory(parent: Directory, name: str) -> bool:
    status = parent.status(name)
    return status is not None and stat.S_ISDIR(status.st_mode)


def delete_logs(pod_directory: Path) -> None:
    with Directory.at(_root(pod_directory, _POD), make_mode=0o755) as root:
        try:
            root.delete(_below(pod_directory, _POD))
        except OSError as error:
            if error.errno != errno.ENAMETOOLONG:  # a pod with such a name never had a directory
                raise


def _root(path: Path, names: int) -> Path:
    """Returns the log root. Raises FileNotFoundError for the empty path of a container without a log."""
    if len(path.parents) < names:
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), str(path))
    return path.parents[names - 1]


def _below(path: Path, names: int) -> str:
    return "/".join(path.parts[-names:])
