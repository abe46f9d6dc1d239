"""Lets Python programs run as if this host were a Mac. `sitecustomize` hides what only Linux has."""

import os
from pathlib import Path

TMPDIR_CHARS = 49
"""The length of the temporary directory on macOS, which leaves little room in the path of a Unix socket."""


def build_variables(temporary: Path) -> dict[str, str]:
    """Returns the variables for such a program and its children. `temporary` is a directory with a short path."""
    folder = Path(f"{temporary}/".ljust(TMPDIR_CHARS, "T"))
    folder.mkdir(exist_ok=True)
    path = os.pathsep.join(filter(None, (str(Path(__file__).parent), os.environ.get("PYTHONPATH"))))
    return {"PYTHONPATH": path, "TMPDIR": str(folder)}
