"""Serves the logs of the node at `/logs/`: journals of services, and files below /var/log.

Programs in containers can write to directories below /var/log that a pod mounts. `linux.beneath` therefore opens the
files and follows no link, because a link could lead to any file of the node.
"""

import asyncio
import errno
import os
from collections.abc import AsyncIterator
from html import escape
from pathlib import Path
from stat import S_ISDIR
from typing import BinaryIO
from urllib.parse import quote

from k8sfromscratch.api.errors import MethodNotAllowed, NotAcceptable, NotFound
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.components.kubelet.decisions.node_logs import (
    LogQuery,
    build_journal_command,
    list_file_names,
    parse_query,
)
from k8sfromscratch.linux.beneath import Directory
from k8sfromscratch.linux.command import LOW_PRIORITY, CommandError, run_command

LOG_DIRECTORY = Path("/var/log")
JOURNAL_TIMEOUT_S = 30.0
CHUNK_BYTES = 256 * 1024
TEXT = "text/plain;charset=UTF-8"


class NodeLogs:
    """`is_served` and `has_queries` are the kubelet's enableSystemLogHandler and enableSystemLogQuery."""

    def __init__(self, *, is_served: bool = True, has_queries: bool = False, directory: Path = LOG_DIRECTORY) -> None:
        self._is_served, self._has_queries, self._directory = is_served, has_queries, directory

    async def answer(self, request: Request, path: str) -> Response:
        """Answers a request for `path`, which is relative to the log directory. Raises ApiError."""
        if not self._is_served:
            raise MethodNotAllowed("logs endpoint is disabled.")
        query = parse_query(request.query) if self._has_queries else None
        if query is None:
            return self._serve_path(path)
        if path:
            raise NotAcceptable("path not allowed in query mode")
        return self._serve_path(query.file) if query.file else Response(200, self._read_services(query), TEXT)

    def _serve_path(self, path: str) -> Response:
        """Returns a file, or the list of a directory as HTML. Raises NotFound."""
        path = path.strip("/")
        try:
            with Directory.at(self._directory) as root:
                try:
                    return Response(200, _read_file(os.fdopen(root.open_file(path), "rb")), TEXT)
                except OSError as error:
                    if path and error.errno not in (errno.EINVAL, errno.EISDIR):
                        raise
                with root.open_directory(path or ".") as directory:
                    return Response(200, _list_directory(directory), "text/html; charset=utf-8")
        except OSError as error:
            raise NotFound("404 page not found") from error

    async def _read_services(self, query: LogQuery) -> AsyncIterator[bytes]:
        """Yields the journal of the services. A service without one may have a file."""
        journals: list[str] = []
        others: list[str] = []
        for service in query.services:
            (journals if await _has_journal(service) else others).append(service)
        if journals:
            async for chunk in _run(build_journal_command(query, journals)):
                yield chunk
        if others and query.has_options:
            names = f"[{' '.join(others)}]"
            text = f"\noptions present and query resolved to log files for {names}\ntry without specifying options\n"
            yield text.encode()
            return
        for service in others:
            async for chunk in self._read_log_of(service):
                yield chunk

    async def _read_log_of(self, service: str) -> AsyncIterator[bytes]:
        with Directory.at(self._directory) as root:
            for name in list_file_names(service):
                try:
                    file = os.fdopen(root.open_file(name), "rb")
                except OSError:
                    continue
                async for chunk in _read_file(file):
                    yield chunk
                return
        yield f"\nlog not found for {service}\n".encode()


async def _has_journal(service: str) -> bool:
    try:
        units = await run_command(*LOW_PRIORITY, "journalctl", "--field=_SYSTEMD_UNIT", timeout_s=JOURNAL_TIMEOUT_S)
    except CommandError:
        return False
    return f"{service}.service".encode() in units.stdout.split()


async def _run(command: list[str]) -> AsyncIterator[bytes]:
    """Yields the output of journalctl while it runs. Ends it after JOURNAL_TIMEOUT_S, or if the client disconnects."""
    process = await asyncio.create_subprocess_exec(
        *LOW_PRIORITY,
        *command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    assert process.stdout is not None  # it is a pipe
    deadline = asyncio.get_running_loop().time() + JOURNAL_TIMEOUT_S
    try:
        while True:
            async with asyncio.timeout_at(deadline):
                chunk = await process.stdout.read(CHUNK_BYTES)
            if not chunk:
                return
            yield chunk
    except TimeoutError:
        yield f"\nerror: the journal was not read within {JOURNAL_TIMEOUT_S:g}s\n".encode()
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


async def _read_file(file: BinaryIO) -> AsyncIterator[bytes]:
    with file:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk


def _list_directory(directory: Directory) -> bytes:
    names = []
    for name in sorted(directory.entries()):
        status = directory.status(name)
        names.append(f"{name}/" if status is not None and S_ISDIR(status.st_mode) else name)
    links = "".join(f'<a href="{quote(name)}">{escape(name)}</a>\n' for name in names)
    return f"<pre>\n{links}</pre>\n".encode()
