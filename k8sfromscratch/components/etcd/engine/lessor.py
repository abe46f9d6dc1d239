"""The leader's work for leases: revokes expired ones and regularly stores the remaining time of the others.

    granted or renewed ─► only the leader measures the time ─┬─► expired: propose REVOKE, which deletes the keys
                                                             └─► regularly: propose the remaining time
                                                                 (LEASE_CHECKPOINT)

Without checkpoints, a new leader restarts the time of every lease. A lease of an hour would never expire if the leader
changed every half hour. With checkpoints, the new leader continues with the remaining time. A renewal deletes the
checkpoint before the client gets its response; otherwise the next leader could revoke the renewed lease.

    invariant: a member revokes or renews leases only if it leads and has applied an entry of its own term, because only
    then it knows all leases
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.etcd.engine.group import NotLeader
from k8sfromscratch.components.etcd.engine.proposals import Done, create_waiter
from k8sfromscratch.components.etcd.engine.state_machine import Kind
from k8sfromscratch.components.etcd.mvcc.lease import Lease
from k8sfromscratch.components.etcd.mvcc.store import MvccStore
from k8sfromscratch.core.protocols.etcd.messages import messages as m

EXPIRE_EVERY_S = 0.5
"""The interval for checking expired leases. The value is upstream's."""
CHECKPOINT_EVERY_S = 300.0
"""The interval of checkpoints, and the shortest time to live of leases with a checkpoint. The value is upstream's."""
CHECKPOINTS_MAX = 1000
"""The number of checkpoints per log entry."""

Propose = Callable[[Kind, bytes, Any, Done], None]


class Lessor:
    def __init__(
        self, store: MvccStore, clock: Clock, leads: Callable[[], bool], propose: Propose, checkpoint_every_s: float
    ) -> None:
        """`propose` must only succeed if this member still leads in the same term. `checkpoint_every_s` is 0 to
        disable checkpoints.
        """
        self._store, self._clock, self._leads, self._propose = store, clock, leads, propose
        self._checkpoint_every_s = checkpoint_every_s
        self._ending: set[int] = set()
        """Leases for which a REVOKE is proposed."""
        self._marking: set[int] = set()
        """Leases for which a checkpoint is proposed. A renewal must delete it, although it is not applied yet."""

    async def run(self) -> None:
        """Checks leases until it is canceled."""
        marked_at = self._clock.monotonic()
        while True:
            await asyncio.sleep(EXPIRE_EVERY_S)
            now = self._clock.monotonic()
            if not self._leads():
                continue
            for lease in self._store.leases.expired(now):
                self._end(lease)
            if self._checkpoint_every_s and now - marked_at >= self._checkpoint_every_s:
                marked_at = now
                self.mark(self._store.leases.find_checkpoints(now, self._checkpoint_every_s))

    async def renew(self, lease: int) -> Lease:
        """Renews a lease. Raises LeaseNotFound.

        Raises NotLeader or Unavailable if the checkpoint may still exist. The lease may then expire as if it was not
        renewed.
        """
        renewed = self._store.leases.keep_alive(lease, self._clock.monotonic())
        if renewed.remaining_s or lease in self._marking:
            cleared, done = create_waiter()
            self._checkpoint({lease: 0}, done)
            await cleared
            if not self._leads():
                raise NotLeader
        return renewed

    def _end(self, lease: int) -> None:
        if lease not in self._ending:
            self._ending.add(lease)
            self._propose(
                Kind.REVOKE,
                m.LeaseRevokeRequest(ID=lease).SerializeToString(),
                lease,
                lambda *_: self._ending.discard(lease),
            )

    def mark(self, left_s: Mapping[int, int]) -> None:
        leases = list(left_s)
        for start in range(0, len(leases), CHECKPOINTS_MAX):
            part = {lease: left_s[lease] for lease in leases[start : start + CHECKPOINTS_MAX]}
            self._marking.update(part)
            self._checkpoint(part, lambda *_, part=part: self._marking.difference_update(part))

    def _checkpoint(self, left_s: dict[int, int], done: Done) -> None:
        checkpoints = [m.LeaseCheckpoint(ID=lease, remaining_TTL=seconds) for lease, seconds in left_s.items()]
        self._propose(
            Kind.LEASE_CHECKPOINT, m.LeaseCheckpointRequest(checkpoints=checkpoints).SerializeToString(), left_s, done
        )
