"""Helpers that several tests share. Subject: apiserver, real etcd."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, suppress

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.protocols.etcd.types import PutOp
from k8sfromscratch.storage.interface import NoSpace, Storage
from k8sfromscratch.storage.remote import RemoteStorage
from tests.support.cluster.apiserver.fixtures import Api, serving
from tests.support.cluster.apiserver.space import MAPS, build_map
from tests.support.programs.etcd_process import WITHIN_S

QUOTA_BYTES = 6_000_000
QUOTA = f"--quota-backend-bytes={QUOTA_BYTES}"
TEXT = "x" * 100_000
POLL_S = 0.05


@asynccontextmanager
async def connect(endpoint: str) -> AsyncIterator[Storage]:
    storage = RemoteStorage([f"http://{endpoint}"])
    try:
        async with asyncio.timeout(WITHIN_S):
            yield storage
    finally:
        await storage.close()


def run_with_api(endpoint: str, test: Callable[[Api], Awaitable[None]]) -> None:
    async def main() -> None:
        async with connect(endpoint) as storage, serving(Env(), storage, is_bare=True) as api:
            await test(api)

    asyncio.run(main())


async def raise_alarm(storage: Storage, keys: Iterator[bytes]) -> None:
    """Writes as another program, which no apiserver slows. etcd measures its size only after a commit."""
    with suppress(NoSpace):
        for key in keys:
            await storage.txn([], [PutOp(key, TEXT.encode())])


async def wait_for_room(api: Api) -> None:
    while (await api.request("POST", MAPS, build_map("small", "x"))).status != 201:
        await asyncio.sleep(POLL_S)
