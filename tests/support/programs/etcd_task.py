"""Runs our etcd as a task of the test's event loop, which takes a tenth of the time of a process."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from unittest.mock import patch

from k8sfromscratch.component_base import memory
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd import app
from k8sfromscratch.components.etcd.config import EtcdFlags
from k8sfromscratch.core.protocols.etcd.types import RangeOp
from k8sfromscratch.storage.interface import Unavailable
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.programs.ports import free_port

_POLL_S = 0.005


@asynccontextmanager
async def run_etcd(folder: Path) -> AsyncIterator[RemoteStorage]:
    """Runs a single member on loopback with its data in `folder`, and yields a client that it has answered."""
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    flags = EtcdFlags.parse(
        [f"--data-dir={folder}", f"--listen-client-urls={url}", "--listen-peer-urls=http://127.0.0.1:0"]
    )
    storage = RemoteStorage([url])
    with patch.object(memory, "tune"):  # it would collect and freeze the objects of all tests
        member = asyncio.create_task(app.run(flags, Env()))
        try:
            while not await _is_listening(port):
                if member.done():
                    member.result()
                await asyncio.sleep(_POLL_S)
            while not await _is_answering(storage):
                await asyncio.sleep(_POLL_S)
            yield storage
        finally:
            await storage.close()
            member.cancel()
            with suppress(asyncio.CancelledError):
                await member


async def _is_listening(port: int) -> bool:
    """The client of etcd pauses after a refused connection, so it must not be the first to try."""
    try:
        _, writer = await asyncio.open_connection("127.0.0.1", port)
    except ConnectionRefusedError:
        return False
    writer.close()
    await writer.wait_closed()
    return True


async def _is_answering(storage: RemoteStorage) -> bool:
    try:
        await storage.range(RangeOp(b"probe"))
    except Unavailable:
        return False
    return True
