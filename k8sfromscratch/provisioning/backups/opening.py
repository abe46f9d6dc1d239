"""Opens and writes backups with the key or passphrase that the user has named."""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from k8sfromscratch.component_base.temporary_folder import temporary_folder
from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.archive import Cipher, Manifest
from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.components.etcd.engine.snapshot import SnapshotError, read_revision
from k8sfromscratch.core.lifecycle.keys import KeySet, parse_key_set
from k8sfromscratch.provisioning.cluster.backup_keys import list_keys
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, converting_file_errors
from k8sfromscratch.provisioning.model.decisions.restored_keys import IDENTITY

PASSPHRASE = "KFS_BACKUP_PASSPHRASE"
"""A variable, because all users of a computer can read the arguments of a command."""


@dataclass(frozen=True)
class Backup:
    """An unpacked backup. `folder` has the layout of `components.backup.archive`."""

    folder: Path
    manifest: Manifest
    revision: int
    keys: KeySet


@contextmanager
def converting_errors() -> Iterator[None]:
    """Converts the errors of backups and of this host's files to ProvisioningError."""
    try:
        with converting_file_errors():
            yield
    except (BackupError, SnapshotError) as error:
        raise ProvisioningError(str(error), code=Code.BACKUP_UNUSABLE) from error


def select_cipher(recipients: Sequence[str], environ: Mapping[str, str] = os.environ) -> Cipher:
    """Returns the cipher for a new backup: the public keys, or without any the passphrase. Raises ProvisioningError."""
    try:
        keys = [archive.parse_recipient(text) for text in recipients]
    except ValueError as error:
        raise ProvisioningError(str(error), code=Code.INVALID_ARGUMENTS) from None
    if not keys and not environ.get(PASSPHRASE):
        raise ProvisioningError(
            "a backup contains all keys, so it is always encrypted: name a recipient (`kfs cluster backup keygen`"
            f" creates one), or set {PASSPHRASE}",
            code=Code.BACKUP_KEY_MISSING,
        )
    return Cipher(keys, "" if keys else environ[PASSPHRASE])


@contextmanager
def open_backup(file: Path, identity: str = "", environ: Mapping[str, str] = os.environ) -> Iterator[Backup]:
    """Decrypts a backup into a private temporary folder, and compares the snapshot's checksum. Raises ProvisioningError.

    `identity` is the path of a private key; by default, all keys of this computer are tried.
    A backup with a passphrase needs the variable `PASSPHRASE` instead.
    """
    with converting_errors(), temporary_folder() as folder:
        if archive.has_passphrase(file):
            cipher = Cipher(passphrase=environ.get(PASSPHRASE, ""))
            if not cipher.passphrase:
                raise ProvisioningError(
                    f"{file} is encrypted with a passphrase: set {PASSPHRASE}", code=Code.BACKUP_KEY_MISSING
                )
        elif identity:
            cipher = Cipher(archive.read_identities(Path(identity).expanduser()))
        elif own := list_keys():
            cipher = Cipher([key for path in own for key in archive.read_identities(path)])
        else:
            raise ProvisioningError(
                f"{file} is encrypted for a key: name the file of the private key with --identity",
                code=Code.BACKUP_KEY_MISSING,
            )
        manifest = archive.read_backup(file, folder, cipher)
        try:
            revision = read_revision(folder / archive.SNAPSHOT)
            keys = parse_key_set((folder / archive.KEYS).read_text())
        except (SnapshotError, ValueError) as error:
            raise ProvisioningError(
                f"{file} is damaged: {str(error).removeprefix(f'{folder}/')}", code=Code.BACKUP_UNUSABLE
            ) from error
        if missing := [name for name in ("ca.crt", *IDENTITY) if name not in keys.files]:
            raise ProvisioningError(
                f"{file} lacks the keys {', '.join(missing)}: use another backup", code=Code.BACKUP_UNUSABLE
            )
        yield Backup(folder, manifest, revision, keys)
