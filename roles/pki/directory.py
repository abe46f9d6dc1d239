"""The control host's `pki` directory during one run. A dry run works on a temporary copy of it, and a rehearsal
on an empty one.
"""

import atexit
import shutil
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.core.lifecycle.keys import SPEC, KeySet
from k8sfromscratch.provisioning.errors import LabError
from k8sfromscratch.provisioning.keys import ensure_certificates, install_key_set, read_key_set, record_changes
from k8sfromscratch.provisioning.permissions import make_private, write_private
from k8sfromscratch.roles.lib.cluster import is_rehearsal
from k8sfromscratch.roles.lib.plan import THIS_HOST, announce, is_dry_run, is_reported

_LOCK = threading.Lock()


@cache
def locate(directory: str) -> Path:
    """Returns the directory that this run reads and writes in place of `directory`. Raises OSError."""
    if not (is_dry_run() or is_rehearsal()):
        return Path(directory)
    temporary = tempfile.mkdtemp(prefix="kfs-plan-")
    atexit.register(shutil.rmtree, temporary, ignore_errors=True)
    if Path(directory).exists() and not is_rehearsal():
        shutil.copytree(directory, Path(temporary, "pki"))
    return Path(temporary, "pki")


def read_keys(directory: str) -> KeySet | None:
    """Returns the keys as they are, or None. Raises PyinfraError."""
    with _report_errors():
        return read_key_set(locate(directory))


def ensure_keys(directory: str, spec: str) -> KeySet:
    """Creates the keys and certificates of a specification (JSON) once in each run. Raises PyinfraError."""
    with _LOCK, _report_errors():
        return _ensure(directory, spec)


def replace_keys(directory: str, keys: KeySet) -> None:
    """Raises PyinfraError."""
    with _LOCK, _report_errors():
        install_key_set(locate(directory), keys)
        _ensure.cache_clear()


@cache
def _ensure(directory: str, spec: str) -> KeySet:
    place = locate(directory)
    read_key_set(place)  # completes an interrupted change
    existing = set(place.rglob("*"))
    try:
        reasons = ensure_certificates(place, spec)
    except LabError as error:
        raise PyinfraError(str(error).replace(str(place), directory)) from error
    for path, reason in reasons.items() if is_reported() and not is_rehearsal() else ():
        file = Path(directory, path)
        announce("update" if place / path in existing else "create", str(file), reason, machine=THIS_HOST)
    write_private(place / SPEC, spec)
    keys = record_changes(place)
    make_private([place.resolve(), *(path for path in place.rglob("*") if path.suffix not in (".crt", ".pub"))])
    return keys


@contextmanager
def _report_errors() -> Iterator[None]:
    try:
        yield
    except LabError as error:
        raise PyinfraError(str(error)) from error
    except OSError as error:
        raise PyinfraError(f"the cluster's keys cannot be read or written: {error}: deploy as their owner") from error
