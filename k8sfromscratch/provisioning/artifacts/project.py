"""Reads the code that runs on the machines from the installed package, which is a checkout or came from a wheel.

The machines get the layers up to `embedded`. The layers above it run only on the control host, so a change in them
restarts no service. The contract "Layers" in pyproject.toml ensures that no lower layer imports them.
"""

import hashlib
import os
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from k8sfromscratch.provisioning.paths import PACKAGE

HOST_ONLY = frozenset(
    {
        "cli",
        "command_options.py",
        "tools",
        "deploy.py",
        "tasks.py",
        "roles",
        "templates",
        "images",
        "provisioning",
        "machine_tool",
        "Vagrantfile",
    }
)


@dataclass(frozen=True)
class Project:
    """`files` contains the content of each file by its path below site-packages, in sorted order."""

    files: dict[str, bytes]

    @cached_property
    def hash(self) -> str:
        """Identifies the files. It is the same for a checkout and for the wheel that was built from it."""
        digest = hashlib.sha256()
        for name, content in self.files.items():
            digest.update(f"{name}\0{len(content)}\0".encode())
            digest.update(content)
        return digest.hexdigest()[:16]


def read_project(package: Path = PACKAGE) -> Project:
    files: dict[str, bytes] = {}
    for directory, subdirectories, names in os.walk(package):
        left_out = HOST_ONLY if directory == str(package) else ()
        subdirectories[:] = [name for name in subdirectories if name not in left_out and _is_source(name)]
        prefix = Path(directory).relative_to(package.parent).as_posix()
        files |= {
            f"{prefix}/{name}": Path(directory, name).read_bytes()
            for name in names
            if name not in left_out and _is_source(name)
        }
    return Project(dict(sorted(files.items())))


def _is_source(name: str) -> bool:
    """Returns False for the files of Python, editors and file managers."""
    return name != "__pycache__" and not name.startswith((".", "#")) and not name.endswith(("~", ".pyc", ".tmp"))
