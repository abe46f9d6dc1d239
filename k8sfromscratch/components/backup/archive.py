"""The file of a backup: a tar archive, compressed with gzip and encrypted with age (https://age-encryption.org/v1).

    manifest.json      `Manifest`
    snapshot.db        etcd's data in upstream's format
    encryption.yaml    the apiserver's configuration that decrypts the Secrets in the snapshot
    keys.json          all keys of the cluster (`core.lifecycle.keys`)
    cluster.yaml       the cluster file, if the cluster has one
    volume-NAME.tar.gz the files of a local volume, if the user has asked for them

`age --decrypt --identity KEY FILE | tar xz` opens it without this project. age authenticates all bytes, so a damaged or
shortened file is detected. It does not prove the author: a public key is enough to write a backup.
"""

import re
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Any, Self, cast

import pyrage
from pydantic import AwareDatetime, BaseModel, ValidationError

from k8sfromscratch.components.backup.errors import BackupError
from k8sfromscratch.core.lifecycle.volume_copies import Copy
from k8sfromscratch.linux.durable_files import open_replacement

FORMAT = 2
"""Format 1 has no `copies`. A backup without any keeps that number, so that earlier releases still restore it."""
MANIFEST, SNAPSHOT, ENCRYPTION, KEYS, CLUSTER_FILE = (
    "manifest.json",
    "snapshot.db",
    "encryption.yaml",
    "keys.json",
    "cluster.yaml",
)
FILES = (MANIFEST, KEYS, CLUSTER_FILE, ENCRYPTION, SNAPSHOT)
PLAIN_PART_MAX = 0.1
"""This part of a backup may stay uncompressed."""
AGE = b"age-encryption.org/v1\n"
WITH_PASSPHRASE = AGE + b"-> scrypt "


class SavedVolume(BaseModel):
    claim: str
    size_bytes: int
    is_consistent: bool
    """True if no container has used it during the backup."""


class CopiedVolume(BaseModel):
    """A volume whose files are in its repository, and not in the backup's file."""

    claim: str
    last: Copy | None
    """None if no backup of it has succeeded yet."""


def name_volume(name: str) -> str:
    return f"volume-{name}.tar.gz"


def list_files(content: Path) -> list[Path]:
    """Returns the files of a backup that the folder has."""
    return [*(content / name for name in FILES if (content / name).exists()), *sorted(content.glob(name_volume("*")))]


class Manifest(BaseModel):
    """What a restore must know before it reads the snapshot."""

    format: int = 1
    cluster: str
    created: AwareDatetime
    version: str
    """The release of this project that the master ran."""
    settings: dict[str, str]
    """Those that a cluster cannot change, such as `pod_cidr`."""
    masters: dict[str, str]
    """Name → address."""
    workers: dict[str, str]
    volumes: dict[str, SavedVolume] = {}
    missing_volumes: dict[str, str] = {}
    """Name → claim of the volumes that the backup should contain, and that could not be read."""
    copies: dict[str, CopiedVolume] = {}


@dataclass(frozen=True)
class Cipher:
    """What encrypts or decrypts a backup: public keys to write it, private keys to read it, or a passphrase."""

    keys: Sequence[Any] = field(default=(), repr=False)
    passphrase: str = field(default="", repr=False)


def parse_recipient(text: str) -> Any:
    """Parses a public key of age or SSH. Raises ValueError, whose message does not repeat the text."""
    try:
        return (pyrage.ssh if text.startswith("ssh-") else pyrage.x25519).Recipient.from_str(text)
    except pyrage.RecipientError:
        raise ValueError("a recipient must be a public key: age1…, ssh-ed25519 … or ssh-rsa …") from None


def read_identities(file: Path) -> list[Any]:
    """Reads the private keys of age in a file, or a private key of SSH. Raises BackupError, OSError."""
    content = file.read_bytes()
    try:
        if content.startswith(b"-----BEGIN"):
            return [pyrage.ssh.Identity.from_buffer(content)]
        lines = [line for line in map(str.strip, content.decode().splitlines()) if line and not line.startswith("#")]
        return [pyrage.x25519.Identity.from_str(line) for line in lines or [""]]
    except (pyrage.IdentityError, UnicodeDecodeError):
        raise BackupError(
            f"{file} is not a private key of age (AGE-SECRET-KEY-…) or of SSH, or it is protected by a passphrase"
        ) from None


def create_identity() -> tuple[str, str]:
    """Returns the text of a new key file of age, and its public key."""
    identity = pyrage.x25519.Identity.generate()
    return f"# public key: {identity.to_public()}\n{identity}\n", str(identity.to_public())


def has_passphrase(file: Path) -> bool:
    """Returns whether a passphrase opens the file, and not a private key. Raises BackupError, OSError."""
    with file.open("rb") as stream:
        start = stream.read(len(WITH_PASSPHRASE))
    if not start.startswith(AGE):
        raise BackupError(f"{file} is not a backup: it does not begin like a file that age has encrypted")
    return start == WITH_PASSPHRASE


