"""Proposals of this member that are not applied yet: their order, callbacks and timeouts.

    propose ─► queue ─(a leader is known)─► Raft: all of this turn together ─► pending ─(applied here)─► done

Queued proposals wait for a leader, as in upstream etcd. A pending proposal may be lost on its way to a leader, or with
it. It is never proposed again, because it could then be applied twice. Both fail after the same timeout.

Some proposals are only valid while this member leads, for example the revocation of an expired lease. They are started
in the same term or not at all: another leader may have renewed the lease in the meantime.

    invariant: `done` is called exactly once for every accepted proposal
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Any

from k8sfromscratch.components.etcd.engine.entries import encode_head, with_context
from k8sfromscratch.components.etcd.engine.group import LastVoter, LeaderChanged, MemberInfo, RequestTimedOut
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import ConfChangeRefused, ConfChangeV2, ProposalDropped, Role
from k8sfromscratch.storage.interface import Unavailable

QUEUE_MAX = 5000
"""The number of queued proposals, and of pending ones. Further proposals fail. The limit is etcd's."""
BATCH_BYTES = 4 * 1024 * 1024
"""The size of proposals that are passed to Raft together. They are one message if another member leads."""

Done = Callable[[Any, Exception | None], None]
"""Called with the result or with an error: MvccError from the store, MembershipRefused for a configuration change, or
Unavailable after a disk failure or a timeout.
"""


class Overloaded(Unavailable):
    """Too many proposals are waiting, so this one was not started."""


@dataclass(slots=True)
class Proposal:
    request: int
    data: bytes
    op: Any
    done: Done | None
    tick: int
    """The tick at which it was created."""
    change: ConfChangeV2 | None = None
    term: int = 0
    """If not 0, the proposal is only valid while this member leads in this term."""

    def too_late(self, node: RawNode) -> bool:
        return self.term > 0 and (node.role, node.term) != (Role.LEADER, self.term)


class Proposals:
    def __init__(self, rng: Random, timeout_ticks: int) -> None:
        self.pending: dict[int, Proposal] = {}
        self.queue: list[Proposal] = []
        self._next = rng.getrandbits(63)
        self._timeout_ticks = timeout_ticks
        self._tick = 0
        self._leader_lost = self._leader_found = -1
        """The ticks at which the leader was lost, and at which there was one again."""
        self.failed = 0
        """The number of proposals that failed before they were applied."""

    def add(self, kind: int, payload: bytes, op: Any, done: Done | None, *, term: int = 0) -> None:
        if len(self.queue) >= QUEUE_MAX:
            if done is not None:
                done(None, Overloaded("too many requests"))
            return
        self._next += 1
        self.queue.append(
            Proposal(self._next, encode_head(kind, self._next) + payload, op, done, self._tick, term=term)
        )

    def add_change(self, change: ConfChangeV2, member: MemberInfo | None, done: Done) -> None:
        self._next += 1
        self.queue.append(Proposal(self._next, b"", None, done, self._tick, with_context(change, self._next, member)))

    def feed(self, node: RawNode) -> None:
        """Passes queued proposals to Raft until it accepts no more."""
        while self.queue and node.lead and len(self.pending) < QUEUE_MAX:
            if self.queue[0].too_late(node):
                self._end(self.queue.pop(0), LeaderChanged())
                continue
            count = self._feed(node)
            if not count:
                return
            for proposal in self.queue[:count]:
                self.pending[proposal.request] = proposal
            del self.queue[:count]

    def _feed(self, node: RawNode) -> int:
        """Passes the next proposals to Raft and returns how many it accepted."""
        first, payloads, size = self.queue[0], [], 0
        try:
            if first.change is not None:
                node.propose_conf_change(first.change)
                return 1
            for proposal in self.queue:
                if size > BATCH_BYTES or proposal.change is not None or proposal.too_late(node):
                    break
                payloads.append(proposal.data)
                size += len(proposal.data)
            node.propose(*payloads)
        except ProposalDropped:
            return 0
        except ConfChangeRefused:
            del self.queue[0]
            if first.done is not None:
                first.done(None, LastVoter())
            return 0
        return len(payloads)

    @property
    def count(self) -> int:
        """The number of accepted proposals without a result."""
        return len(self.pending) + len(self.queue)

    def leader_changed(self, lead: int) -> None:
        if lead:
            self._leader_found = self._tick
        else:
            self._leader_lost = self._tick

    def tick(self) -> None:
        """Fails proposals after their timeout. Both lists are sorted by age."""
        self._tick += 1
        oldest = self._tick - self._timeout_ticks
        late: list[Proposal] = []
        for proposal in self.pending.values():
            if proposal.tick > oldest:
                break
            late.append(proposal)
        for proposal in late:
            del self.pending[proposal.request]
        while self.queue and self.queue[0].tick <= oldest:
            late.append(self.queue.pop(0))
        for proposal in late:
            self._end(proposal, self._timeout(proposal))

    def _timeout(self, proposal: Proposal) -> RequestTimedOut:
        """Returns a timeout error with the probable reason, in upstream's words."""
        if self._leader_lost > self._leader_found:
            return RequestTimedOut("possibly due to connection lost")
        if proposal.tick <= self._leader_found:
            return RequestTimedOut("possibly due to previous leader failure")
        return RequestTimedOut()

    def fail(self, error: Exception) -> None:
        """Fails all proposals."""
        waiting = [*self.pending.values(), *self.queue]
        self.pending.clear()
        self.queue.clear()
        for proposal in waiting:
            self._end(proposal, error)

    def _end(self, proposal: Proposal, error: Exception) -> None:
        self.failed += 1
        if proposal.done is not None:
            proposal.done(None, error)


def create_waiter() -> tuple["asyncio.Future[Any]", Done]:
    """Returns a future and the callback that completes it. The callback does nothing if the waiting task was canceled."""
    future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()

    def done(result: Any, error: Exception | None) -> None:
        if future.done():
            return
        if error is not None:
            future.set_exception(error)
        else:
            future.set_result(result)

    return future, done
