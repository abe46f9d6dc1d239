"""The files of a container's volume, and their copy on this computer."""

from collections.abc import Mapping
from pathlib import Path

Files = Mapping[str, tuple[bytes, int]]
"""Content and mode by relative path. The path is empty if the mount is a single file."""


def write_files(path: Path, files: Files) -> None:
    """Writes the files at or below `path`, so that their owner can read them."""
    if "" not in files:
        path.mkdir(parents=True, exist_ok=True)
    for name, (content, mode) in files.items():
        file = path / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.unlink(missing_ok=True)
        file.write_bytes(content)
        file.chmod(mode & 0o777 | 0o400)