@contextmanager
def create_file(file: Path) -> Iterator[IO[bytes]]:
    """Provides a private file that gets its name only when it is complete and on the disk. Raises OSError."""
    with open_replacement(file, 0o600, draft=file.with_name(f".{file.name}.partial")) as stream:
        yield stream


class _CheckedOutput:
    """A stream for pyrage, which ignores the error of its last write. Raises the first OSError at the end of `with`."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._stream = stream
        self._error: OSError | None = None

    def write(self, data: bytes) -> int:
        try:
            written = self._stream.write(data)
            self._stream.flush()
        except OSError as error:
            self._error = self._error or error
            raise
        return written

    def flush(self) -> None:
        """Does nothing, because `write` flushes."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self._error is not None:
            raise self._error


def choose_level(files: Sequence[Path]) -> int:
    """Volumes are compressed already. gzip would need 40 s for each GB of them, and save nothing."""
    plain_bytes = sum(file.stat().st_size for file in files if file.suffix != ".gz")
    return 3 if plain_bytes > PLAIN_PART_MAX * sum(file.stat().st_size for file in files) else 0


def write_backup(content: Path, manifest: Manifest, file: Path, cipher: Cipher) -> None:
    """Packs the folder `content`, which has the layout above, into `file`. Raises BackupError, OSError."""
    manifest.format = FORMAT if manifest.copies else manifest.format
    (content / MANIFEST).write_text(manifest.model_dump_json(indent=1))
    with tempfile.TemporaryFile(dir=content) as packed, create_file(file) as output:
        with tarfile.open(fileobj=packed, mode="w:gz", compresslevel=choose_level(list_files(content))) as tar:
            for path in list_files(content):
                entry = tarfile.TarInfo(path.name)
                entry.size, entry.mode, entry.mtime = path.stat().st_size, 0o600, int(manifest.created.timestamp())
                with path.open("rb") as stream:
                    tar.addfile(entry, stream)
        packed.seek(0)
        try:
            if cipher.passphrase:  # the library has no stream for passphrases
                output.write(pyrage.passphrase.encrypt(packed.read(), cipher.passphrase))
            else:
                with _CheckedOutput(output) as checked:
                    pyrage.encrypt_io(packed, checked, list(cipher.keys))
        except pyrage.EncryptError as error:
            raise BackupError(f"{file} cannot be written: {error}") from error


def read_backup(file: Path, content: Path, cipher: Cipher) -> Manifest:
    """Unpacks `file` into the empty folder `content`. Raises BackupError, OSError."""
    with tempfile.TemporaryFile(dir=content) as packed:
        _decrypt(file, packed, cipher)
        packed.seek(0)
        try:
            _unpack(packed, content)
            manifest = Manifest.model_validate_json((content / MANIFEST).read_bytes())
        except (tarfile.TarError, EOFError, zlib.error, FileNotFoundError, ValidationError) as error:
            raise BackupError(f"{file} is encrypted with age, but contains no backup of a cluster") from error
    if manifest.format > FORMAT:
        raise BackupError(f"{file} has the format {manifest.format}: use release {manifest.version} or a later one")
    if missing := [
        name for name in (SNAPSHOT, KEYS, *map(name_volume, manifest.volumes)) if not (content / name).exists()
    ]:
        raise BackupError(f"{file} lacks {' and '.join(missing)}: use another backup")
    return manifest


def _decrypt(file: Path, output: IO[bytes], cipher: Cipher) -> None:
    is_passphrase = has_passphrase(file)
    try:
        if is_passphrase:
            output.write(pyrage.passphrase.decrypt(file.read_bytes(), cipher.passphrase))
        else:
            with file.open("rb") as stream:
                pyrage.decrypt_io(stream, output, list(cipher.keys))
    except (pyrage.DecryptError, OSError) as error:
        if isinstance(error, OSError) and error.errno:  # without a number, it is the library's word for damage
            raise
        secret = "passphrase" if is_passphrase else "key"
        raise BackupError(
            f"{file} cannot be decrypted ({error}): the {secret} is wrong, or the file is damaged"
        ) from error


def _unpack(packed: IO[bytes], content: Path) -> None:
    """Writes only `FILES` and volumes, whatever the archive contains."""
    with tarfile.open(fileobj=packed, mode="r:gz") as tar:
        for entry in tar:
            name = entry.name.removeprefix("./")
            if entry.isfile() and (name in FILES or re.fullmatch(r"volume-[\w.-]+\.tar\.gz", name)):
                with cast("IO[bytes]", tar.extractfile(entry)) as source, create_file(content / name) as output:
                    shutil.copyfileobj(source, output)
