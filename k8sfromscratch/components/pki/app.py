"""Creates missing certificates and keys, and renews those that expire or no longer match the specification.

Valid files do not change. A renewed CA keeps its key, so that certificates that it signed stay valid. A CA certificate
without a key, from an external CA, is allowed as long as nothing must be signed. Other certificates keep their key
if they only expire or are missing, and get a new one if their contents change.

The key of a CA or of a key pair is never replaced. If it does not match its public half, no file is written.
"""

import base64
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.config import AuthoritySpec, CertificateSpec, KeyPairSpec, PkiSpec, RandomKeySpec
from k8sfromscratch.core.lifecycle.renewal import CLOCK_SKEW
from k8sfromscratch.linux.file_locks import hold_lock


@dataclass(frozen=True, slots=True)
class Change:
    """A file that was created or replaced. `path` is relative to the directory."""

    path: str
    reason: str


def ensure(directory: Path, spec: PkiSpec, now: datetime, *, dry_run: bool = False) -> list[Change]:
    """Creates and renews the files.

    Returns the changes in order. With `dry_run`, returns the changes without writing them.

    Concurrent calls wait for each other. Raises PkiError before it writes any file.
    """
    work = _Updater(directory, now)
    with lock_directory(directory, dry_run=dry_run):
        for authority in spec.authorities:
            work.authority(authority)
        for certificate in spec.certificates:
            work.certificate(certificate)
        for pair in spec.key_pairs:
            work.key_pair(pair)
        for secret in spec.random_keys:
            work.random_key(secret)
        for path, data, mode in () if dry_run else work.writes:
            pki.write(path, data, mode)
    return work.changes


