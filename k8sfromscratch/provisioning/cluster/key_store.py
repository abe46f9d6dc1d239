"""The control host's `pki` directory during one run. A dry run works on a temporary copy of it.

`components.pki` creates missing and renews expiring certificates in it. It changes no other file, so machines see only
real changes. All methods raise StepFailed.
"""

import json
import shutil
import tempfile
import weakref
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Literal, TypeVar

from k8sfromscratch.core.lifecycle.keys import SPEC, Files, KeySet
from k8sfromscratch.provisioning.cluster.key_directory import (
    ensure_certificates,
    install_key_set,
    read_key_set,
    record_changes,
    retire_certificate,
)
from k8sfromscratch.provisioning.cluster.report import Report
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, StepFailed
from k8sfromscratch.provisioning.model.decisions.people import People, read_people
from k8sfromscratch.provisioning.model.fingerprints import read_fingerprints
from k8sfromscratch.provisioning.permissions import make_private, write_private
from k8sfromscratch.provisioning.plan import THIS_HOST, Change

T = TypeVar("T")


def read_record(keys: KeySet | None, read: Callable[[Files], T]) -> T:
    """Parses a record among the keys with a function that raises ValueError. Raises StepFailed."""
    try:
        return read(keys.files if keys else {})
    except ValueError as error:
        raise StepFailed(
            f"{error}: upgrade this host, or delete the file and take over again", code=Code.KEYS_DAMAGED
        ) from error


def parse_people(keys: KeySet | None) -> People:
    return read_record(keys, read_people)


class KeyStore:
    def __init__(self, directory: Path, report: Report, use: Literal["real", "copy", "empty"]) -> None:
        self.directory = directory
        self._report = report
        self._use = use
        self._ensured: KeySet | None = None

    @cached_property
    def place(self) -> Path:
        """The directory that this run reads and writes."""
        if self._use == "real":
            return self.directory
        temporary = Path(tempfile.mkdtemp(prefix="kfs-plan-"))
        weakref.finalize(self, shutil.rmtree, temporary, ignore_errors=True)
        if self._use == "copy" and self.directory.exists():
            shutil.copytree(self.directory, temporary / "pki")
        return temporary / "pki"

    @contextmanager
    def _converting_errors(self) -> Iterator[None]:
        try:
            yield
        except ProvisioningError as error:
            raise StepFailed(str(error).replace(str(self.place), str(self.directory))) from error
        except OSError as error:
            raise StepFailed(
                f"the cluster's keys cannot be read or written: {error}: deploy as their owner", code=Code.KEYS_DAMAGED
            ) from error

    def read(self) -> KeySet | None:
        """Returns the keys as they are, or None."""
        with self._converting_errors():
            return read_key_set(self.place)

    def read_people(self) -> People:
        return parse_people(self.read())

    def read_fingerprints(self) -> dict[str, str]:
        with self._converting_errors():
            return read_fingerprints(self.place)

    def read_last_deployment(self) -> tuple[frozenset[str], dict[str, frozenset[str]]]:
        """Returns the names of the masters, and the addresses of all nodes by name, that the certificates were last
        created for. Both are empty if that is unknown.
        """
        with self._converting_errors():
            try:
                certificates = json.loads((self.place / SPEC).read_text())["certificates"]
            except (FileNotFoundError, ValueError):  # the deployment writes the file again
                return frozenset(), {}

        def list_addresses(prefix: str) -> dict[str, frozenset[str]]:
            return {
                certificate["name"].removeprefix(prefix): frozenset(certificate["ip_addresses"]) - {"127.0.0.1"}
                for certificate in certificates
                if certificate["name"].startswith(prefix) and "ip_addresses" in certificate
            }

        return frozenset(list_addresses("etcd/peer-")), list_addresses("kubelet-server-")

    def ensure(self, spec: str, others: Mapping[str, Callable[[], str]] | None = None) -> KeySet:
        """Creates the keys and certificates of a specification (JSON) once in each run, and the missing `others`."""
        if self._ensured is None:
            with self._converting_errors():
                self._ensured = self._create(spec, others or {})
        return self._ensured

    def _create(self, spec: str, others: Mapping[str, Callable[[], str]]) -> KeySet:
        place = self.place
        read_key_set(place)  # completes an interrupted change
        existing = set(place.rglob("*"))
        reasons = ensure_certificates(place, spec)
        for name in (name for name in others if place / name not in existing):
            write_private(place / name, others[name]())
            reasons[name] = "it is missing"
        if self._use != "empty":
            for path, reason in reasons.items():
                action = "update" if place / path in existing else "create"
                self._report.changes[None].append(Change(THIS_HOST, action, str(self.directory / path), reason))
        write_private(place / SPEC, spec)
        keys = record_changes(place)
        make_private([place.resolve(), *(path for path in place.rglob("*") if path.suffix not in (".crt", ".pub"))])
        return keys

    def replace(self, keys: KeySet) -> None:
        with self._converting_errors():
            install_key_set(self.place, keys)
        self._ensured = None

    def retire(self, certificate: str) -> None:
        """Lets `ensure` issue this certificate again, with a new key."""
        with self._converting_errors():
            retire_certificate(self.place, certificate)
        self._ensured = None

    def record(self, files: dict[str, str]) -> KeySet:
        """Writes files. Returns the keys with all changes since the last call, under a new revision."""
        with self._converting_errors():
            for name, text in files.items():
                write_private(self.place / name, text)
            return record_changes(self.place)
