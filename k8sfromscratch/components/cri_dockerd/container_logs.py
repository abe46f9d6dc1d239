"""Copies the logs of Docker to the files that the kubelet reads, in the format of CRI.

    /var/lib/docker/containers/ID/ID-json.log    {"log":"hello\\n","stream":"stdout","time":"2026-01-02T03:04:05.6Z"}
    /var/log/pods/NS_POD_UID/CONTAINER/0.log     2026-01-02T03:04:05.6Z stdout F hello

Docker's file is a buffer of limited size. An extended attribute of that file contains how much was copied. The next
process continues there. If this process is killed between a write and the update of the attribute, it copies up to
CHUNK_BYTES again.
"""

import asyncio
import logging
import math
import os
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

import orjson

log = logging.getLogger(__name__)

POLL_S = 0.1
CHUNK_BYTES = 256 * 1024
POSITION = "trusted.kfs.copied"


class ContainerLogs:
    """Copies the logs of all containers for which `follow` was called, until `finish`."""

    def __init__(self) -> None:
        self._followed: dict[str, tuple[Path, Path]] = {}
        self._seen: dict[str, tuple[int, int]] = {}

    def follow(self, container_id: str, source: str, target: str) -> None:
        """Starts to copy from Docker's file to the kubelet's. Does nothing if one of them has no path."""
        if source and target:
            self._followed[container_id] = Path(source), Path(target)

    async def finish(self, container_id: str) -> None:
        """Copies the rest of an ended container's log, and lets other requests run after each chunk."""
        while container_id in self._followed and not self._copy(container_id):
            await asyncio.sleep(0)
        self._followed.pop(container_id, None)
        self._seen.pop(container_id, None)

    async def run(self) -> None:
        """Copies one chunk of each changed log in turn, so that a container that writes much delays no request."""
        is_complete = True
        while True:
            await asyncio.sleep(POLL_S if is_complete else 0)
            is_complete = True
            for container_id in list(self._followed):
                if container_id in self._followed and self._has_changed(container_id):
                    if not self._copy(container_id):
                        is_complete = False
                        del self._seen[container_id]
                    await asyncio.sleep(0)

    def _has_changed(self, container_id: str) -> bool:
        try:
            status = os.stat(self._followed[container_id][0])
        except FileNotFoundError:
            return False
        seen, self._seen[container_id] = self._seen.get(container_id), (status.st_ino, status.st_size)
        return seen != self._seen[container_id]

    def _copy(self, container_id: str) -> bool:
        """Copies one chunk. Returns false if more can follow."""
        source, target = self._followed[container_id]
        try:
            return copy_log(source, target, CHUNK_BYTES)
        except OSError as error:
            log.warning("the log of container %s was not copied: %s", container_id, error)
            return True


def copy_log(source: Path, target: Path, bytes_max: float = math.inf) -> bool:
    """Appends to `target` what `source` and its rotated predecessor contain and was not copied yet.

    Returns false if it has stopped after about `bytes_max` of one file.
    """
    # If Docker rotates the file between the two steps, both streams are of the same file, and nothing is lost.
    with suppress(FileNotFoundError), source.open("rb") as latest:
        with suppress(FileNotFoundError), Path(f"{source}.1").open("rb") as rotated:
            if not _copy_rest(rotated, target, bytes_max):
                return False
        return _copy_rest(latest, target, bytes_max)
    return True


def _copy_rest(stream: BinaryIO, target: Path, bytes_max: float) -> bool:
    try:
        position = int(os.getxattr(stream.fileno(), POSITION))
    except OSError:
        position = 0
    start, rest = stream.seek(position), b""
    while data := stream.read(CHUNK_BYTES):
        complete, newline, rest = (rest + data).rpartition(b"\n")
        if newline:
            open_target(target, convert(complete.split(b"\n")))
            position += len(complete) + 1
            os.setxattr(stream.fileno(), POSITION, str(position).encode())
            if stream.tell() - start >= bytes_max:
                return False
    return True


def open_target(target: Path, data: bytes = b"") -> None:
    """Appends to the kubelet's file. Creates it if the kubelet has renamed it to rotate it. Follows no link."""
    descriptor = os.open(target, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o640)
    with os.fdopen(descriptor, "wb") as stream:
        stream.write(data)


def convert(lines: list[bytes]) -> bytes:
    """Converts Docker's records. Docker splits lines of more than 16 KiB, and only the last part has a newline."""
    records = []
    for line in lines:
        try:
            record = orjson.loads(line)
        except orjson.JSONDecodeError:
            log.warning("skipping a damaged record of Docker's log")  # a full disk leaves half a record
            continue
        text: str = record["log"]
        tag = "F" if text.endswith("\n") else "P"
        records.append(f"{record['time']} {record['stream']} {tag} {text.removesuffix(chr(10))}\n")
    return "".join(records).encode()
