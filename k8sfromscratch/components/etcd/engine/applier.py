"""Applies committed log entries in order: records to the state machine, configuration changes to Raft and the
membership. Sends the results to their proposals.

The operation of a proposal of this process is in memory and found by its request number. All other entries are
decoded.

    invariant: `index`, `term` and `conf_state` are those of the last applied entry
"""

from collections.abc import Callable, Sequence

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.etcd.disk.lmdb_backend import Meta
from k8sfromscratch.components.etcd.engine.entries import HEAD_BYTES, read_context, read_head
from k8sfromscratch.components.etcd.engine.group import LastVoter, MembershipRefused
from k8sfromscratch.components.etcd.engine.proposals import Proposals
from k8sfromscratch.components.etcd.engine.state_machine import Kind, StateMachine, read
from k8sfromscratch.components.etcd.mvcc.errors import MvccError
from k8sfromscratch.components.etcd.raft import confchange, raftpb
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import ConfChangeRefused, Entry
from k8sfromscratch.core.protocols.etcd.types import Event

Published = Callable[[int, Sequence[Event]], None]


class Applier:
    def __init__(
        self,
        machine: StateMachine,
        meta: Meta,
        node: RawNode,
        proposals: Proposals,
        clock: Clock,
        members_changed: Callable[[], None],
    ) -> None:
        self.machine, self._node, self._proposals, self._clock = machine, node, proposals, clock
        self.index, self.term, self.conf_state = meta.index, meta.term, meta.conf_state
        self._members_changed = members_changed
        self.subscribers: list[Published] = []

    def meta(self) -> Meta:
        store = self.machine.store
        return Meta(self.index, store.revision, store.compact_revision, self.term, self.conf_state)

    def take_over(self, machine: StateMachine, meta: Meta) -> None:
        """Replaces the state by that of a leader's snapshot."""
        self.machine.take_over(machine)
        self.index, self.term, self.conf_state = meta.index, meta.term, meta.conf_state
        self._members_changed()

    def apply(self, entries: Sequence[Entry]) -> None:
        """Applies committed entries. Raises WalError for a record of an unknown kind."""
        now, pending = self._clock.monotonic(), self._proposals.pending
        for entry in entries:
            self.index, self.term = entry.index, entry.term
            if entry.type:
                self._change_members(entry)
                continue
            data = entry.data
            if not data:
                continue
            kind, request = read_head(data)
            proposal = pending.pop(request, None)
            op = proposal.op if proposal is not None else read(kind, data[HEAD_BYTES:])
            try:
                result, revision, events = self.machine.apply(kind, op, now)
            except (MvccError, MembershipRefused) as refused:
                if proposal is not None and proposal.done is not None:
                    proposal.done(None, refused)
                continue
            if events:
                for published in self.subscribers:
                    published(revision, events)
            if kind == Kind.MEMBER:
                self._members_changed()
            if proposal is not None and proposal.done is not None:
                proposal.done(result, None)

    def _change_members(self, entry: Entry) -> None:
        """Applies a configuration change. The membership and Raft's rules refuse a change identically on every member.
        Raft does not receive a refused change.
        """
        change = raftpb.decode_conf_change(entry)
        request, added = read_context(change)
        proposal = self._proposals.pending.pop(request, None)
        error: Exception | None = None
        try:
            self.machine.membership.check(change, added)
            confchange.apply_change(confchange.Configuration.from_state(self.conf_state), change)
        except MembershipRefused as refused:
            error = refused
        except ConfChangeRefused:
            error = LastVoter()
        if error is None:
            self.conf_state = self._node.apply_conf_change(entry)
            self.machine.membership.change(change, added)
            self.machine.changes += 1
            self._members_changed()
        if proposal is not None and proposal.done is not None:
            proposal.done(None, error)
