"""Checks that no lease expires early: a lease must live for its full time after the last acknowledged renewal.

The exact time of a revision is unknown. It existed at the latest when a client saw it or a later one. A lease that
was granted or renewed by an acknowledged call at time t must live until t + ttl. It expired early if the deletion of
its keys was seen before.

The end of a run checks the opposite: the keys of leases without renewals must disappear.
"""

from collections.abc import Sequence

from tests.support.etcd_checker.history import LeaseLife
from tests.support.etcd_checker.operations import Owners, Seen
from tests.support.etcd_checker.replay import Replay, require


def check(lives: Sequence[LeaseLife], replay: Replay, owners: Owners, seen: Seen) -> set[int]:
    """Returns the revisions in which a lease ended. Raises Fault."""
    by_id = {life.id: life for life in lives}
    ended: set[int] = set()
    for revision, events in owners.unclaimed_deletes.items():
        before = [replay.get(event.kv.key, revision - 1) for event in events]
        leases = {kv.lease for kv in before}
        life = by_id.get(before[0].lease) if len(leases) == 1 else None
        if life is None:
            continue
        ended.add(revision)
        held = {key for key in life.keys if (kv := replay.get(key, revision - 1)) is not None and kv.lease == life.id}
        gone = {kv.key for kv in before}
        require(
            held == gone,
            f"lease {life.id:x} ended in revision {revision} and deleted {sorted(gone)}; it had {sorted(held)}",
        )
        early_s = max(life.alive_from) + life.ttl - seen.by(revision)
        require(
            life.revoked or early_s <= 0,
            f"lease {life.id:x} (ttl {life.ttl} s) expired {early_s:.2f} s early: revision {revision} deleted its keys",
        )
    return ended
