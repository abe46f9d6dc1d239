"""The places for scheduled backups: a directory, or a bucket of S3 or a compatible service.

A backup has its name only when it is complete, in both places. `core.lifecycle.backups` decides which ones expire.
"""

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import IO, Any, Protocol

from k8sfromscratch.components.backup.archive import BackupError, create_file

S3 = "s3://"
REQUEST_TIMEOUT = timedelta(minutes=30)
"""A download is one request."""
RETRIES = 4
_CREDENTIAL_VARIABLES = re.compile(
    r"AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|WEB_IDENTITY_TOKEN_FILE|ROLE_\w+|CONTAINER_\w+)"
)


class Store(Protocol):
    """All methods raise BackupError or OSError."""

    def put(self, name: str, file: Path) -> None: ...

    def list_sizes(self) -> dict[str, int]:
        """Returns the size in bytes of each file, by name."""
        ...

    def delete(self, name: str) -> None: ...


class Directory:
    def __init__(self, path: Path) -> None:
        self._path = path

    def put(self, name: str, file: Path) -> None:
        self._path.mkdir(mode=0o700, parents=True, exist_ok=True)
        with file.open("rb") as source, create_file(self._path / name) as output:
            shutil.copyfileobj(source, output)

    def list_sizes(self) -> dict[str, int]:
        return {path.name: path.stat().st_size for path in self._path.iterdir() if path.is_file()}

    def delete(self, name: str) -> None:
        (self._path / name).unlink(missing_ok=True)


class Bucket:
    """`s3://BUCKET/PREFIX`. Without `credentials_file`, credentials in variables or the machine's role apply."""

    def __init__(
        self, url: str, *, endpoint: str = "", region: str, credentials_file: str = "", ca_file: str = ""
    ) -> None:
        from obstore.store import S3Store  # a large library, which few clusters need

        self._url = url
        bucket, _, prefix = url.removeprefix(S3).partition("/")
        config: Any = {"region": region, **({"endpoint": endpoint} if endpoint else {})}
        config["disable_bulk_delete"] = True  # some compatible services lack the call for many objects
        config |= read_credentials(Path(credentials_file)) if credentials_file else {}
        client: Any = {"allow_http": endpoint.startswith("http://"), "timeout": REQUEST_TIMEOUT}
        client |= {"root_certificate": Path(ca_file).read_bytes()} if ca_file else {}
        with self._explaining(), _hide_variables(keeps_credentials=not credentials_file):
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

    def get(self, name: str, output: IO[bytes]) -> None:
        with self._explaining():
            for chunk in self._store.get(name).stream():
                output.write(chunk)

    def list_sizes(self) -> dict[str, int]:
        with self._explaining():
            return {each["path"]: each["size"] for each in self._store.list_with_delimiter()["objects"]}

    def delete(self, name: str) -> None:
        with self._explaining():
            self._store.delete(name)

    @contextmanager
    def _explaining(self) -> Iterator[None]:
        from obstore.exceptions import BaseError

        try:
            yield
        except (BaseError, FileNotFoundError, ValueError) as error:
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


def read_credentials(file: Path) -> dict[str, str]:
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
