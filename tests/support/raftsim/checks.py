"""Invariants that must hold throughout a run (figure 3 of the Raft paper), and the consistency that clients observe."""

from dataclasses import dataclass, field

from k8sfromscratch.components.etcd.raft.node import RawNode, Ready
from k8sfromscratch.components.etcd.raft.types import Entry, Message, MessageType, Role
from k8sfromscratch.core.protocols.etcd.types import Event
from tests.support.checks.linearizability import Operation, is_linearizable


class Violation(AssertionError):
    """The run violates an invariant, so there is a bug."""


def require(holds: bool, what: str) -> None:
    if not holds:
        raise Violation(what)


@dataclass(slots=True)
class Checks:
    leaders: dict[int, int] = field(default_factory=dict)
    votes: dict[tuple[int, int], int] = field(default_factory=dict)
    written: dict[tuple[int, int], tuple[bytes, int | None]] = field(default_factory=dict)
    """(index, term) -> (data, term of the entry before)."""
    committed: dict[int, Entry] = field(default_factory=dict)
    outcomes: dict[int, object] = field(default_factory=dict)
    """The result of applying the entry at each index."""
    events: dict[int, list[Event]] = field(default_factory=dict)
    """The events of each revision."""
    operations: dict[bytes, list[Operation]] = field(default_factory=dict)
    lease_alive_until: dict[int, int] = field(default_factory=dict)
    _own_commit: dict[int, tuple[int, int]] = field(default_factory=dict)

    def ready(self, node: RawNode, ready: Ready) -> list[tuple[Entry, int | None]]:
        """Checks a Ready. Returns its entries with the terms before them, for `persisted`."""
        if node.role == Role.LEADER:
            self._leads(node)
        return [(entry, node.log.term(entry.index - 1)) for entry in ready.entries]

    def _leads(self, node: RawNode) -> None:
        new = (node.term, node.id) not in self.leaders.items()
        require(
            self.leaders.setdefault(node.term, node.id) == node.id, f"election safety: two leaders in term {node.term}"
        )
        log = node.log
        if new:
            for index, entry in self.committed.items():
                if index > log.offset:
                    require(
                        log.term(index) == entry.term,
                        f"leader completeness: leader {node.id} of term {node.term} lacks committed entry {index}",
                    )
            self._own_commit[node.id] = (node.term, log.committed)
        term, before = self._own_commit.get(node.id, (0, 0))
        if term == node.term and log.committed > before:
            require(
                log.term(log.committed) == node.term,
                f"leader {node.id} commits entry {log.committed} of an earlier term by counting (§5.4.2)",
            )
            self._own_commit[node.id] = (term, log.committed)

    def sent(self, m: Message) -> None:
        """Checks sent votes. Votes that were lost in a crash before they were sent do not count."""
        if m.type == MessageType.VOTE or (m.type == MessageType.VOTE_RESP and not m.reject):
            vote = m.from_ if m.type == MessageType.VOTE else m.to
            require(
                self.votes.setdefault((m.from_, m.term), vote) == vote, f"member {m.from_} votes twice in term {m.term}"
            )

    def persisted(self, entries: list[tuple[Entry, int | None]]) -> None:
        for entry, term_before in entries:
            found = (entry.data, term_before)
            same = self.written.setdefault((entry.index, entry.term), found) == found
            require(
                same,
                f"log matching: entry {entry.index} of term {entry.term}, or the one before it, differs between two logs",
            )

    def applied(self, member: int, before: int, entry: Entry) -> None:
        require(entry.index == before + 1, f"member {member} applies entry {entry.index} after {before}")
        known = self.committed.setdefault(entry.index, entry)
        require(known == entry, f"state machine safety: member {member} applies another entry {entry.index}")

    def outcome(self, member: int, index: int, outcome: object) -> None:
        require(
            self.outcomes.setdefault(index, outcome) == outcome,
            f"member {member}: applying entry {index} has another result than on other members",
        )

    def revoked(self, lease: int, now: int) -> None:
        until = self.lease_alive_until.get(lease, 0)
        require(now >= until, f"lease {lease} was renewed until {until} but revoked at {now}")

    def watched(self, watcher: int, since: int, received: list[tuple[int, list[Event]]], last: int) -> None:
        """Checks that a watch received all revisions from `since` to `last` completely, once and in order."""
        expected = [(revision, self.events[revision]) for revision in sorted(self.events) if since <= revision <= last]
        require(received == expected, f"watch {watcher} got {[r for r, _ in received]} of {[r for r, _ in expected]}")

    def histories(self) -> None:
        for key, operations in self.operations.items():
            require(is_linearizable(operations), f"the history of {key!r} is not linearizable")
