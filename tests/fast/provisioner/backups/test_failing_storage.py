"""Backups on a disk that fills, and in a shell whose variables are for another account of S3."""

import errno
import os
import random
import resource
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from multiprocessing import get_context
from pathlib import Path

import pytest

from k8sfromscratch.components.backup import archive
from k8sfromscratch.components.backup.stores import Bucket

NOW = datetime(2027, 1, 1, tzinfo=UTC)
MANIFEST = archive.Manifest(cluster="shop", created=NOW, version="1", settings={}, masters={}, workers={})


def write_and_read_without_room(folder: Path, size_bytes: int) -> None:
    """Limits the size of files, so it needs its own process. The size of age's header is random."""
    private, public = archive.create_identity()
    (folder / "key").write_text(private)
    writing = archive.Cipher([archive.parse_recipient(public)] * 100)  # the backup is larger than its archive
    reading = archive.Cipher(archive.read_identities(folder / "key"))
    (folder / archive.SNAPSHOT).write_bytes(random.Random(1).randbytes(size_bytes))
    archive.write_backup(folder, MANIFEST, folder / "backup", writing)
    earlier, limits = (folder / "backup").read_bytes(), resource.getrlimit(resource.RLIMIT_FSIZE)
    for missing_bytes in range(500, 9000, 500):
        resource.setrlimit(resource.RLIMIT_FSIZE, (len(earlier) - missing_bytes, limits[1]))
        assert find_errno(archive.write_backup, folder, MANIFEST, folder / "backup", writing) == errno.EFBIG
        assert (folder / "backup").read_bytes() == earlier
        resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes - missing_bytes, limits[1]))
        assert find_errno(archive.read_backup, folder / "backup", folder, reading) == errno.EFBIG
    resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def find_errno(function: Callable[..., object], *arguments: object) -> int | None:
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return None


def test_a_disk_that_fills_during_the_last_bytes_is_an_error(tmp_path: Path) -> None:
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        for size_bytes in (72_000, 66_000, 100_000):  # age's chunks have 64 KiB
            process.submit(write_and_read_without_room, tmp_path, size_bytes).result()


@pytest.fixture
def service() -> Iterator[tuple[str, list[str]]]:
    """The URL of a server that accepts uploads and single deletions, and the head of each request."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            requests.append(f"{self.path}\n{self.headers}")
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response(200)
            self.send_header("ETag", "1")
            self.end_headers()

        def do_DELETE(self) -> None:
            requests.append(f"DELETE {self.path}")
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}", requests
        server.shutdown()


@pytest.mark.parametrize("has_file", [True, False])
@pytest.mark.parametrize("variable", ["ENDPOINT_URL_S3", "ENDPOINT_URL", "SKIP_SIGNATURE"])
def test_the_shell_provides_only_credentials_that_the_cluster_file_lacks(
    service: tuple[str, list[str]], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str, has_file: bool
) -> None:
    url, requests = service
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"):
        monkeypatch.setenv(f"AWS_{name}", "of-the-shell")
    monkeypatch.setenv(f"AWS_{variable}", f"{url}/other" if "URL" in variable else "true")
    before = dict(os.environ)
    (file := tmp_path / "backup").touch()
    credentials = {"access_key_id": "of-the-file", "secret_access_key": "s"} if has_file else {}
    Bucket("s3://backups", endpoint=url, region="r", credentials=credentials).put("a", file)
    (request,) = requests
    assert request.startswith("/backups/a\n")
    assert (request.count("of-the-file"), request.count("of-the-shell")) == ((1, 0) if has_file else (0, 2))
    assert dict(os.environ) == before


def test_a_backup_is_deleted_without_the_call_for_many_objects(service: tuple[str, list[str]]) -> None:
    url, requests = service
    credentials = {"access_key_id": "a", "secret_access_key": "s"}
    Bucket("s3://backups/shop", endpoint=url, region="r", credentials=credentials).delete("old")
    assert requests == ["DELETE /backups/shop/old"]


FAILS_AFTER_STORING = """
import sys
from k8sfromscratch.components.backup import __main__, app

def back_up(*_):
    print("stored")
    raise OSError("a volume has failed")

app.back_up = back_up
__main__.main(sys.argv[1:])
"""


def test_the_error_is_the_last_line_of_the_log(monkeypatch):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    flags = [f"--{name}=a" for name in ("destination", "node-name", "recipients", "description-file", "keys-file")]
    log = subprocess.check_output([sys.executable, "-c", FAILS_AFTER_STORING, *flags], stderr=subprocess.STDOUT)
    assert log.decode().splitlines() == ["stored", "backup: a volume has failed"]
