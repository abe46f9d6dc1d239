"""The audit log as a file: a line of JSON for each event, rotated by size.

    audit.log                                  events are appended here
    audit-2026-01-02T03-04-05.678.log          a full file, renamed at that time (UTC); deleted by age and by number

The file names and the limits are those of lumberjack, which upstream uses. The apiserver writes each event before it
sends the response. Several workers can share the file: each appends whole lines, and notices if another one has renamed it.
"""

import asyncio
import logging
import os
import re
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.linux.file_locks import hold_lock

log = logging.getLogger(__name__)

MB = 1024 * 1024
MODE = 0o600
PRUNE_EVERY_S = 3600.0
_STAMP = "%Y-%m-%dT%H-%M-%S"


class LogFile:
    """Writes audit events to a file. Implements `auditor.Backend`."""

    name = "log"

    def __init__(
        self, path: str, clock: Clock, *, size_max_mb: int = 0, age_max_days: int = 0, backups_max: int = 0
    ) -> None:
        """Opens the file. If `path` is "-", events are written to the standard output. Raises Fatal.

        A limit of 0 means 100 MB for the size, and no limit for the age and the number of backups.
        """
        self._path = None if path == "-" else Path(path)
        self._clock = clock
        self._size_max = (size_max_mb or 100) * MB
        self._age_max, self._backups_max = timedelta(days=age_max_days), backups_max
        try:
            self._file = sys.stdout.fileno() if self._path is None else self._open(self._path)
        except OSError as error:
            raise Fatal(f"the audit log {path} cannot be written: {error.strerror}") from error

    def write(self, event: bytes) -> None:
        if self._path is not None:
            size = self._measure(self._path)
            if size is None or (size and size + len(event) >= self._size_max):
                self._rotate(self._path)
        line = memoryview(event + b"\n")
        while line:
            line = line[os.write(self._file, line) :]

    async def run(self) -> None:
        """Deletes old backups periodically, even if no events are written."""
        while True:
            self.prune()
            await asyncio.sleep(PRUNE_EVERY_S)

    async def close(self) -> None:
        if self._path is not None:
            os.close(self._file)

    def prune(self) -> None:
        """Deletes the backups that exceed the limits of age and number."""
        if self._path is None:
            return
        for path in surplus(
            sorted(self._path.parent.glob(f"{self._path.stem}-*{self._path.suffix}")),
            self._path,
            self._clock.now(),
            self._age_max,
            self._backups_max,
        ):
            try:
                path.unlink(missing_ok=True)
            except OSError as error:
                log.warning("the old audit log %s cannot be deleted: %s", path, error.strerror)

    def _open(self, path: Path) -> int:
        path.parent.mkdir(parents=True, exist_ok=True)
        file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, MODE)
        self._opened = os.fstat(file)
        return file

    def _measure(self, path: Path) -> int | None:
        """Returns the size in bytes, or None if the open file no longer has this name."""
        try:
            status = path.stat()
        except FileNotFoundError:
            return None
        return status.st_size if os.path.samestat(status, self._opened) else None

    def _rotate(self, path: Path) -> None:
        now = self._clock.now().astimezone(UTC)
        backup = path.with_name(f"{path.stem}-{now.strftime(_STAMP)}.{now.microsecond // 1000:03d}{path.suffix}")
        with hold_lock(self._file):
            if self._measure(path) is not None:
                path.rename(backup)
        full, self._file = self._file, self._open(path)
        os.close(full)
        self.prune()


def surplus(backups: list[Path], path: Path, now: datetime, age_max: timedelta, backups_max: int) -> list[Path]:
    """Returns the backups of `path` that exceed the limits. 0 means no limit."""
    name = re.compile(re.escape(path.stem) + r"-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d)\.\d{3}" + re.escape(path.suffix))
    dated = sorted(((found[1], each) for each in backups if (found := name.fullmatch(each.name))), reverse=True)
    return [
        each
        for place, (stamp, each) in enumerate(dated)
        if (backups_max and place >= backups_max)
        or (age_max and now - datetime.strptime(stamp, _STAMP).replace(tzinfo=UTC) > age_max)
    ]
