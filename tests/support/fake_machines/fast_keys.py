"""Lets thousands of runs use the real code for the control host's keys, which takes most of the time of a run.

The same files and the same specification get the same certificates again, and nothing waits for the disk. JSON is not
indented, which only Python's slow encoder can do. A certificate is parsed and verified only once.
"""

import json
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import datetime
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch

import pytest

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.app import Change, ensure
from k8sfromscratch.components.pki.config import PkiSpec
from k8sfromscratch.core.lifecycle import keys as key_sets
from k8sfromscratch.core.lifecycle.keys import SPEC, KeySet
from k8sfromscratch.core.lifecycle.renewal import find_certificate
from k8sfromscratch.provisioning.cluster import key_directory as keys
from k8sfromscratch.provisioning.cluster import pki as certificates
from k8sfromscratch.provisioning.keys import rotation
from k8sfromscratch.provisioning.model import fingerprints

RSA_BITS = 1024
"""No token is signed here, and a key of the real size takes longer than a deployment."""
READ_BYTES = 65536
"""Nearly all files are smaller, so they need no system call for their size."""


def read_tree(directory: Path | str, prefix: str = "") -> dict[str, bytes]:
    """Returns the content of all files by their relative paths. `pathlib` takes five times as long."""
    found: dict[str, bytes] = {}
    with os.scandir(directory) as entries:
        for entry in entries:
            if entry.is_dir():
                found |= read_tree(entry.path, f"{prefix}{entry.name}/")
            else:
                found[prefix + entry.name] = _read_file(entry.path)
    return found


def _read_file(path: str) -> bytes:
    handle = os.open(path, os.O_RDONLY)
    content = os.read(handle, READ_BYTES)
    os.close(handle)
    return content if len(content) < READ_BYTES else Path(path).read_bytes()


def write_tree(directory: Path, wanted: Mapping[str, bytes], present: Mapping[str, bytes]) -> None:
    for name in present.keys() - wanted.keys():
        (directory / name).unlink()
    for name, content in wanted.items() - present.items():
        path = f"{directory}/{name}"
        if not os.path.isdir(folder := os.path.dirname(path)):
            os.makedirs(folder)
        with suppress(FileNotFoundError):
            os.unlink(path)
        handle = os.open(path, os.O_WRONLY | os.O_CREAT, 0o600)
        os.write(handle, content)
        os.close(handle)


_is_stored = cache(key_sets.is_stored)


@contextmanager
def reading_keys_once() -> Iterator[None]:
    """Reads a directory of keys again only after a call that renames or deletes a file, as each change of keys does."""
    read = cache(keys._read)

    def forgetting(change: Callable[..., None]) -> Callable[..., None]:
        def call(*arguments: object, **options: object) -> None:
            read.cache_clear()
            change(*arguments, **options)

        return call

    with pytest.MonkeyPatch.context() as patches:
        patches.setattr(keys, "_read", read)
        for name in ("replace", "rename", "unlink"):
            patches.setattr(os, name, forgetting(getattr(os, name)))
        yield


class FastKeys:
    def __init__(self) -> None:
        self._issued: dict[object, tuple[dict[str, bytes], list[Change]]] = {}
        self._successors: dict[tuple[int, str], dict[str, str]] = {}
        self._parse_key = cache(pki.parse_key)
        self._find_certificate = cache(find_certificate)
        self._list_public_keys = cache(fingerprints._list_public_keys)
        self._issuer_problem = cache(pki._issuer_problem)

    @contextmanager
    def use(self) -> Iterator[None]:
        fast_json = SimpleNamespace(dumps=_dump_unindented, loads=json.loads)
        with (
            patch.multiple(
                keys,
                ensure=self._ensure,
                _read_files=_read_files,
                find_certificate=self._find_certificate,
                is_stored=_is_stored,
            ),
            patch.object(fingerprints, "_list_public_keys", self._list_public_keys),
            patch.object(pki, "_issuer_problem", self._issuer_problem),
            patch.object(rotation, "create_successors", self._create_successors),
            patch.object(pki, "parse_key", lambda data, path: self._parse_key(data, os.path.basename(path))),
            patch.object(certificates, "json", _INDENTED_ONCE),
            patch.object(certificates.Pki, "_read", _read_certificate_file),
            patch.object(key_sets, "json", fast_json),
            patch.object(pki, "RSA_BITS", RSA_BITS),
            patch.object(os, "fsync", lambda _handle: None),
        ):
            yield

    def _ensure(self, directory: Path, spec: PkiSpec, now: datetime) -> list[Change]:
        directory.mkdir(parents=True, exist_ok=True)
        present = _read_keys(directory)
        known = (spec.model_dump_json(), frozenset(present.items()))
        if known not in self._issued:
            changes = ensure(directory, spec, now)
            self._issued[known] = (_read_keys(directory), changes)
            return changes
        write_tree(directory, self._issued[known][0], present)
        return self._issued[known][1]

    def _create_successors(self, present: KeySet, now: datetime) -> dict[str, str]:
        known = (present.step, present.files["ca.key"])
        if known not in self._successors:
            self._successors[known] = keys.create_successors(present, now)
        return self._successors[known]


def _dump_unindented(value: object, indent: int = 0, **options: Any) -> str:
    return json.dumps(value, **options)


@cache
def _indent(text: str, indent: int) -> str:
    return json.dumps(json.loads(text), indent=indent)


_INDENTED_ONCE = SimpleNamespace(dumps=lambda value, indent: _indent(json.dumps(value), indent))


def _read_certificate_file(owner: certificates.Pki, name: str) -> str:
    """The set of keys has all files but the certificates that can be issued again."""
    if name in owner.keys.files:
        return owner.keys.files[name]
    return _read_file(f"{owner._store.place}/{name}").decode()


def _read_keys(directory: Path) -> dict[str, bytes]:
    return {name: content for name, content in read_tree(directory).items() if name not in (SPEC, keys.STATE)}


def _read_files(directory: Path) -> dict[str, str]:
    return {
        name: text.decode() for name, text in read_tree(directory).items() if name not in (keys.STATE, keys.JOURNAL)
    }
