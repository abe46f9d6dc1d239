"""Reads and replaces the keys in the control host's `pki` directory, and creates new ones for a rotation.

`core.lifecycle.keys` describes the files. A change of several files is first written as one journal. If the process is
killed, the next reader completes the change, so no program sees the keys of two stages.
"""

import base64
import hashlib
import json
import os
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.pki.app import ensure, lock_directory, read_authority
from k8sfromscratch.components.pki.config import AUTHORITY_DAYS, PkiSpec
from k8sfromscratch.core.lifecycle.keys import (
    AUTHORITIES,
    CROSS_CERTIFICATES,
    ENCRYPTION_KEY,
    ENCRYPTION_KEY_NAME,
    RETIRED,
    SPEC,
    KeySet,
    archive_lost_keys,
    describe_key_set,
    format_key_set,
    hash_files,
    is_stored,
    parse_key_set,
)
from k8sfromscratch.core.lifecycle.renewal import LEFT_AT_RENEWAL, find_certificate, is_issued_by, replace_certificate
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.permissions import ensure_private_directory

STATE = "state.json"
JOURNAL = "journal.json"
CROSS_CERTIFICATES_MAX = 3
"""A client that never reloads its CA survives this number of rotations. Each one makes TLS handshakes longer."""
ENCRYPTION_KEY_BYTES = 32


def ensure_certificates(directory: Path, spec: str | bytes) -> dict[str, str]:
    """Creates and renews the files of a specification (JSON). Returns the reason for each, by its relative path.

    Raises ProvisioningError and OSError.
    """
    try:
        changes = ensure(directory, PkiSpec.model_validate_json(spec), datetime.now(UTC))
    except (pki.PkiError, ValueError) as error:
        raise ProvisioningError(
            f"creating the certificates failed: {directory}: {error}", code=Code.KEYS_DAMAGED
        ) from error
    return {change.path: change.reason for change in changes}


def read_key_set(directory: Path) -> KeySet | None:
    """Returns the keys, or None if the directory has no CA. Raises ProvisioningError and OSError."""
    if not directory.is_dir():
        return None
    with lock_directory(directory):
        return _read(directory)[0]


def record_changes(directory: Path) -> KeySet:
    """Returns the keys, with a higher revision if a file has changed since the last call. Raises ProvisioningError, OSError."""
    with lock_directory(directory):
        keys, recorded_hash = _read(directory)
        if keys is None:
            raise ProvisioningError(f"{directory} contains no CA: restore it from a backup", code=Code.KEYS_MISSING)
        if recorded_hash != hash_files(keys.files):
            keys = replace(keys, revision=keys.revision + 1)
            _write_state(directory, keys)
        return keys


def install_key_set(directory: Path, keys: KeySet) -> None:
    """Replaces the keys of the directory, and issues their certificates. Raises ProvisioningError and OSError.

    Keys that exist only in the directory move to its folder `retired`.
    """
    ensure_private_directory(directory)
    with lock_directory(directory):
        pki.write(directory / JOURNAL, format_key_set(keys).encode(), pki.KEY_MODE)
        _complete_journal(directory)
    issue_certificates(directory)


def issue_certificates(directory: Path) -> None:
    """Issues the missing and renews the expiring certificates of the last deployment. Raises ProvisioningError and OSError."""
    if read_key_set(directory) is not None and (directory / SPEC).exists():
        ensure_certificates(directory, (directory / SPEC).read_bytes())


def retire_certificate(directory: Path, file: str) -> None:
    """Deletes a certificate, and archives its key. `ensure` would otherwise use that key again. Raises OSError."""
    key = Path(file).with_suffix(".key")
    with suppress(FileNotFoundError):
        content = (directory / key).read_bytes()
        pki.write(
            directory / f"{RETIRED}removed-{hashlib.sha256(content).hexdigest()[:12]}" / key, content, pki.KEY_MODE
        )
        (directory / key).unlink()
    (directory / file).unlink(missing_ok=True)


def renew_kubeconfig(kubeconfig: Path, directory: Path) -> None:
    """Renews the certificate in the administrator's kubeconfig if it expires soon. Raises ProvisioningError and OSError."""
    text = kubeconfig.read_text()
    held = find_certificate(text)
    if held is None or not (directory / "ca.key").exists():
        return
    begin = held.not_valid_before_utc
    end = held.not_valid_after_utc
    if end - datetime.now(UTC) > (end - begin) * LEFT_AT_RENEWAL:
        return
    issue_certificates(directory)
    shared = pki.read_certificate(directory / "admin.crt")
    authority = pki.read_certificate(directory / "ca.crt")
    key = pki.read_key(directory / "ca.key")
    if shared and authority and key and shared.public_key() == held.public_key() and is_issued_by(held, authority):
        # Unlike the shared certificate, that in the kubeconfig has the name of this control host.
        now = datetime.now(UTC)
        issued = pki.extend(held, pki.Authority(authority, key), shared.not_valid_after_utc - now, now)
        pki.write(kubeconfig, replace_certificate(text, issued).encode(), pki.KEY_MODE)


