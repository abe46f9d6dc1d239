"""The positions up to which the store has accepted each log. They survive restarts in a file."""

import json
import logging
from pathlib import Path

from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)


class Positions:
    """Maps a log to its position: a file to a number of bytes, the journal to its cursor."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._known: dict[str, int | str] = {}
        self._saved = b""
        try:
            self._known = json.loads(file.read_bytes())
        except FileNotFoundError:
            pass
        except ValueError as error:
            log.error("%s is damaged, so all logs are sent again: %s", file, error)

    def get_offset(self, log_id: str) -> int:
        value = self._known.get(log_id, 0)
        return value if isinstance(value, int) else 0

    def get_cursor(self, log_id: str) -> str:
        value = self._known.get(log_id, "")
        return value if isinstance(value, str) else ""

    def set(self, log_id: str, position: int | str) -> None:
        self._known[log_id] = position

    def remove(self, log_id: str) -> None:
        """Removes a log that no longer exists."""
        self._known.pop(log_id, None)

    def save(self) -> None:
        """Replaces the file, if a position has changed. A power failure leaves the old or the new file."""
        content = json.dumps(self._known, sort_keys=True).encode()
        if content == self._saved:
            return
        self._file.parent.mkdir(parents=True, exist_ok=True)
        replace_file(self._file, content)
        self._saved = content
