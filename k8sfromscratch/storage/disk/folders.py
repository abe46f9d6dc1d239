"""Makes file names durable: after a power failure, a synced file is only found if its directory was synced, too."""

import os
from pathlib import Path


def sync_folders(*folders: Path) -> None:
    """Syncs directories, so that created, renamed and removed entries survive a power failure. Raises OSError."""
    for each in folders:
        descriptor = os.open(each, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