@dataclass(slots=True)
class _Updater:
    directory: Path
    now: datetime
    changes: list[Change] = field(default_factory=list)
    writes: list[tuple[Path, bytes, int]] = field(default_factory=list)
    """Path, content and mode of the files to write, in order."""
    _authorities: dict[str, tuple[x509.Certificate, pki.PrivateKey | None]] = field(default_factory=dict)

    def authority(self, entry: AuthoritySpec) -> None:
        certificate, key = self._read(entry.name)
        wanted = pki.Spec(
            _select_name(entry, certificate),
            usages=(),
            ca=True,
            validity=timedelta(days=entry.validity_days),
            renew_before=timedelta(days=entry.renew_before_days),
        )
        if certificate is not None:
            if key is not None and key.public_key() != certificate.public_key():
                raise self._build_mismatch(f"{entry.name}.key", f"{entry.name}.crt")
            reason = pki.needs_renewal(certificate, self.now, wanted)
            if reason is None:
                self._authorities[entry.name] = (certificate, key)
                return
            if key is None:
                raise pki.PkiError(
                    f"{entry.name}.crt must be renewed ({reason}), but its key {entry.name}.key is missing"
                )
        else:
            reason = "missing"
        if key is None:
            key = pki.make_key(entry.algorithm)
            self._write(f"{entry.name}.key", pki.key_pem(key), pki.KEY_MODE, "missing")
        certificate = pki.issue(wanted, key, None, self.now)
        self._write(f"{entry.name}.crt", pki.certificate_pem(certificate), pki.CERT_MODE, reason)
        self._authorities[entry.name] = (certificate, key)

    def certificate(self, entry: CertificateSpec) -> None:
        wanted = pki.Spec(
            entry.common_name,
            entry.organizations,
            entry.dns_names,
            entry.ip_addresses,
            entry.usages,
            validity=timedelta(days=entry.validity_days),
            renew_before=timedelta(days=entry.renew_before_days),
        )
        issuer, issuer_key = self._authorities[entry.authority]
        certificate, key = self._read(entry.name)
        reason: str | None = "missing"
        if certificate is not None:
            reason = (
                pki.needs_renewal(certificate, self.now, wanted, key=key, issuer=issuer)
                if key is not None
                else "its key is missing"
            )
            if reason is None and certificate.not_valid_after_utc > self.now + wanted.validity + CLOCK_SKEW:
                reason = f"{pki.EXPIRES} {certificate.not_valid_after_utc:%Y-%m-%dT%H:%M:%SZ}, later than wanted"
        if reason is None:
            return
        if issuer_key is None:
            raise pki.PkiError(
                f"{entry.name}.crt must be made ({reason}), but the key of its authority, {entry.authority}.key, is not"
                " here"
            )
        if key is None or not (certificate is None or reason.startswith(pki.EXPIRES)):
            key = pki.make_key(entry.algorithm)
            # The key is written first. If the second write fails, the files do not match, and the next run creates both
            # again.
            self._write(f"{entry.name}.key", pki.key_pem(key), pki.KEY_MODE, reason)
        certificate = pki.issue(wanted, key, pki.Authority(issuer, issuer_key), self.now)
        self._write(f"{entry.name}.crt", pki.certificate_pem(certificate), pki.CERT_MODE, reason)

    def key_pair(self, entry: KeyPairSpec) -> None:
        key = pki.read_key(self.directory / f"{entry.name}.key")
        public = self.directory / f"{entry.name}.pub"
        if key is None:
            if public.exists():
                raise pki.PkiError(
                    f"{public} exists, but its key {entry.name}.key is missing: restore it from a backup"
                )
            key = pki.make_key(entry.algorithm)
            self._write(f"{entry.name}.key", pki.key_pem(key), pki.KEY_MODE, "missing")
        if not public.exists():
            self._write(f"{entry.name}.pub", pki.public_key_pem(key), pki.CERT_MODE, "missing")
        elif public.read_bytes().split() != pki.public_key_pem(key).split():
            raise self._build_mismatch(f"{entry.name}.key", public.name)

    def random_key(self, entry: RandomKeySpec) -> None:
        """Creates the key if it is missing. Never replaces it, since data that is encrypted with it would be lost."""
        if not (self.directory / f"{entry.name}.secret").exists():
            self._write(
                f"{entry.name}.secret",
                base64.b64encode(os.urandom(entry.length_bytes)) + b"\n",
                pki.KEY_MODE,
                "missing",
            )

    def _build_mismatch(self, private: str, public: str) -> pki.PkiError:
        return pki.PkiError(
            f"{self.directory / private} is not the key of {public}: restore both from a backup of the directory"
        )

    def _read(self, name: str) -> tuple[x509.Certificate | None, pki.PrivateKey | None]:
        return pki.read_certificate(self.directory / f"{name}.crt"), pki.read_key(self.directory / f"{name}.key")

    def _write(self, relative: str, data: bytes, mode: int, reason: str) -> None:
        self.writes.append((self.directory / relative, data, mode))
        self.changes.append(Change(relative, reason))


def read_authority(files: Mapping[str, str], name: str) -> pki.Authority:
    """Returns the CA `name` from the contents of its two files. Raises PkiError."""
    try:
        certificate = x509.load_pem_x509_certificate(files[f"{name}.crt"].encode())
        return pki.Authority(certificate, pki.parse_key(files[f"{name}.key"].encode(), f"{name}.key"))
    except (KeyError, ValueError) as error:
        raise pki.PkiError(f"the certificate or the key of the CA {name} is missing or damaged") from error


def _select_name(entry: AuthoritySpec, present: x509.Certificate | None) -> str:
    """Returns the common name of a CA. One that a rotation has created keeps its suffix `@NUMBER`."""
    name = present.subject.rfc4514_string().removeprefix("CN=") if present else ""
    return name if name.startswith(f"{entry.common_name}@") else entry.common_name


@contextmanager
def lock_directory(directory: Path, *, dry_run: bool = False) -> Iterator[None]:
    """Waits until no other process changes the keys in the directory. Creates it, except in a dry run."""
    if dry_run and not directory.exists():
        yield
        return
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    handle = os.open(directory, os.O_RDONLY)
    try:
        with hold_lock(handle):  # in a deployment, gevent postpones `close`
            yield
    finally:
        os.close(handle)
