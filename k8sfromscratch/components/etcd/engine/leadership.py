"""Finds the leader of the cluster, decides whether this member may act as leader, and transfers leadership."""

import logging
from collections.abc import Callable

from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.etcd.engine.applier import Applier
from k8sfromscratch.components.etcd.engine.group import BadTransferee, NotLeader
from k8sfromscratch.components.etcd.engine.leadership_transfer import transfer_leadership
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.types import Role

log = logging.getLogger(__name__)


class Leadership:
    """Whether this member leads, and whether it may act as leader.

    invariant: a member is `is_leader` only after it has applied an entry of its own term, because only then its state
    contains every earlier entry
    """

    def __init__(self, node: RawNode, applier: Applier, clock: Clock) -> None:
        self._node, self._applier, self._clock = node, applier, clock
        self.is_alone = False
        """Whether this member leads and is a majority by itself."""
        self._led_term = 0
        """The last term in which this member led and applied an entry of its own."""
        self._seen = (0, Role.FOLLOWER, 0)
        self.listeners: list[Callable[[int], None]] = []
        """Called with the leader, or 0, after a change."""

    @property
    def is_leader(self) -> bool:
        return self._led_term == self._node.term and self._node.role == Role.LEADER

    def confirm(self) -> None:
        """Restarts the time of all leases after this member has applied the first entry of its own term as leader.

        Must be called after entries were applied.
        """
        if self._node.role == Role.LEADER and self._applier.term == self._node.term != self._led_term:
            self._led_term = self._node.term
            self._applier.machine.store.leases.promote(self._clock.monotonic())

    def update(self, on_new_leader: Callable[[int], None]) -> bool:
        """Compares leader, role and term with the last call. Returns whether they changed.

        Calls `on_new_leader` before the listeners if another member leads.
        """
        node, voters = self._node, self._applier.conf_state
        self.is_alone = voters.voters == (node.id,) and not voters.voters_outgoing and self.is_leader
        seen = (node.lead, node.role, self._led_term)
        if seen == self._seen:
            return False
        before, self._seen = self._seen[0], seen
        if before != node.lead:
            log.info(
                "member %x leads in term %d" if node.lead else "member %x no longer leads in term %d",
                node.lead or before,
                node.term,
            )
            on_new_leader(node.lead)
        for changed in list(self.listeners):
            changed(node.lead)
        return True

    async def transfer(self, to: int, wake: Callable[[], None], within_s: float) -> None:
        """Makes another member the leader. Raises NotLeader, BadTransferee, TransferTimedOut."""
        if self._node.role != Role.LEADER:
            raise NotLeader
        if to == self._node.id:
            return
        if to not in self._applier.conf_state.voters:
            raise BadTransferee
        await transfer_leadership(self._node, to, self.listeners, wake, within_s)
