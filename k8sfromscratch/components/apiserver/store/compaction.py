"""Compacts the history of etcd: deletes revisions that are older than --etcd-compaction-interval.

Clients need old revisions to resume watches, to continue paged lists, and for `kfs history`. `upkeep` deletes them earlier
if etcd nears its quota.

    marks        10:00 revision 300, 10:05 revision 420, 10:10 revision 555, …
    at 11:07     with an interval of one hour: compacts revision 420, the last one that was present an hour ago

The marks are in etcd. A restart of the apiserver therefore does not prolong the history.

With several apiservers, one compacts in each round. All of them try to write the same key, on the condition that its
version has not changed. Upstream's apiserver uses the same key.

Source: storage/etcd3/compact.go.
"""

import asyncio
import logging
from collections.abc import Sequence
from typing import NamedTuple

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.core.protocols.etcd.types import Compare, PutOp, RangeOp, RangeResult
from k8sfromscratch.storage.interface import Compacted, Storage, StorageError

log = logging.getLogger(__name__)

INTERVAL_S = 300.0
ROUNDS = 12
"""With a long interval, the number of rounds in it. The history is therefore at most a twelfth longer than the interval."""
_KEY = b"compact_rev_key"
_MARKS = b"k8sfromscratch/compaction_marks"


class Mark(NamedTuple):
    """A revision that was the latest one at a Unix time."""

    time_s: int
    revision: int


def find_period_s(interval_s: float) -> float:
    """Returns the time between two rounds: that of the default interval, or a part of a longer one."""
    return max(min(interval_s, INTERVAL_S), interval_s / ROUNDS)


def select_revision(marks: Sequence[Mark], oldest_s: float) -> int:
    """Returns the latest revision that was present at `oldest_s` or before, or 0 if no mark is that old."""
    return max((mark.revision for mark in marks if mark.time_s <= oldest_s), default=0)


async def run(storage: Storage, clock: Clock, interval_s: float = INTERVAL_S) -> None:
    """Compacts periodically until it is canceled."""
    period_s = find_period_s(interval_s)
    # The first round comes early: another apiserver, or this one before a restart, can have left marks.
    delay_s = min(period_s, INTERVAL_S / 5)
    while True:
        await asyncio.sleep(delay_s)
        delay_s = period_s
        try:
            delay_s = await _run_round(storage, clock.now().timestamp(), interval_s, period_s)
        except Compacted:
            continue  # another client has compacted this revision
        except StorageError as error:
            log.warning("cannot compact etcd: %s", error)


async def _run_round(storage: Storage, now_s: float, interval_s: float, period_s: float) -> float:
    """Adds a mark and compacts, unless another apiserver has done it in this period. Returns the time until the next
    round.
    """
    read = await storage.txn([], [RangeOp(_KEY), RangeOp(_MARKS)], [])
    lock, stored = read.responses
    assert isinstance(lock, RangeResult) and isinstance(stored, RangeResult)
    marks = _decode(stored.kvs[0].value) if stored.kvs else []
    since_s = now_s - marks[-1].time_s if marks else period_s
    if 0 <= since_s < period_s:
        return max(period_s - since_s, 1.0)
    revision = select_revision(marks, now_s - interval_s)
    kept = [mark for mark in marks if mark.revision > revision]
    version = lock.kvs[0].version if lock.kvs else 0
    result = await storage.txn(
        [Compare(_KEY, "VERSION", "EQUAL", version)],
        [
            PutOp(_KEY, str(read.revision).encode()),
            PutOp(_MARKS, _encode([*kept, Mark(int(now_s), read.revision)])),
        ],
        [],
    )
    if result.succeeded and revision:
        await storage.compact(revision)
    return period_s


def _encode(marks: Sequence[Mark]) -> bytes:
    return "\n".join(f"{mark.time_s} {mark.revision}" for mark in marks).encode()


def _decode(text: bytes) -> list[Mark]:
    return [Mark(*map(int, line.split())) for line in text.decode().splitlines()]
