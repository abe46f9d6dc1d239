"""The apiserver keeps real etcd servers below their quota, and clears their alarm: ours and upstream's."""

import asyncio
import itertools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.core.protocols.etcd.types import DeleteOp
from tests.support.cluster.apiserver.fixtures import Api
from tests.support.cluster.apiserver.real_etcd import (
    POLL_S,
    QUOTA,
    QUOTA_BYTES,
    TEXT,
    raise_alarm,
    run_with_api,
    wait_for_room,
)
from tests.support.cluster.apiserver.space import MAPS, build_map, patch_label, require_room
from tests.support.programs.etcd_process import EtcdProcess


@pytest.fixture(params=["ours", "upstream"])
def etcd(request: pytest.FixtureRequest, tmp_path: Path, needs: Callable[..., None]) -> Iterator[EtcdProcess]:
    needs("etcd")
    with EtcdProcess(tmp_path / "etcd", QUOTA, upstream=request.param == "upstream") as process:
        yield process


def read_status(etcd: EtcdProcess) -> Any:
    return etcd.call("Maintenance/Status", m.StatusRequest(), m.StatusResponse)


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
