"""Helpers that several tests share. Subject: etcd, compactor."""

import asyncio
from typing import Any

from k8sfromscratch.components.etcd.compactor import run_compactions
from k8sfromscratch.components.etcd.engine.engine import Overloaded
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd.types import PutOp, TxnOp
from tests.support.faults.virtual import run_virtual


class Compacting:
    """The engine's methods that compaction uses, with a real store."""

    def __init__(self) -> None:
        self.store = MvccStore()
        self.asked: list[int] = []
        self.busy, self.is_leader = False, True

    async def propose_and_wait(self, kind: int, payload: bytes, op: Any) -> None:
        if self.busy:
            raise Overloaded("too many requests")
        self.asked.append(op)
        self.store.compact(op)

    async def write_for(self, seconds: int) -> None:
        """Writes one revision per second."""
        for _ in range(seconds):
            self.store.txn(TxnOp(success=[PutOp(b"k", b"v")]))
            await asyncio.sleep(1)


def compacted(mode: str, retention: float, seconds: int, *, busy_until: int = 0) -> Compacting:
    engine = Compacting()

    async def scenario(env: Any) -> None:
        running = asyncio.ensure_future(run_compactions(engine, env, mode, retention))
        engine.busy = bool(busy_until)
        await engine.write_for(busy_until)
        engine.busy = False
        await engine.write_for(seconds - busy_until)
        running.cancel()

    run_virtual(scenario)
    return engine
