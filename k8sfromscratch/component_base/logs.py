"""Logging to standard error, one line for each record. Under systemd, each line starts with the priority that the
journal reads (sd-daemon's `<N>`).
"""

import logging
import os
import sys

_PRIORITY = {logging.DEBUG: 7, logging.INFO: 6, logging.WARNING: 4, logging.ERROR: 3, logging.CRITICAL: 2}


class _Line(logging.Formatter):
    def __init__(self, journal: bool) -> None:
        super().__init__(
            "%(levelname).1s %(name)s: %(message)s" if journal else "%(asctime)s %(levelname).1s %(name)s: %(message)s"
        )
        self._journal = journal

    def format(self, record: logging.LogRecord) -> str:
        record.name = record.name.removeprefix("k8sfromscratch.")
        text = super().format(record)
        if not self._journal:
            return text
        return "\n".join(f"<{_PRIORITY.get(record.levelno, 6)}>{line}" for line in text.splitlines())


def setup(level: str = "INFO") -> None:
    """Configures logging for a process of its own. Programs that embed components configure logging themselves."""
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(_Line(journal="JOURNAL_STREAM" in os.environ))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(os.environ.get("KFS_LOG_LEVEL", level).upper())
    logging.getLogger("aiohttp").setLevel(logging.WARNING)
    logging.getLogger("asyncio").setLevel(logging.WARNING)
