"""Our etcd keeps acknowledged writes if its process is killed."""

import asyncio
import os
import signal
import sys
from pathlib import Path

from k8sfromscratch.core.protocols.etcd.types import RangeOp
from k8sfromscratch.storage.interface import (
    Unavailable,
)
from tests.support.cluster.storage.contract import put, served
from tests.support.programs.ports import free_port


def test_acknowledged_writes_survive_sigkill(tmp_path: Path) -> None:
    """Kills the process during writes, several times with the same data."""

    async def round_of_writes(number: int, acknowledged: dict[bytes, bytes]) -> None:
        port = free_port()
        argv = [
            sys.executable,
            "-m",
            "k8sfromscratch.components.etcd",
            "--data-dir",
            str(tmp_path / "data"),
            "--listen-client-urls",
            f"http://127.0.0.1:{port}",
            "--listen-peer-urls",
            "http://127.0.0.1:0",
        ]
        async with served(argv, port) as (storage, pid):
            held = {kv.key: kv.value for kv in (await storage.range(RangeOp(b"\0", b"\0"))).kvs}
            assert {key: held.get(key) for key in acknowledged} == acknowledged

            async def writer(name: int) -> None:
                for step in range(10_000):
                    key, value = b"%d/%d" % (name, step % 7), b"%d-%d" % (number, step)
                    try:
                        await put(storage, key, value)
                    except Unavailable:
                        acknowledged.pop(key, None)  # the outcome is unknown
                        return
                    acknowledged[key] = value
                    if step == 40 and name == 0:
                        os.kill(pid, signal.SIGKILL)

            await asyncio.gather(*(writer(name) for name in range(8)))

    acknowledged: dict[bytes, bytes] = {}
    for number in range(3):
        asyncio.run(round_of_writes(number, acknowledged))
