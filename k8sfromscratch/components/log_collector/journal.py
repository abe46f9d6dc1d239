"""Reads the journal of the machine with journalctl, which continues after the last saved cursor."""

import asyncio
import json
import logging

from k8sfromscratch.components.log_collector.decisions.records import LogEntry, parse_journal_entry
from k8sfromscratch.components.log_collector.positions import Positions

log = logging.getLogger(__name__)

LOG_ID = "journal"
WAITING_MAX = 1000
"""Entries that are read before the store has accepted the earlier ones."""
_LINE_BYTES_MAX = 16 * 1024 * 1024
RESTART_S = 5.0


class Journal:
    def __init__(self, positions: Positions, node: str) -> None:
        self._positions, self._node = positions, node
        self._waiting: asyncio.Queue[tuple[str, LogEntry]] = asyncio.Queue(WAITING_MAX)
        self._cursor = self._read_cursor = positions.get_cursor(LOG_ID)
        self._latest = ""

    async def run(self) -> None:
        """Runs journalctl until canceled, and starts it again if it ends."""
        while True:
            try:
                await self._follow()
                log.warning("journalctl has ended and starts again")
            except FileNotFoundError:
                log.warning("this machine has no journalctl, so its journal is not sent")
                return
            await asyncio.sleep(RESTART_S)

    def read(self, count_max: int) -> list[LogEntry]:
        records: list[LogEntry] = []
        while len(records) < count_max and not self._waiting.empty():
            self._read_cursor, record = self._waiting.get_nowait()
            records.append(record)
        return records

    def commit(self) -> None:
        if self._cursor != self._read_cursor:
            self._cursor = self._read_cursor
            self._positions.set(LOG_ID, self._cursor)

    async def _follow(self) -> None:
        # Without a cursor, it begins with the start of the machine. A cursor whose entry was deleted leads to the next one.
        start = f"--after-cursor={self._last_cursor()}" if self._last_cursor() else "--boot"
        process = await asyncio.create_subprocess_exec(
            *("journalctl", "--output=json", "--all", "--follow", "--lines=all", start),
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
            limit=_LINE_BYTES_MAX,
        )
        assert process.stdout is not None
        try:
            async for line in process.stdout:
                entry = json.loads(line)
                cursor = str(entry["__CURSOR"])
                await self._waiting.put((cursor, parse_journal_entry(entry, self._node)))
                self._latest = cursor
        finally:
            if process.returncode is None:
                process.kill()
            await process.wait()

    def _last_cursor(self) -> str:
        """Returns the cursor of the last entry that journalctl has returned, in this process or before."""
        return self._latest or self._cursor
