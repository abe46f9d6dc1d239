"""The directories of the control host: the project's files, the cache, and the state of clusters."""

import json
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

PACKAGE = Path(__file__).resolve().parents[1]
ROOT = PACKAGE.parent
"""The project's checkout, or the directory in which pip has installed the package."""
IS_CHECKOUT = (ROOT / "hatch_build.py").exists()


def _find_user_directory(variable: str, default: str) -> Path:
    """Returns our folder in a directory of the XDG Base Directory Specification, which ignores relative paths."""
    named = Path(os.environ.get(variable, ""))
    return (named if named.is_absolute() else Path.home() / default) / "k8sfromscratch"


CACHE_DIR = Path(
    os.environ.get("KFS_CACHE_DIR")
    or (ROOT / ".cache" if IS_CHECKOUT else _find_user_directory("XDG_CACHE_HOME", ".cache"))
).absolute()
"""Directory of everything that can be built again: node image, wheels, and container images. Names contain a hash of
the sources.
"""
SHIPPED = CACHE_DIR / "shipped"
"""Archives that are sent to the machines."""

STATE_DIR = Path(os.environ.get("KFS_STATE_DIR") or _find_user_directory("XDG_STATE_HOME", ".local/state")).absolute()
CLUSTERS_DIR = STATE_DIR / "clusters"
"""Contains a directory for each cluster, with its keys and its kubeconfig."""
BACKUP_KEYS_DIR = STATE_DIR / "backup-keys"
SNAPSHOTS_DIR = STATE_DIR / "snapshots"

_VARIABLE = r"\$[A-Za-z_]\w*|\$\{[^}]*\}|\$\([^)]*\)|%[A-Za-z_]\w{2,}%"
_bases: ContextVar[tuple[Path, ...]] = ContextVar("bases", default=())


@contextmanager
def paths_relative_to(*directories: Path) -> Iterator[None]:
    """Sets the directories in which `resolve_path` searches."""
    token = _bases.set(directories)
    try:
        yield
    finally:
        _bases.reset(token)


def resolve_path(text: str, *, allows_variables: bool = False) -> Path:
    """Returns the absolute path for a path in a cluster file: the first one that exists below the directories of
    `paths_relative_to`, or the one below the first directory. The default is the working directory.

    Raises ValueError for a variable, unless the path exists with this very name or `allows_variables` is set.
    """
    try:
        path = Path(text).expanduser()
    except RuntimeError:
        raise ValueError(f"{text} names the home directory of an unknown user") from None
    candidates = [(base / path).absolute() for base in _bases.get() or (Path(),)]
    if found := next(filter(os.path.exists, candidates), None):
        return found
    if not allows_variables:
        refuse_variable(text)
    return candidates[0]


def refuse_variable(path: str) -> None:
    """Raises ValueError if the path seems to contain a variable of a shell. Nothing would expand it."""
    if variable := re.search(_VARIABLE, path):
        raise ValueError(
            f"a path cannot contain a variable such as {variable[0]}: write the path itself, or ~/ for your home directory"
        )


def read_user_text(path: Path | str) -> str:
    """Returns the text of a file that the user has saved, in any encoding that YAML and JSON allow.

    Raises OSError and ValueError.
    """
    return decode_user_text(Path(path).read_bytes(), path)


def decode_user_text(content: bytes, path: Path | str) -> str:
    """Raises ValueError, which names `path`."""
    try:
        return content.decode(json.detect_encoding(content)).replace("\r\n", "\n")
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        raise ValueError(f"{path}:{line}: the file is neither UTF-8 nor UTF-16: save it as UTF-8") from None
