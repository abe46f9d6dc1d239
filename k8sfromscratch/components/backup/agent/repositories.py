"""Serves restic's REST protocol, version 2, from a `Store`. The files keep restic's layout, so restic also opens them
directly.

restic's own server cannot write to a bucket, and rclone's fills a disk. Neither limits a client to one repository for one
job.
"""

import hashlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from email.message import Message
from http import HTTPStatus
from typing import NamedTuple

from k8sfromscratch.components.backup.stores import Store
from k8sfromscratch.core.lifecycle.volume_copies import ADMINISTRATOR, is_allowed

MEDIA_TYPE = "application/vnd.x.restic.rest.v2"
FOLDER = "volumes-"
FILE_BYTES_MAX = 256 * 2**20
"""A pack has about 16 MiB, and restic allows 128."""
_PATH = re.compile(
    rf"/(?P<repository>{FOLDER}[0-9a-f]+/\w[\w.-]*)/"
    r"(?:(?P<config>config)|(?P<kind>data|index|keys|locks|snapshots)/(?P<name>[0-9a-f]{64})?|\?create=true)?",
    re.ASCII,
)


class Response(NamedTuple):
    status: HTTPStatus
    body: bytes = b""
    headers: Mapping[str, str] = {}

    @classmethod
    def of_json(cls, value: object, media_type: str = "application/json") -> "Response":
        return cls(HTTPStatus.OK, json.dumps(value).encode(), {"Content-Type": media_type})


class Request(NamedTuple):
    repository: str
    kind: str
    """`config`, a folder of the repository, or empty for the whole one."""
    name: str

    @property
    def path(self) -> str:
        parts = (self.repository, self.kind, self.name[:2] if self.kind == "data" else "", self.name)
        return "/".join(filter(None, parts))


def parse_path(path: str) -> Request | None:
    match = _PATH.fullmatch(path)
    return Request(match["repository"], match["config"] or match["kind"] or "", match["name"] or "") if match else None


def list_repositories(store: Store) -> list[str]:
    folders = [folder for folder in store.list_folders("") if folder.startswith(FOLDER)]
    return [f"{folder}/{volume}" for folder in folders for volume in store.list_folders(folder)]


def serve(store: Store, right: str, method: str, request: Request, headers: Message, body: Iterable[bytes]) -> Response:
    """Raises BackupError and OSError, and ValueError for an invalid request."""
    if not is_allowed(right, method, request.kind):
        return Response(HTTPStatus.FORBIDDEN)
    is_file = bool(request.name) or request.kind == "config"
    if method == "GET" and not is_file:
        files = store.list_tree(request.path) if request.kind else {}
        found = [{"name": path.rpartition("/")[2], "size": size} for path, size in files.items()]
        return Response.of_json(found, MEDIA_TYPE)
    if method == "HEAD" and is_file:
        return Response(HTTPStatus.OK, headers={"Content-Length": str(store.measure(request.path))})
    if method == "GET":
        return _read(store, request.path, headers.get("Range", ""))
    if method == "POST" and is_file:
        if (size_bytes := int(headers.get("Content-Length", 0))) > FILE_BYTES_MAX:
            raise ValueError(f"a file of a repository has at most {FILE_BYTES_MAX} bytes")
        store.write(request.path, _verify(body, request.name), size_bytes)
    elif method == "DELETE" and is_file:
        store.delete(request.path)
    elif method == "DELETE" and not request.kind and right == ADMINISTRATOR:
        store.delete_tree(request.path)
    elif (method, request.kind) != ("POST", ""):  # that creates the folders, which `Store.write` does
        return Response(HTTPStatus.METHOD_NOT_ALLOWED)
    return Response(HTTPStatus.OK)


def _read(store: Store, path: str, wanted: str) -> Response:
    size_bytes = store.measure(path)
    match = re.fullmatch(r"bytes=(\d+)-(\d*)", wanted)
    start = int(match[1]) if match else 0
    end = min(int(match[2]) + 1, size_bytes) if match and match[2] else size_bytes
    if start >= end:
        return Response(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE if start else HTTPStatus.OK)
    headers = {"Content-Range": f"bytes {start}-{end - 1}/{size_bytes}"} if match else {}
    return Response(HTTPStatus.PARTIAL_CONTENT if match else HTTPStatus.OK, store.read(path, start, end), headers)


def _verify(body: Iterable[bytes], name: str) -> Iterator[bytes]:
    """The name of a file is the hash of its content. So no client can replace a file with other bytes."""
    digest = hashlib.sha256()
    for chunk in body:
        digest.update(chunk)
        yield chunk
    if name and digest.hexdigest() != name:
        raise ValueError("the file does not match its name")
