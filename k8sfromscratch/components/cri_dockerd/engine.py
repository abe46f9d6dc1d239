"""Connection to dockerd: requests through the package `docker`, and the streams of exec and attach.

The package waits for each response, so requests run in threads. Streams are connections of the event loop.
"""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, TypeVar

import docker
import orjson
import requests
from docker.errors import APIError, DockerException, NotFound
from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected

REQUESTS_MAX = 256
"""Stopping a container occupies a thread during its grace period, and all containers of a node can stop at once."""
TIMEOUT_S = 120
CHUNK_BYTES = 64 * 1024

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]
T = TypeVar("T")


@contextmanager
def ignored_if_missing() -> Iterator[None]:
    """Ignores that a container or image does not exist."""
    try:
        yield
    except Rejected as error:
        if error.code is not StatusCode.NOT_FOUND:
            raise


class Engine:
    """Client of one dockerd. `path` is its socket. Methods raise Rejected."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._threads = ThreadPoolExecutor(REQUESTS_MAX, "docker")
        self._lock = threading.Lock()
        self._client: Any = None

    async def call(self, request: Callable[[Any], T]) -> T:
        """Runs `request` in a thread, with a docker.APIClient as argument."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, self.call_blocking, request)

    def call_blocking(self, request: Callable[[Any], T]) -> T:
        """Like `call`, for a caller with its own thread."""
        try:
            with self._lock:
                if self._client is None:  # needs dockerd, because it selects the version of the API
                    url = f"unix://{self._path}"
                    self._client = docker.APIClient(url, timeout=TIMEOUT_S, max_pool_size=REQUESTS_MAX)
            return request(self._client)
        except NotFound as error:
            raise Rejected(StatusCode.NOT_FOUND, str(error.explanation)) from error
        except APIError as error:
            raise Rejected(StatusCode.UNKNOWN, str(error.explanation or error)) from error
        except requests.exceptions.Timeout as error:
            raise Rejected(StatusCode.DEADLINE_EXCEEDED, f"dockerd did not respond in time: {error}") from error
        except (DockerException, requests.exceptions.RequestException) as error:
            raise Rejected(StatusCode.UNAVAILABLE, f"cannot connect to dockerd at {self._path}: {error}") from error

    async def inspect(self, container_id: str) -> dict[str, Any]:
        found: dict[str, Any] = await self.call(lambda client: client.inspect_container(container_id))
        return found

    async def inspect_all(self, listed: Iterable[Mapping[str, Any]]) -> AsyncIterator[dict[str, Any]]:
        """Yields the details of containers. Omits those that were removed in the meantime."""
        for container in listed:
            with ignored_if_missing():
                yield await self.inspect(container["Id"])

    async def list(self, labels: Mapping[str, str]) -> list[dict[str, Any]]:
        """Returns the containers with these labels, also those that have ended."""
        wanted = [f"{name}={value}" for name, value in labels.items()]
        found: list[dict[str, Any]] = await self.call(
            lambda client: client.containers(all=True, filters={"label": wanted})
        )
        return found

    async def remove(self, container_id: str) -> None:
        """Removes a container with its anonymous volumes, and ends its process. Does nothing if it does not exist.

        If another request is removing it, waits for that one.
        """

        def remove(client: Any) -> None:
            try:
                client.remove_container(container_id, v=True, force=True)
            except APIError as error:
                if "already in progress" not in str(error.explanation):
                    raise
                client.wait(container_id, timeout=TIMEOUT_S, condition="removed")

        with ignored_if_missing():
            await self.call(remove)

    async def supports_cdi(self) -> bool:
        """Returns whether dockerd itself adds CDI devices: from Docker 25 on, if its configuration enables it."""
        return bool((await self.call(lambda client: client.info())).get("CDISpecDirs"))

    async def find_image(self, name: str) -> dict[str, Any] | None:
        with ignored_if_missing():
            return dict(await self.call(lambda client: client.inspect_image(name)))
        return None

    async def open_stream(self, target: str, body: Mapping[str, Any]) -> Stream:
        """Sends a POST request whose connection becomes a stream (`/exec/ID/start`, `/containers/ID/attach`)."""
        content = orjson.dumps(body)
        head = (
            f"POST {target} HTTP/1.1\r\nHost: docker\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(content)}\r\n\r\n"
        )
        try:
            reader, writer = await asyncio.open_unix_connection(self._path)
            writer.write(head.encode() + content)
            status, *headers = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
        except (OSError, EOFError) as error:
            raise Rejected(StatusCode.UNAVAILABLE, f"cannot connect to dockerd at {self._path}: {error}") from error
        if status.split()[1] == "101":
            return reader, writer
        lengths = [line.partition(":")[2] for line in headers if line.lower().startswith("content-length:")]
        text = await reader.readexactly(int(lengths[0])) if lengths else b""
        writer.close()
        code = StatusCode.NOT_FOUND if status.split()[1] == "404" else StatusCode.UNKNOWN
        raise Rejected(code, text.decode(errors="replace").strip() or status)

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)


async def read_output(reader: asyncio.StreamReader, *, is_tty: bool) -> AsyncIterator[tuple[int, bytes]]:
    """Yields the number of the stream (1 for stdout, 2 for stderr) and its data.

    Without a terminal, dockerd sends frames: one byte with the number of the stream, three zeros, the length, the data.
    """
    while is_tty and (data := await reader.read(CHUNK_BYTES)):
        yield 1, data
    while not is_tty:
        try:
            head = await reader.readexactly(8)
        except asyncio.IncompleteReadError:
            return
        left = int.from_bytes(head[4:])
        while left:
            data = await reader.read(min(left, CHUNK_BYTES))
            if not data:
                return
            left -= len(data)
            yield head[0], data