def create_successors(keys: KeySet, now: datetime) -> dict[str, str]:
    """Returns new CAs, a new service account key and a new encryption key, by the names of their files.

    Their names contain the step, because clients find a CA by its name, and the apiserver an encryption key.
    Raises ProvisioningError.
    """
    number = keys.step + 2
    signing_key = pki.make_key("rsa")
    created = {
        "sa.key": pki.key_pem(signing_key),
        "sa.pub": pki.public_key_pem(signing_key),
        ENCRYPTION_KEY: base64.b64encode(os.urandom(ENCRYPTION_KEY_BYTES)) + b"\n",
        ENCRYPTION_KEY_NAME: f"key{number}\n".encode(),
    }
    for name, common_name in AUTHORITIES.items():
        key = pki.make_key()
        spec = pki.Spec(f"{common_name}@{number}", usages=(), ca=True, validity=timedelta(days=AUTHORITY_DAYS))
        created[f"{name}.key"] = pki.key_pem(key)
        created[f"{name}.crt"] = pki.certificate_pem(pki.issue(spec, key, None, now))
        if name == "ca":
            earlier = keys.files.get(CROSS_CERTIFICATES, "").encode()
            chain = x509.load_pem_x509_certificates(earlier) if earlier else []
            try:
                present = read_authority(keys.files, name)
            except pki.PkiError as error:
                raise ProvisioningError(f"{error}: restore it from a backup", code=Code.KEYS_DAMAGED) from error
            if present.certificate.not_valid_after_utc > now:
                chain.insert(0, pki.issue(spec, key, present, now))
            created[CROSS_CERTIFICATES] = b"".join(map(pki.certificate_pem, chain[:CROSS_CERTIFICATES_MAX]))
    return {name: content.decode() for name, content in created.items()}


def _read(directory: Path) -> tuple[KeySet | None, str]:
    """Returns the keys, and the hash that their files had at the last `record_changes`."""
    _complete_journal(directory)
    files = {name: text for name, text in _read_files(directory).items() if is_stored(name)}
    authority = find_certificate(files.get("ca.crt", ""))
    if authority is None:
        return None, ""
    if not (directory / STATE).exists():  # the cluster is new, or has never rotated its keys
        public_key = authority.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        return KeySet(hashlib.sha256(public_key).hexdigest(), files=files), ""
    return replace(_parse(directory / STATE), files=files), json.loads((directory / STATE).read_text()).get("hash", "")


def _read_files(directory: Path) -> dict[str, str]:
    paths = {path.relative_to(directory).as_posix(): path for path in directory.rglob("*") if path.is_file()}
    return {
        name: path.read_bytes().decode(errors="surrogateescape")
        for name, path in paths.items()
        if name not in (STATE, JOURNAL) and "/." not in f"/{name}"
    }


def _parse(file: Path) -> KeySet:
    try:
        return parse_key_set(file.read_text())
    except ValueError as error:
        raise ProvisioningError(
            f"{file} is damaged ({error}): restore the directory from a master or a backup", code=Code.KEYS_DAMAGED
        ) from error


def _complete_journal(directory: Path) -> None:
    """Each step can be repeated. New files are written first, so that no key is overwritten before it has a copy."""
    if not (directory / JOURNAL).exists():
        return
    keys = _parse(directory / JOURNAL)
    present = _read_files(directory)
    wanted = archive_lost_keys({name: text for name, text in present.items() if is_stored(name)}, keys.files)
    for name in sorted(wanted, key=lambda name: (name in present, name in keys.files)):
        if present.get(name) != wanted[name]:
            certificate = name.removesuffix(".key") + ".crt"
            if name.endswith(".key") and not is_stored(certificate):
                (directory / certificate).unlink(missing_ok=True)
            mode = pki.CERT_MODE if name.endswith((".crt", ".pub")) else pki.KEY_MODE
            pki.write(directory / name, wanted[name].encode(errors="surrogateescape"), mode)
    for name in present.keys() - wanted.keys():
        if is_stored(name) or name.removesuffix(".crt") + ".key" not in wanted:
            (directory / name).unlink(missing_ok=True)
    for folder in sorted((path for path in directory.rglob("*") if path.is_dir()), reverse=True):
        with suppress(OSError):  # it is not empty
            folder.rmdir()
    _write_state(directory, keys)
    (directory / JOURNAL).unlink()


def _write_state(directory: Path, keys: KeySet) -> None:
    state = describe_key_set(keys) | {"hash": hash_files(keys.files)}
    pki.write(directory / STATE, json.dumps(state, indent=1).encode(), pki.KEY_MODE)
