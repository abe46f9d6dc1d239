"""Runs a program with a proxy on localhost, if it cannot have its own network. One port serves SOCKS5 and HTTP.

Each user of the computer can connect to the port, so it needs a password, which only the program's environment contains.
"""

import asyncio
import base64
import contextlib
import os
import secrets
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

import h11

from k8sfromscratch.component_base.errors import Fatal
from k8sfromscratch.tools.develop.agent.http_router import Dial, NotHttp, build_error, route_requests
from k8sfromscratch.tools.develop.agent.streams import CHUNK_BYTES, Stream, Tasks, Tcp, dial, listen, splice
from k8sfromscratch.tools.develop.container import Container
from k8sfromscratch.tools.develop.mounted_files import write_files
from k8sfromscratch.tools.develop.session import Session, report

_SOCKS, _CONNECT, _IPV4, _NAME, _IPV6 = 5, 1, 1, 3, 4
_SUCCEEDED, _HOST_UNREACHABLE, _NOT_SUPPORTED = 0, 4, 7
_PASSWORD, _NO_METHOD = 2, 0xFF
_USER = b"kfs"
_CHALLENGE = (
    b'HTTP/1.1 407 Proxy Authentication Required\r\nProxy-Authenticate: Basic realm="kfs"\r\n'
    b"Content-Length: 0\r\nConnection: close\r\n\r\n"
)


async def start_with_proxy(
    stack: contextlib.AsyncExitStack, session: Session, command: Sequence[str], container: Container
) -> asyncio.subprocess.Process:
    """Starts the program with the usual variables for proxies. The proxy works until `stack` ends. Raises Fatal."""
    tasks = await stack.enter_async_context(Tasks())
    login = _USER + b":" + secrets.token_hex(16).encode()
    server = await listen(tasks, partial(serve_proxy, session, login), host="127.0.0.1", port=0)
    stack.callback(server.close)
    address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    report(f"the SOCKS5 and HTTP proxy is {address}, and $ALL_PROXY has its password")
    address = f"{login.decode()}@{address}"
    proxies = {"http_proxy": f"http://{address}", "https_proxy": f"http://{address}"}
    proxies |= {"all_proxy": f"socks5h://{address}", "no_proxy": "localhost,127.0.0.1,::1"}
    proxies |= {name.upper(): value for name, value in proxies.items()}
    root = stack.enter_context(_create_folder()) if container.mounts else ""
    for path, files in sorted(container.mounts.items()):
        write_files(Path(root + path), files)
    if root:
        report(f"the container's files are below $KFS_ROOT, {root}")
    session.dial_program = partial(dial, "localhost")
    environment = {**os.environ, **container.variables, **proxies, "KFS_ROOT": root}
    try:
        return await asyncio.create_subprocess_exec(*command, env=environment)
    except (OSError, ValueError) as error:
        raise Fatal(f"cannot run {command[0]}: {getattr(error, 'strerror', error)}") from error


@contextlib.contextmanager
def _create_folder() -> Iterator[str]:
    """Yields a folder for Secrets. A shell deletes it when its input ends, and thus also if this process is killed."""
    folder = tempfile.mkdtemp(prefix="kfs-")
    words = ["/bin/sh", "-c", 'read -r _; rm -rf "$0"', folder]
    with subprocess.Popen(words, stdin=subprocess.PIPE, start_new_session=True):
        yield folder


async def serve_proxy(session: Session, login: bytes, client: Tcp) -> None:
    """`login` is `USER:PASSWORD`. The first request of a connection must contain it."""
    received = bytearray()
    await _fill(client, received, 1)
    if received[0] == _SOCKS:
        return await _serve_socks(session, login, client, received)
    while b"\r\n\r\n" not in received and len(received) < CHUNK_BYTES:
        await _fill(client, received, len(received) + 1)
    head, _, rest = bytes(received).partition(b"\r\n\r\n")
    if not _has_login(head, login):
        return await client.write(_CHALLENGE)
    try:
        if head.startswith(b"CONNECT "):
            await _serve_connect(session, client, head, rest)
        else:
            await route_requests(client, partial(_choose_server, session), bytes(received))
    except (NotHttp, ValueError) as error:
        await client.write(build_error(400, "Bad Request", f"this is a proxy: {error}"))


def _has_login(head: bytes, login: bytes) -> bool:
    lines = (line for line in head.splitlines() if line.lower().startswith(b"proxy-authorization:"))
    return any(secrets.compare_digest(line.split()[-1], base64.b64encode(login)) for line in lines)


@dataclass(frozen=True)
class _Server:
    session: Session
    host: str
    port: int

    async def __call__(self) -> Stream:
        return await self.session.dial(self.host, self.port)


def _choose_server(session: Session, request: h11.Request) -> tuple[bytes, list[Dial]]:
    url = urlsplit(request.target.decode("ascii"))
    if url.scheme != "http" or not url.hostname:
        raise ValueError("the request needs a complete URL with http://")
    path = request.target[len(f"http://{url.netloc}") :]
    return path if path.startswith(b"/") else b"/" + path, [_Server(session, url.hostname, url.port or 80)]


async def _serve_connect(session: Session, client: Tcp, head: bytes, rest: bytes) -> None:
    url = urlsplit(f"//{head.split(b' ')[1].decode('ascii')}")
    if not url.hostname or not url.port:
        raise ValueError("CONNECT needs a host and a port")
    try:
        server = await session.dial(url.hostname, url.port)
    except OSError as error:
        return await client.write(build_error(502, "Bad Gateway", f"cannot connect: {error}"))
    with contextlib.closing(server):
        await client.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await splice(client, server, rest)


async def _serve_socks(session: Session, login: bytes, client: Tcp, received: bytearray) -> None:
    """Serves the command CONNECT (RFC 1928), with a password (RFC 1929)."""

    async def take(size: int) -> bytes:
        await _fill(client, received, size)
        taken = bytes(received[:size])
        del received[:size]
        return taken

    async def reply(code: int) -> None:
        await client.write(bytes((_SOCKS, code, 0, _IPV4)) + bytes(6))

    methods = await take((await take(2))[1])
    if _PASSWORD not in methods:
        return await client.write(bytes((_SOCKS, _NO_METHOD)))
    await client.write(bytes((_SOCKS, _PASSWORD)))
    user = await take((await take(2))[1])
    password = await take((await take(1))[0])
    is_accepted = secrets.compare_digest(user + b":" + password, login)
    await client.write(bytes((1, not is_accepted)))
    if not is_accepted:
        return None
    _, command, _, kind = await take(4)
    if command != _CONNECT or kind not in (_IPV4, _NAME, _IPV6):
        return await reply(_NOT_SUPPORTED)
    if kind == _NAME:
        host = (await take((await take(1))[0])).decode(errors="replace")
    else:
        host = str(ip_address(await take(4 if kind == _IPV4 else 16)))
    port = int.from_bytes(await take(2))
    try:
        server = await session.dial(host, port)
    except OSError:
        return await reply(_HOST_UNREACHABLE)
    with contextlib.closing(server):
        await reply(_SUCCEEDED)
        await splice(client, server, bytes(received))


async def _fill(client: Tcp, received: bytearray, size: int) -> None:
    while len(received) < size:
        if not (data := await client.read()):
            raise ConnectionResetError("the request is incomplete")
        received += data
