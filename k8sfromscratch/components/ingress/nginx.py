"""Runs nginx. Loads only configurations that it accepts, and sends it new endpoints without a reload.

new configuration ──► nginx -t ──► accepted: replaces the old one; old workers complete their requests
                             └──► rejected: raises Rejected; nginx continues with the old one
new endpoints ──► Unix socket ──► endpoints.lua
"""

import asyncio
import contextlib
import io
import logging
import os
import pwd
import signal
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import aiohttp

from k8sfromscratch.component_base.long_work import offload
from k8sfromscratch.components.ingress.decisions.ingresses.nginx_config import (
    ACCESS_LOG,
    CERTIFICATE,
    SOCKET,
    NginxSettings,
    build_config,
)
from k8sfromscratch.components.ingress.decisions.ingresses.routes import Routing
from k8sfromscratch.linux.command import run_command
from k8sfromscratch.linux.durable_files import replace_file

log = logging.getLogger(__name__)

STOP_S = 10.0
START_S = 10.0
"""Time after which nginx must accept endpoints."""
OVERLAP_S = 0.15
"""nginx stops old workers 100 ms after it has started new ones. Until then, both accept connections."""
REQUEST_S = 5.0
LUA = [Path(__file__).with_name(name) for name in ("endpoints.lua", "gateway.lua")]
KEPT = (ACCESS_LOG, "nginx.pid")
"""Files that nginx uses, but that are not part of a configuration."""
SUBJECT = "/O=Acme Co/CN=Kubernetes Ingress Controller Fake Certificate"


class Rejected(Exception):
    """nginx does not accept the configuration. The message is its first error."""


class Nginx:
    """The process of nginx. `directory` contains the present configuration and a draft. Requests are logged to the file
    `access_log`.
    """

    def __init__(
        self, program: str, directory: Path, settings: NginxSettings, access_log: Path = Path("/dev/stdout")
    ) -> None:
        self._access_log = access_log
        # Workers read the files with passwords, so they need the controller's user.
        user = pwd.getpwuid(0).pw_name if os.geteuid() == 0 else ""
        self._program, self._directory, self._settings = program, directory, replace(settings, user=user)
        self._current, self._draft = directory / "current", directory / "draft"
        self._process: asyncio.subprocess.Process | None = None
        self._files: dict[str, bytes] = {}
        """Files of the present configuration."""
        self._data: dict[str, str] = {}
        """The last data for the Lua code: endpoints by the name of their backend, and tables."""
        self._common: dict[str, bytes] = {}

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.returncode is None

    async def check(self, routing: Routing) -> None:
        """Raises Rejected if nginx does not accept the configuration, or CommandError."""
        files = await self.build_files(routing)
        if files == self._files:
            return
        _write(self._draft, files)
        tested = await run_command(*self._argv(self._draft), "-t", "-q", check=False, cwd=self._draft)
        if tested.code != 0:
            lines = tested.stderr.decode(errors="replace").replace(f"{self._draft}/", "").splitlines()
            raise Rejected(next((line for line in lines if "[emerg]" in line), "nginx failed"))

    async def load(self, routing: Routing) -> bool:
        """Makes nginx use a routing that `check` has accepted. Returns whether nginx needed a new configuration.

        All new requests get the new routing. Raises aiohttp.ClientError or TimeoutError if nginx does not accept it.
        """
        files = await self.build_files(routing)
        data = {name: " ".join(endpoints) for name, endpoints in routing.backends.items()}
        data |= routing.extension.tables
        if self.is_running and files == self._files:
            if data != self._data:
                await self._send_data(data)
            return False
        _write(self._current, files)
        if self._process is not None and self.is_running:
            await self._reload(data)
        else:
            for leftover in self._current.iterdir():
                if leftover.is_socket() or leftover.name == ACCESS_LOG:
                    leftover.unlink()
            # Only here: while nginx checks a draft, its output is a socket, which it cannot open.
            (self._current / ACCESS_LOG).symlink_to(self._access_log)
            self._process = await asyncio.create_subprocess_exec(*self._argv(self._current), cwd=self._current)
            await self._send_first_data(data)
        self._files = files
        log.info("nginx uses a new configuration")
        return True

    async def wait(self) -> None:
        """Returns when nginx has ended."""
        if self._process is not None:
            await self._process.wait()

    async def stop(self) -> None:
        """Lets nginx complete its requests, for at most STOP_S."""
        if self._process is None or not self.is_running:
            return
        self._process.send_signal(signal.SIGQUIT)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(STOP_S):
                await self._process.wait()
        if self.is_running:
            self._process.terminate()  # workers end too, which they would not after SIGKILL
            await self._process.wait()

    def _argv(self, directory: Path) -> tuple[str, ...]:
        """Returns nginx's command. Its working directory must be `directory`, because the socket's name is relative."""
        return self._program, "-p", f"{directory}/", "-c", f"{directory}/nginx.conf", "-e", "stderr"

    async def build_files(self, routing: Routing) -> dict[str, bytes]:
        """Returns all files of a configuration by their names."""
        if not self._common:
            self._common = {file.name: file.read_bytes() for file in LUA}
            self._common[CERTIFICATE] = await _create_certificate()
        config = await offload(build_config, routing, self._settings)
        return {**self._common, **routing.files, "nginx.conf": config.encode()}

    async def _reload(self, data: Mapping[str, str]) -> None:
        """Returns after new workers have replaced the old ones. Raises TimeoutError if nginx does not start them."""
        assert self._process is not None
        # Old workers use the previous backends until they end.
        data = {**self._data, **data}
        previous = await self._send_data(data)
        self._process.send_signal(signal.SIGHUP)
        async with asyncio.timeout(START_S):
            while await self._send_data(data) == previous:
                await asyncio.sleep(0.02)
        await asyncio.sleep(OVERLAP_S)

    async def _send_first_data(self, data: Mapping[str, str]) -> None:
        """Waits until the new nginx has its socket. Returns early if it ends."""
        async with asyncio.timeout(START_S):
            while self.is_running:
                try:
                    await self._send_data(data)
                    return
                except aiohttp.ClientConnectorError:
                    await asyncio.sleep(0.01)

    async def _send_data(self, data: Mapping[str, str]) -> bytes:
        """Returns a text that identifies the configuration of the worker that received the endpoints."""
        lines = "".join(f"{name} {text}\n" for name, text in sorted(data.items()))
        connector = aiohttp.UnixConnector(path=str(self._current / SOCKET))
        unlimited = aiohttp.ClientTimeout(total=None)
        async with (
            asyncio.timeout(REQUEST_S),
            aiohttp.ClientSession(connector=connector, timeout=unlimited, raise_for_status=True) as session,
            session.post("http://nginx/endpoints", data=io.BytesIO(lines.encode())) as answer,
        ):
            self._data = dict(data)
            return await answer.read()


async def _create_certificate() -> bytes:
    """Returns a new key with a certificate that no client trusts, for hosts without their own."""
    key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-")
    names = ("-subj", SUBJECT, "-addext", "subjectAltName=DNS:ingress.local")
    return (await run_command("openssl", "req", "-x509", *key, "-days", "365", *names)).stdout


def _write(directory: Path, files: Mapping[str, bytes]) -> None:
    """Replaces the files in the directory, and removes those of Secrets that are no longer used."""
    directory.mkdir(parents=True, exist_ok=True)
    for path in directory.iterdir():
        if path.is_file() and path.name not in files and path.name not in KEPT:
            path.unlink()
    for name, content in files.items():
        replace_file(directory / name, content, 0o600, durable=False)  # each start writes all files again
