"""`--force-new-cluster`: a member continues alone after a permanent loss of the other members.

    log      … 7 8 | 9 10            8 is the last entry that this member knows to be committed
    becomes  … 7 8 | 9' 10'          9' and 10' remove the two other members and are committed

The new entries and the hard state are written in one frame, so a crash leaves either the old log or the new one.

The entries after the last committed one are discarded, as in upstream etcd. This member has not acknowledged them, and
the other members may have replaced them. The IDs of the other members count as removed: if such a member returns, it
is rejected and stops.

A member that is already alone is not changed, because all of its log is committed. The flag therefore does no harm if
it remains set.
"""

import logging
from collections.abc import Callable
from contextlib import closing

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.etcd.disk.commit_mark import CommitMark, mark_path
from k8sfromscratch.components.etcd.engine.applier import Applier
from k8sfromscratch.components.etcd.engine.data_directory import Opened
from k8sfromscratch.components.etcd.engine.entries import with_context
from k8sfromscratch.components.etcd.engine.group import Group
from k8sfromscratch.components.etcd.engine.proposals import Proposals
from k8sfromscratch.components.etcd.raft import raftpb
from k8sfromscratch.components.etcd.raft.node import RawNode
from k8sfromscratch.components.etcd.raft.state import Config
from k8sfromscratch.components.etcd.raft.types import ConfChangeSingle, ConfChangeType, ConfChangeV2, Entry, EntryType
from k8sfromscratch.storage.interface import StorageError

log = logging.getLogger(__name__)


class NoMemberData(StorageError):
    """The data directory belongs to no member of a cluster."""


def continue_alone(open_member: Callable[[], Opened], env: Env, group: Group) -> None:
    """Opens the member's data, removes the other members from the log, and closes the data. Call it in a thread before
    the data is opened for use, because it blocks. Raises NoMemberData and the errors of `open_member`.
    """
    opened = open_member()
    try:
        with closing(CommitMark(mark_path(opened.wal.folder))) as mark:
            _continue_alone(opened, env, group.member_id, mark.index)
    finally:
        opened.wal.close()
        opened.backend.close()


def _continue_alone(opened: Opened, env: Env, own: int, marked: int) -> None:
    found = opened.start
    committed = max(found.hard_state.commit, min(marked, found.offset + len(found.entries)))
    start = found._replace(hard_state=found.hard_state._replace(commit=committed))
    node = RawNode(Config(id=own), env.rng, start, lambda: None)
    applier = Applier(opened.machine, opened.meta, node, Proposals(env.rng, 1), env.clock, lambda: None)
    while node.has_ready():  # read the members as of the last committed entry, which may be newer than the file
        applier.apply(node.ready().committed_entries)
        node.advance()
    members = opened.machine.membership.members
    if own not in members:
        raise NoMemberData(
            f"member {own:x} has not joined a cluster yet, or was removed from it, so it has no data to continue with"
        )
    others = sorted(members.keys() - {own})
    if not others:
        return
    promoted = [ConfChangeSingle(ConfChangeType.ADD_NODE, own)] if members[own].is_learner else []
    changes = [*promoted, *(ConfChangeSingle(ConfChangeType.REMOVE_NODE, other) for other in others)]
    state = node.status().hard_state
    entries = [
        Entry(
            state.term,
            state.commit + number,
            raftpb.encode_conf_change(with_context(ConfChangeV2((change,)), 0, None)),
            EntryType.CONF_CHANGE_V2,
        )
        for number, change in enumerate(changes, 1)
    ]
    opened.wal.append(entries, state._replace(commit=entries[-1].index))
    log.warning(
        "member %x continues alone from entry %d; %d later entries, which may not have been committed, are discarded;"
        " removed members: %s",
        own,
        state.commit,
        node.log.last_index - state.commit,
        ", ".join(f"{other:x}" for other in others),
    )
