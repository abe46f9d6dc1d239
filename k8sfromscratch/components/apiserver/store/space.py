"""Admits each write to etcd only if there is room for it, so that no client can cause the alarm NOSPACE.

    Store ─► admit ─► etcd ─► settle          `decisions.write_shares` decides
    Feed ─► add_change ─► wakes `upkeep`      `core.protocols.etcd.space` estimates the size

A write is in flight from `admit` until the feed has received it. From then on, the estimate contains it.

The apiserver never rejects the removal of an object, the first mark of a deletion, or the removal of one of the last
eight finalizers. If such a write needs room, it waits for a compaction. A second DELETE that only changes the grace
period or the policy is an ordinary write. So are steps that enlarge an object, after those of one writer have added 2 %
of the quota.

If a deleted collection is above 30 MB and etcd is more than 40 % full, the response can be a Status instead of the
list. A controller of the cluster counts as a separate writer for each namespace. The heaviest writer is reported if
room is short, or if it has written a tenth of the quota within minutes.
"""

import asyncio
from collections import deque
from contextlib import suppress

from k8sfromscratch.api import errors
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.decisions.write_shares import Account, Accounts, Charge, Room, Verdict
from k8sfromscratch.components.apiserver.store.feed import Feed
from k8sfromscratch.core.protocols.etcd.space import CLUSTER_LIMIT, STEP, USERS_LIMIT, Usage

_DELETION_WAIT_S = 20.0
"""How long a deletion waits for a compaction or a defragmentation. A request ends after 60 s."""
_RETRY_AFTER_S = 1
"""Short, because a controller's worker does nothing for other namespaces while it waits."""
_REFUSALS = {
    "too fast": "{user} changes objects so fast that their earlier versions would fill etcd: write less often",
    "no room": "etcd has no more room for the data of {user}: delete objects, or raise --quota-backend-bytes of etcd",
}


class StoreFull(errors.InternalError):
    """etcd has the alarm NOSPACE. It can only remove objects."""

    def __init__(self) -> None:
        super().__init__(
            "the store is out of space: etcdserver: mvcc: database space exceeded. Writes continue when there is room."
            " Until then, you can delete objects without finalizers, and running pods with --force"
        )


class Space:
    def __init__(self, feed: Feed, clock: Clock) -> None:
        self.usage = Usage()
        self.accounts = Accounts()
        self.needs_upkeep = asyncio.Event()
        self.is_demanded = False
        """Whether a write has found no room since the last round of the upkeep."""
        self.is_tight = False
        """Whether a write was rejected, or the history was compacted early, since the last report."""
        self._feed = feed
        self._clock = clock
        self._in_flight_bytes = 0
        self._unseen: deque[tuple[int, Account, int]] = deque()
        """The revision, account and size of each finished write that is still in flight."""
        self._unmeasured_bytes = 0
        self._next_round = asyncio.Event()
        feed.on_change = self._add_change

    async def admit(self, charge: Charge, *, is_deletion: bool) -> Account:
        """Reserves room for a change. The caller must call `settle`. Raises TooManyRequests, StoreFull.

        Never rejects a removal. A deletion that must write the object first waits until a compaction has made room.
        """
        account = self.accounts.open(charge, self._clock.monotonic())
        if charge.written_bytes and is_deletion and account.claim_marks(charge, self.usage.quota_bytes):
            await self._wait_for_room(charge)
        elif charge.written_bytes:
            self._check_room(account, charge)
        account.in_flight_bytes += charge.written_bytes
        self._in_flight_bytes += charge.written_bytes
        return account

    def settle(self, account: Account, charge: Charge, revision: int | None) -> None:
        """Adds a charge to its account. `revision` is 0 if etcd has written nothing, and None if that is unknown.

        An unknown result counts as a write. Otherwise, a client that always disconnects early would never pay.
        """
        if revision != 0:
            account.add(charge, self.usage.quota_bytes, self._clock.monotonic())
        self._unseen.append((revision or 0, account, charge.written_bytes))
        self._release_seen()

    async def wait_for_upkeep(self) -> None:
        """Demands room, and waits for a whole round of the upkeep, at most for _DELETION_WAIT_S."""
        self.is_demanded = True
        self.needs_upkeep.set()
        with suppress(TimeoutError):
            async with asyncio.timeout(_DELETION_WAIT_S):
                await self._next_round.wait()

    def begin_round(self) -> tuple[bool, asyncio.Event]:
        """Returns whether a write has demanded room, and the event that the upkeep must set after this round."""
        begun = self.is_demanded, self._next_round
        self.is_demanded = False
        self._next_round = asyncio.Event()
        self._unmeasured_bytes = 0
        self.needs_upkeep.clear()
        self._release_seen()
        return begun

    def _judge(self, account: Account, charge: Charge, *, may_use_reserve: bool) -> Verdict:
        usage = self.usage
        if not usage.quota_bytes:
            return "fits"
        self._release_seen()
        limit_bytes = (CLUSTER_LIMIT if may_use_reserve else USERS_LIMIT) * usage.quota_bytes
        free_bytes = limit_bytes - usage.occupied_bytes - self._in_flight_bytes
        room = Room(free_bytes, usage.quota_bytes, usage.is_file_limited, usage.history_bytes, usage.gaps_bytes)
        return account.judge(charge, room, self._clock.monotonic())

    async def _wait_for_room(self, charge: Charge) -> None:
        """Judges a deletion like the first write of a new writer. Returns early if waiting cannot make room."""
        end_s = self._clock.monotonic() + _DELETION_WAIT_S
        while self._clock.monotonic() < end_s:
            has_history = self.usage.has_history
            if self._judge(Account(self._clock.monotonic()), charge, may_use_reserve=not has_history) == "fits":
                return
            if not has_history and not self._in_flight_bytes:
                return
            await self.wait_for_upkeep()

    def _check_room(self, account: Account, charge: Charge) -> None:
        verdict = self._judge(account, charge, may_use_reserve=charge.is_for_cluster)
        if verdict == "fits":
            return
        self.is_tight = True
        self.is_demanded |= verdict == "no room"
        self.needs_upkeep.set()
        if self.usage.has_alarm:
            raise StoreFull
        raise errors.TooManyRequests(_REFUSALS[verdict].format(user=charge.writer.user), retry_after_s=_RETRY_AFTER_S)

    def _release_seen(self) -> None:
        while self._unseen and self._unseen[0][0] <= self._feed.revision:
            _, account, size_bytes = self._unseen.popleft()
            account.in_flight_bytes -= size_bytes
            self._in_flight_bytes -= size_bytes

    def _add_change(self, revision: int, written_bytes: int, replaced_bytes: int) -> None:
        self.usage.add_change(revision, written_bytes, replaced_bytes)
        self._unmeasured_bytes += max(written_bytes, replaced_bytes)
        if self._unmeasured_bytes >= STEP * self.usage.quota_bytes > 0:
            self.needs_upkeep.set()
