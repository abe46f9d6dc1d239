"""Checks a whole history: combines the watches' events into one, and compares everything else with it."""

from tests.support.etcd_checker import leases, operations, watches
from tests.support.etcd_checker.history import Batch, History
from tests.support.etcd_checker.replay import Replay


def check(history: History, compacted: int = 0, *, keepalives_count: bool = True) -> None:
    """Raises Fault if the history violates a guarantee of etcd.

    `compacted` is the highest revision of a compaction request. With `keepalives_count`, a lease must not expire early
    after an acknowledged renewal. Upstream's etcd before 3.4.25 and 3.5.8 violates this after a change of the leader.
    """
    replay = Replay(watches.merged(history.watches))
    owners = operations.explain(history.operations, replay)
    reached = operations.real_time(history.operations, owners)
    seen = operations.Seen(
        [
            *reached,
            *(
                (each.at, each.events[-1].kv.mod_revision)
                for w in history.watches
                for each in w.log
                if isinstance(each, Batch)
            ),
        ]
    )
    if not keepalives_count:
        for life in history.leases:
            del life.alive_from[1:]
    ended = leases.check(history.leases, replay, owners, seen)
    operations.unanswered_deletes(history.operations, owners, seen, ended)
    for watch in history.watches:
        watches.check(watch, replay, history.end_revision, compacted)
