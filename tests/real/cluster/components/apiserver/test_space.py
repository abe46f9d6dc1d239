"""The apiserver keeps real etcd servers below their quota, and clears their alarm: ours and upstream's."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import DeleteOp, PutOp
from k8sfromscratch.storage.interface import NoSpace, Storage
from k8sfromscratch.storage.remote import RemoteStorage
from tests.fast.cluster.components.apiserver.conftest import Api, serving
from tests.fast.cluster.components.apiserver.store.test_space import MAPS, build_map, patch_label, require_room
from tests.support.programs.etcd_process import WITHIN_S, EtcdProcess

QUOTA_BYTES = 6_000_000
QUOTA = f"--quota-backend-bytes={QUOTA_BYTES}"
TEXT = "x" * 100_000
POLL_S = 0.05


@pytest.fixture(params=["ours", "upstream"])
def etcd(request: pytest.FixtureRequest, tmp_path: Path, needs: Callable[..., None]) -> Iterator[EtcdProcess]:
    needs("etcd")
    with EtcdProcess(tmp_path / "etcd", QUOTA, upstream=request.param == "upstream") as process:
        yield process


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


def read_status(etcd: EtcdProcess) -> Any:
    return etcd.call("Maintenance/Status", m.StatusRequest(), m.StatusResponse)


async def raise_alarm(storage: Storage, keys: Iterator[bytes]) -> None:
    """Writes as another program, which no apiserver slows. etcd measures its size only after a commit."""
    with suppress(NoSpace):
        for key in keys:
            await storage.txn([], [PutOp(key, TEXT.encode())])


async def wait_for_room(api: Api) -> None:
    while (await api.request("POST", MAPS, build_map("small", "x"))).status != 201:
        await asyncio.sleep(POLL_S)


def test_a_fast_writer_causes_no_alarm(etcd: EtcdProcess) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", MAPS, build_map("large", TEXT), status=201)
        written_bytes = 0
        for number in itertools.count():
            if written_bytes > 1.1 * QUOTA_BYTES:
                return
            if (status := (await patch_label(api, number)).status) == 200:
                written_bytes += len(TEXT)
                continue
            assert status == 429
            await require_room(api, f"small-{number}")
            await asyncio.sleep(POLL_S)

    run_with_api(etcd.endpoint, test)
    status = read_status(etcd)
    assert status.dbSize < QUOTA_BYTES and not status.errors


def test_objects_can_be_deleted_during_the_alarm_which_then_ends(etcd: EtcdProcess) -> None:
    async def test(api: Api) -> None:
        await api.json("POST", MAPS, build_map("large", TEXT), status=201)
        await raise_alarm(api.storage, (b"foreign/%d" % number for number in itertools.count()))
        await api.json("DELETE", f"{MAPS}/large", status=200)
        await api.storage.txn([], [DeleteOp(b"foreign/", b"foreign0")])
        await wait_for_room(api)

    run_with_api(etcd.endpoint, test)
    assert not read_status(etcd).errors
