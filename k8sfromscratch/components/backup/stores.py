"""The places for scheduled backups: a directory, or a bucket of S3 or a compatible service.

A backup has its name only when it is complete, in both places. `core.lifecycle.backups` decides which ones expire.
"""

import os
import re
import shutil
import tempfile
import threading
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import IO, Any, Protocol

from k8sfromscratch.components.backup.config import StoreFlags
from k8sfromscratch.components.backup.errors import BackupError, DestinationFull
from k8sfromscratch.linux.durable_files import open_replacement, sync_folders
from k8sfromscratch.volume_store.store import measure_room

S3 = "s3://"
REQUEST_TIMEOUT = timedelta(minutes=30)
"""A download is one request."""
RETRIES = 4
CHUNK_BYTES = 2**20
LAST_BYTES = 64 * 2**20
"""Even the small files of masters leave this much of a disk free."""
UNLIMITED_BYTES = 2**60
_CREDENTIAL_VARIABLES = re.compile(
    r"AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|WEB_IDENTITY_TOKEN_FILE|ROLE_\w+|CONTAINER_\w+)"
)
_CREATING = threading.Lock()
"""The threads of an agent share the variables that `_hide_variables` changes."""


class Store(Protocol):
    """Names are relative paths. All methods raise BackupError or OSError, for a missing file FileNotFoundError."""

    def put(self, name: str, file: Path) -> None: ...

    def write(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        """Stores nothing if the iteration fails."""

    def read(self, name: str, start: int, end: int) -> bytes: ...

    def measure(self, name: str) -> int: ...

    def list_sizes(self) -> dict[str, int]:
        """Returns the size in bytes of each file at the top, by name."""

    def list_folders(self, folder: str) -> list[str]: ...

    def list_tree(self, folder: str) -> dict[str, int]:
        """Returns the sizes of all complete files below a folder."""

    def delete(self, name: str) -> None: ...

    def delete_tree(self, folder: str) -> None: ...

    def measure_room(self) -> int:
        """Returns the bytes that the copies of volumes may still take."""

    def require_room(self, size_bytes: int) -> None:
        """Raises DestinationFull if they exceed `measure_room`."""


def open_store(flags: StoreFlags) -> Store:
    if not flags.destination.startswith(S3):
        return Directory(Path(flags.destination))
    return Bucket(
        flags.destination,
        endpoint=flags.s3_endpoint,
        region=flags.s3_region,
        credentials=_read_credentials(Path(flags.s3_credentials_file)) if flags.s3_credentials_file else {},
        ca_file=flags.s3_ca_file,
    )


def require_access(store: Store, master: str) -> None:
    """Writes, reads and deletes a small file, as the copy of a volume would. Raises BackupError, OSError.

    restic takes each error of a store for temporary: it would retry for many minutes, and then not name the cause.
    """
    name, content = f".access-test-{master}", os.urandom(16)
    store.write(name, [content], len(content))
    try:
        for start, end in ((0, len(content)), (4, 8)):
            if store.read(name, start, end) != content[start:end]:
                raise BackupError(f"the bytes {start} to {end} of {name} are not those that were written")
    finally:
        store.delete(name)


class Directory:
    def __init__(self, path: Path) -> None:
        self._path = path
        path.mkdir(mode=0o700, parents=True, exist_ok=True)

    def put(self, name: str, file: Path) -> None:
        with file.open("rb") as source:
            self.write(name, iter(partial(source.read, CHUNK_BYTES), b""), file.stat().st_size)

    def write(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        if shutil.disk_usage(self._path).free < size_bytes + LAST_BYTES:
            raise DestinationFull(f"the disk of {self._path} is full")
        file = self._path / name
        if not file.parent.exists():
            file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            sync_folders(*(self._path / folder for folder in Path(name).parents))
        with open_replacement(file, 0o600, draft=file.with_name(f".{file.name}.partial")) as output:
            output.writelines(chunks)

    def read(self, name: str, start: int, end: int) -> bytes:
        with (self._path / name).open("rb") as stream:
            stream.seek(start)
            return stream.read(end - start)

    def measure(self, name: str) -> int:
        return (self._path / name).stat().st_size

    def list_sizes(self) -> dict[str, int]:
        return self._measure_files(self._path.iterdir())

    def list_folders(self, folder: str) -> list[str]:
        return [path.name for path in (self._path / folder).iterdir() if path.is_dir()]

    def list_tree(self, folder: str) -> dict[str, int]:
        return self._measure_files((self._path / folder).rglob("[!.]*"))

    def _measure_files(self, paths: Iterable[Path]) -> dict[str, int]:
        sizes = {}
        for path in filter(Path.is_file, paths):
            with suppress(FileNotFoundError):  # it was a draft or a lock
                sizes[str(path.relative_to(self._path))] = path.stat().st_size
        return sizes

    def delete(self, name: str) -> None:
        (self._path / name).unlink(missing_ok=True)

    def delete_tree(self, folder: str) -> None:
        with suppress(FileNotFoundError):
            shutil.rmtree(self._path / folder)

    def measure_room(self) -> int:
        return measure_room(self._path)

    def require_room(self, size_bytes: int) -> None:
        if size_bytes > self.measure_room():
            raise DestinationFull(f"{self._path} has reached the share of its disk that must stay free")


class Bucket:
    """`s3://BUCKET/PREFIX`. `credentials` are from `parse_credentials`. Without them, variables or the machine's role apply."""

    def __init__(
        self, url: str, *, endpoint: str = "", region: str, credentials: Mapping[str, str], ca_file: str = ""
    ) -> None:
        from obstore.store import S3Store  # a large library, which few clusters need

        self._url = url
        bucket, _, prefix = url.removeprefix(S3).partition("/")
        config: Any = {"region": region, **({"endpoint": endpoint} if endpoint else {})}
        config["disable_bulk_delete"] = True  # some compatible services lack the call for many objects
        config |= credentials
        client: Any = {"allow_http": endpoint.startswith("http://"), "timeout": REQUEST_TIMEOUT}
        client |= {"root_certificate": Path(ca_file).read_bytes()} if ca_file else {}
        with _CREATING, self._explaining(), _hide_variables(keeps_credentials=not credentials):
            self._store = S3Store(
                bucket,
                prefix=prefix.strip("/") or None,
                config=config,
                client_options=client,
                retry_config={"max_retries": RETRIES},
            )

    def put(self, name: str, file: Path) -> None:
        with self._explaining():
            self._store.put(name, file)

    def write(self, name: str, chunks: Iterable[bytes], size_bytes: int) -> None:
        with tempfile.NamedTemporaryFile() as file:
            file.writelines(chunks)
            file.flush()
            self.put(name, Path(file.name))

    def read(self, name: str, start: int, end: int) -> bytes:
        with self._explaining(may_miss=True):
            return bytes(self._store.get_range(name, start=start, end=end))

    def measure(self, name: str) -> int:
        with self._explaining(may_miss=True):
            return self._store.head(name)["size"]

    def get(self, name: str, output: IO[bytes]) -> None:
        with self._explaining():
            for chunk in self._store.get(name).stream():
                output.write(chunk)

    def list_sizes(self) -> dict[str, int]:
        with self._explaining():
            return {each["path"]: each["size"] for each in self._store.list_with_delimiter()["objects"]}

    def list_folders(self, folder: str) -> list[str]:
        with self._explaining():
            return [path.rpartition("/")[2] for path in self._store.list_with_delimiter(folder)["common_prefixes"]]

    def list_tree(self, folder: str) -> dict[str, int]:
        with self._explaining():
            return {each["path"]: each["size"] for page in self._store.list(folder) for each in page}

    def delete(self, name: str) -> None:
        with self._explaining():
            self._store.delete(name)

    def delete_tree(self, folder: str) -> None:
        for name in self.list_tree(folder):
            self.delete(name)

    def measure_room(self) -> int:
        return UNLIMITED_BYTES

    def require_room(self, size_bytes: int) -> None:
        """A bucket reports its own limits."""

    @contextmanager
    def _explaining(self, *, may_miss: bool = False) -> Iterator[None]:
        from obstore.exceptions import BaseError

        try:
            yield
        except (BaseError, FileNotFoundError, ValueError) as error:
            if may_miss and isinstance(error, FileNotFoundError):
                raise
            reason = str(error).partition("\n\nDebug source")[0]
            raise BackupError(f"{self._url}: {' '.join(reason.split())}") from error


@contextmanager
def _hide_variables(*, keeps_credentials: bool) -> Iterator[None]:
    """Removes the variables AWS_* while obstore creates a store. It would mix them with our settings, and has no option
    against this.
    """
    hidden = {
        name: os.environ.pop(name)
        for name in list(os.environ)
        if name.startswith("AWS_") and not (keeps_credentials and _CREDENTIAL_VARIABLES.fullmatch(name))
    }
    try:
        yield
    finally:
        os.environ.update(hidden)


def _read_credentials(file: Path) -> dict[str, str]:
    """Raises BackupError, OSError."""
    return parse_credentials(file.read_text(errors="replace"), str(file))


def parse_credentials(text: str, file: str) -> dict[str, str]:
    """Reads lines such as `aws_access_key_id = …`, in the format of ~/.aws/credentials or of environment variables.

    Raises BackupError.
    """
    pattern = r"(?im)^[ \t]*(?:export )?aws_(access_key_id|secret_access_key|session_token)[ \t]*=[ \t]*(\S+)"
    pairs = [(name.lower(), value.strip("\"'")) for name, value in re.findall(pattern, text)]
    found = dict(pairs)
    if len(found) != len(pairs) or not {"access_key_id", "secret_access_key"} <= found.keys():
        raise BackupError(f"{file} must contain exactly one aws_access_key_id and one aws_secret_access_key")
    return found
