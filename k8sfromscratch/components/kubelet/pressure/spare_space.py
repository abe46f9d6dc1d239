"""Keeps a file of spare disk space, so that pods can end on a full disk.

containerd 1.6 reports a killed container as running until it can write its status. The pod then stays, and so does the
claim that has filled the disk. The file shrinks in steps, because a container that still runs uses each freed block.
"""

import logging
import os
import shutil
from pathlib import Path

log = logging.getLogger(__name__)

SPARE_BYTES, STEP_BYTES = 16 * 1024**2, 256 * 1024
"""With one step for each check of the eviction manager, the file lasts for ten minutes."""
ROOMY_BYTES = 8 * SPARE_BYTES
"""The free space above which the file grows again."""


def adjust_spare_space(folder: Path, *, has_ending_pods: bool) -> None:
    """Fills the file if the disk has room, or frees one step if pods must end on a full disk. Logs errors."""
    file = folder / "spare-space"
    try:
        free_bytes, size_bytes = shutil.disk_usage(folder).free, file.stat().st_size if file.exists() else 0
        if free_bytes > ROOMY_BYTES and size_bytes < SPARE_BYTES:
            with os.fdopen(os.open(file, os.O_RDWR | os.O_CREAT, 0o600), "r+b") as stream:
                os.posix_fallocate(stream.fileno(), 0, SPARE_BYTES)
        elif free_bytes < STEP_BYTES and size_bytes and has_ending_pods:
            log.info("the disk is full: shortening %s, so that pods can end", file)
            os.truncate(file, max(size_bytes - STEP_BYTES, 0))
    except OSError as error:
        log.warning("cannot resize %s: %s", file, error.strerror)
