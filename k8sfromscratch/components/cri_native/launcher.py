"""Connects this process with the fork server and with supervisors."""

import asyncio
import json
import socket
import subprocess
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.native_runtime.fork_server import request_connection, start_fork_server
from k8sfromscratch.native_runtime.frames import HEAD, REQUEST, STARTED, encode_frame
from k8sfromscratch.native_runtime.tasks import socket_path


class Connection:
    """A connection to a supervisor. Messages are those of `native_runtime.frames`."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    @classmethod
    async def open(cls, connected: socket.socket) -> "Connection":
        connected.setblocking(False)
        return cls(*await asyncio.open_unix_connection(sock=connected))

    async def send(self, kind: int, data: bytes = b"") -> None:
        """Does nothing if the supervisor has ended."""
        with suppress(ConnectionError):
            self._writer.write(encode_frame(kind, data))
            await self._writer.drain()

    async def receive(self) -> tuple[int, bytes] | None:
        """Returns the next message, or None after the last one."""
        try:
            kind, length = HEAD.unpack(await self._reader.readexactly(HEAD.size))
            return kind, await self._reader.readexactly(length)
        except (asyncio.IncompleteReadError, ConnectionError):
            return None

    async def messages(self) -> AsyncIterator[tuple[int, bytes]]:
        while message := await self.receive():
            yield message

    def close(self) -> None:
        self._writer.close()


class Launcher:
    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._control: socket.socket | None = None

    async def start(self, action: str, directory: Path, **fields: Any) -> Connection:
        """Starts a container, a sandbox or a command (`native_runtime.tasks`). Raises Rejected if it does not start."""
        connection = await Connection.open(self._request())
        request = {"action": action, "directory": str(directory), **fields}
        try:
            await connection.send(REQUEST, json.dumps(request).encode())
            kind, content = await connection.receive() or (STARTED, b'{"error": "its supervisor was killed"}')
            answer = json.loads(content)
            if kind != STARTED or "error" in answer:
                raise Rejected(StatusCode.UNKNOWN, answer.get("error", "unexpected answer"))
        except BaseException:
            connection.close()
            raise
        return connection

    def _request(self) -> socket.socket:
        """Starts the fork server when it is needed for the first time, and again if it was killed."""
        if self._process is None or self._control is None or self._process.poll() is not None:
            self._process, self._control = start_fork_server()
        return request_connection(self._control)

    def close(self) -> None:
        """Ends the fork server. Supervisors continue."""
        if self._control is not None and self._process is not None:
            self._control.close()
            self._process.wait()


async def attach(directory: Path) -> Connection:
    """Connects to the supervisor of a running container. Raises OSError."""
    connected = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        with Directory.at(directory) as place:
            connected.connect(socket_path(place))
    except OSError:
        connected.close()
        raise
    return await Connection.open(connected)
