"""Cluster membership of a Raft group: voters, learners, and how a configuration change modifies them (§6; thesis §4.1,
§4.3).

A simple change adds or removes one voter. A joint change replaces any number of voters in two steps:

simple    voters {1,2,3} ──add 4──► {1,2,3,4}              the old and the new majority share a member
joint     voters {1,2,3} ──remove 3, add 4──► {1,2,4} & {1,2,3} ──leave──► {1,2,4}

While the configuration is joint, elections and commits need a majority of both sets. A voter that becomes a learner
stays in `learners_next` until the group leaves the joint configuration.

invariant: a member is a voter of the incoming set or a learner, never both
invariant: `learners_next` contains only voters of the outgoing set
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from k8sfromscratch.components.etcd.raft.types import (
    ConfChangeRefused,
    ConfChangeSingle,
    ConfChangeTransition,
    ConfChangeType,
    ConfChangeV2,
    ConfState,
)


@dataclass(slots=True)
class Configuration:
    voters: set[int] = field(default_factory=set)
    outgoing: set[int] = field(default_factory=set)
    learners: set[int] = field(default_factory=set)
    learners_next: set[int] = field(default_factory=set)
    auto_leave: bool = False

    @classmethod
    def from_state(cls, state: ConfState) -> "Configuration":
        return cls(
            set(state.voters),
            set(state.voters_outgoing),
            set(state.learners),
            set(state.learners_next),
            state.auto_leave,
        )

    def to_conf_state(self) -> ConfState:
        def ordered(each: Iterable[int]) -> tuple[int, ...]:
            return tuple(sorted(each))

        return ConfState(
            ordered(self.voters),
            ordered(self.learners),
            ordered(self.outgoing),
            ordered(self.learners_next),
            self.auto_leave,
        )

    @property
    def is_joint(self) -> bool:
        return bool(self.outgoing)

    @property
    def members(self) -> set[int]:
        return self.voters | self.outgoing | self.learners | self.learners_next

    def is_voter(self, member: int) -> bool:
        return member in self.voters or member in self.outgoing


def apply_change(old: Configuration, change: ConfChangeV2) -> Configuration:
    """Returns the configuration after the change. Raises ConfChangeRefused if the change is not valid.

    All members apply the same changes in the same order, so a refused change is refused on every member.
    """
    new = Configuration(set(old.voters), set(old.outgoing), set(old.learners), set(old.learners_next), old.auto_leave)
    if change.leaves_joint:
        if not old.is_joint:
            raise ConfChangeRefused("the configuration is not joint")
        new.learners |= new.learners_next
        new.outgoing, new.learners_next, new.auto_leave = set(), set(), False
        return new
    if old.is_joint:
        raise ConfChangeRefused("the configuration is joint: leave it first")
    if change.needs_joint:
        new.outgoing = set(old.voters)
        new.auto_leave = change.transition != ConfChangeTransition.JOINT_EXPLICIT
    for each in change.changes:
        _apply_single(new, each)
    if not new.voters:
        raise ConfChangeRefused("the change would remove the last voter")
    if not change.needs_joint and len(old.voters ^ new.voters) > 1:
        raise ConfChangeRefused("the change affects more than one voter: use a joint change")
    return new


def _apply_single(new: Configuration, change: ConfChangeSingle) -> None:
    member = change.node_id
    if not member or change.type == ConfChangeType.UPDATE_NODE:
        return
    match change.type:
        case ConfChangeType.ADD_NODE:
            new.learners.discard(member)
            new.learners_next.discard(member)
            new.voters.add(member)
        case ConfChangeType.ADD_LEARNER_NODE:
            new.voters.discard(member)
            (new.learners_next if member in new.outgoing else new.learners).add(member)
        case ConfChangeType.REMOVE_NODE:
            new.voters.discard(member)
            new.learners.discard(member)
            new.learners_next.discard(member)
