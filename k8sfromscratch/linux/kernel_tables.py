"""Reads tables in /proc that contain names which containers choose, such as those of directories and interfaces."""

import os
from pathlib import Path


def read_lines(path: str) -> list[str]:
    """Returns the lines that are not empty. Raises OSError.

    A name can contain bytes that are not UTF-8, and characters at which `read_text` or `splitlines` would end a line.
    """
    return [line for line in os.fsdecode(Path(path).read_bytes()).split("\n") if line]
