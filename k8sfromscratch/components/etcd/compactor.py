"""Automatic compaction of old revisions (--auto-compaction-mode, --auto-compaction-retention).

    revision   every five minutes, compact all but the last `retention` revisions
    periodic   record the current revision ten times per period (the retention, at most an hour), and once per period
               compact to the revision that is one retention old

All members record revisions, but only the leader compacts. Kubernetes' apiserver compacts by itself; these flags are
for other users of etcd.
"""

import asyncio
import logging
from collections import deque

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.engine.engine import Engine
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.mvcc.errors import Compacted
from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.storage.interface import Unavailable

log = logging.getLogger(__name__)

REVISION_EVERY_S = 300.0
PERIOD_MAX_S = 3600.0
RECORDS_PER_PERIOD = 10


async def run_compactions(engine: Engine, env: Env, mode: str, retention: float) -> None:
    """Compacts until it is canceled. `retention` is above 0: a number of revisions, or seconds."""
    if mode == "revision":
        await _compact_by_revision(engine, int(retention))
    else:
        await _compact_by_time(engine, env, retention)


async def _compact_by_revision(engine: Engine, retention: int) -> None:
    while True:
        await asyncio.sleep(REVISION_EVERY_S)
        await _compact(engine, engine.store.revision - retention)


async def _compact_by_time(engine: Engine, env: Env, retention_s: float) -> None:
    period_s = min(retention_s, PERIOD_MAX_S)
    interval_s = period_s / RECORDS_PER_PERIOD
    revisions: deque[int] = deque(maxlen=int(retention_s / interval_s) + 1)
    """The recorded revisions, oldest first. When the queue is full, the first is one retention old."""
    since = env.clock.monotonic()
    while True:
        revisions.append(engine.store.revision)
        await asyncio.sleep(interval_s)
        if (
            len(revisions) == revisions.maxlen
            and env.clock.monotonic() - since >= period_s
            and await _compact(engine, revisions[0])
        ):
            since = env.clock.monotonic()


async def _compact(engine: Engine, revision: int) -> bool:
    """Compacts up to `revision` if this member leads.

    Returns false if the store is unavailable, so that the caller must retry.
    """
    if revision <= engine.store.compact_revision or not engine.is_leader:
        return True
    try:
        await engine.propose_and_wait(
            Kind.COMPACT, m.CompactionRequest(revision=revision).SerializeToString(), revision
        )
    except Compacted:
        return True  # a client has compacted this revision already
    except Unavailable:
        return False
    log.info("compacted to revision %d", revision)
    return True
