"""Chooses the steps that make the masters of the cluster file the voting members of etcd, one step at a time.

    new cluster        BOOTSTRAP on one master. All others join, so no two masters ever decide to create a cluster.
    new master         JOIN as a learner ─► PROMOTE when it is healthy
    empty disk         REMOVE_MEMBER ─► JOIN ─► PROMOTE. A member that has forgotten its votes must get a new ID.
    other address      MOVE
    leaves the file    LEAD another member ─► REMOVE_MEMBER, after all new masters vote

Invariants:

1. A cluster is founded only if every machine that could have its data was read and has no data.
2. After each step, a majority of the voters is healthy. Only the restart of a single master interrupts etcd.
3. A voter is removed only with the user's confirmation, or if a machine with an empty disk has taken its place.

`plan_members` applies the expected effect of each step, so that it refuses a change before the first step if a later
one is not safe. Ongaro's thesis describes changes of one server at a time (§4.1) and learners (§4.2.1).
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.topology import (
    CONFIRM,
    Action,
    Etcd,
    EtcdData,
    MachineState,
    Member,
    Refused,
    Role,
    Step,
    Topology,
)


@dataclass(frozen=True)
class MemberPlan:
    joined: Topology
    """The expected state after `joins`."""
    joins: tuple[Step, ...] = ()
    removals: tuple[Step, ...] = ()
    """They remove working members, and must wait until no client depends on their masters."""
    kept: tuple[Member, ...] = ()
    """Members that the user's confirmation would remove."""


def plan_members(topology: Topology) -> MemberPlan:
    """Returns all steps, if each of them succeeds. Raises Refused."""
    if not topology.has_own_etcd:
        return MemberPlan(topology)
    joins: list[Step] = []
    if topology.etcd is None:
        joins += _plan_without_quorum(topology)
        if not joins:
            return MemberPlan(topology)
        topology = predict(topology, joins[0])
    _check_data(topology)
    while step := _choose(_list_joins(topology)):
        joins.append(step)
        topology = predict(topology, step)
    joined = topology
    removals: list[Step] = []
    while topology.may_prune and (step := _choose(_list_removals(topology))):
        removals.append(step)
        topology = predict(topology, step)
    return MemberPlan(joined, tuple(joins), tuple(removals), tuple(_list_leaving(topology)))


# Safety conditions


def has_majority(voters: Sequence[Member]) -> bool:
    return sum(voter.is_healthy for voter in voters) > len(voters) // 2


def may_remove(etcd: Etcd, member: Member) -> bool:
    return has_majority([voter for voter in _list_voters(etcd) if voter != member])


def may_restart(etcd: Etcd, member: Member) -> bool:
    voters = _list_voters(etcd)
    return voters == [member] or has_majority(
        [replace(voter, is_healthy=False) if voter == member else voter for voter in voters]
    )


def may_promote(learner: Member) -> bool:
    """etcd itself also promotes a learner that has caught up and then died. With one voter, that ends the quorum."""
    return learner.is_healthy


def explain_lost_address(topology: Topology) -> str:
    """Returns the problem if a voter's machine no longer has its address. A single one is healthy anyway, but would not
    be with a second voter.
    """
    voters = _list_voters(_get_etcd(topology))
    for voter in voters:
        holder = find_holder(topology, voter)
        names = topology.holders[voter.id]
        # A killed MOVE can leave a single voter listening on another address than that of its member.
        is_half_moved = (
            len(voters) == 1
            and any(machine.address != voter.address for machine in names)
            and not any(machine.role is Role.MASTER and machine.address == voter.address for machine in names)
        )
        if holder and (is_half_moved or (holder.own_addresses and voter.address not in holder.own_addresses)):
            return Code.MEMBER_ADDRESS_CONFLICT.mark(
                f"no master can join etcd, because {holder.name} no longer has the address {voter.address} of its"
                " member: deploy it as a master with its new address first"
            )
    return ""


def list_unread_masters(topology: Topology) -> list[MachineState]:
    """Returns the machines that may have data of etcd and were not read."""
    read = {machine.address for machine in topology.machines if machine.is_read}
    suspects = (machine for machine in topology.machines if machine.role is Role.MASTER or machine.was_master)
    return [machine for machine in suspects if machine.address not in read]


# Without a list of members


def _plan_without_quorum(topology: Topology) -> list[Step]:
    """Returns the step that founds a cluster, or no step if the deployment may only repair the existing members."""
    masters = topology.select(Role.MASTER)
    empty = [machine for machine in masters if machine.is_usable and machine.data is None]
    holders = [machine for machine in topology.machines if machine.data is not None]
    if not holders:
        if unread := list_unread_masters(topology):
            raise Refused(
                *(
                    Code.MASTER_UNREADABLE.mark(
                        f"the master {master.name} ({master.address}) may contain the cluster's data and keys, but"
                        " cannot be read: start it, or use `kfs cluster restore`. A new cluster needs another name or"
                        " directory"
                    )
                    for master in unread
                )
            )
        return [Step(Action.BOOTSTRAP, machine.name, machine.address) for machine in empty[:1]]
    if any(holder.role is Role.MASTER and holder.is_usable and not holder.is_etcd_started for holder in holders):
        return []  # the deployment starts this member, and then observes the cluster again
    down = [master for master in list_unread_masters(topology) if master.was_master]
    if empty and len(down) >= len(holders):
        raise Refused(
            Code.NO_QUORUM.mark(
                f"{_join_names(empty)} cannot join etcd, because its members have no quorum: start"
                f" {_join_names(down)}. If they are lost, replace them in the file, and use `kfs cluster restore`"
            )
        )
    if empty:
        raise Refused(
            Code.NO_QUORUM.mark(
                f"{_join_names(empty)} cannot join etcd, because its members have no quorum: first deploy the other"
                f" machines, and exclude {_join_names(empty)} with --limit. If the data of most masters are lost, use"
                " `kfs cluster restore`"
            )
        )
    former = {(machine.name, machine.address) for machine in topology.select(Role.FORMER) if machine.was_master}
    moved = [
        holder
        for holder in holders
        if holder.is_usable
        and any(name == holder.node_name and old not in holder.own_addresses for name, old in former)
    ]
    if moved and len(masters) > 1:
        raise Refused(
            Code.NO_QUORUM.mark(
                f"the members of etcd have no quorum, because the addresses of {_join_names(moved)} have changed: add"
                " the old addresses to the machines until this deployment has ended, or use `kfs cluster restore`"
            )
        )
    return []


def _join_names(named: Iterable[MachineState | Member]) -> str:
    return ", ".join(item.name or item.address for item in named)


# Members and their machines


def _get_etcd(topology: Topology) -> Etcd:
    assert topology.etcd is not None
    return topology.etcd


def _list_voters(etcd: Etcd) -> list[Member]:
    return [member for member in etcd.members if not member.is_learner]


def find_holder(topology: Topology, member: Member) -> MachineState | None:
    """Returns the machine that has the member's data, if it was read."""
    return next(iter(topology.holders[member.id]), None)


def _list_non_members(topology: Topology) -> list[MachineState]:
    """Returns the masters that this run can change and that are no members."""
    inside = {machine.address for holders in topology.holders.values() for machine in holders}
    return [master for master in topology.select(Role.MASTER) if master.is_usable and master.address not in inside]


def _check_data(topology: Topology) -> None:
    etcd = _get_etcd(topology)
    for machine in topology.select(Role.MASTER):
        if machine.data and machine.is_usable and machine.data.cluster_id not in (0, etcd.cluster_id):
            raise Refused(
                Code.ETCD_DATA_CONFLICT.mark(
                    f"{machine.name} has data of the etcd cluster {machine.data.cluster_id:x}, but the other masters"
                    f" form the cluster {etcd.cluster_id:x}: stop etcd on it, and move /var/lib/etcd away if these"
                    " data are obsolete"
                )
            )
    for holders in topology.holders.values():
        copies = [holder for holder in holders if holder.role is not Role.FORMER]
        if len(copies) > 1:
            raise Refused(
                Code.ETCD_DATA_CONFLICT.mark(
                    f"{_join_names(copies)} have the data of the same member of etcd: stop etcd on the copy, and"
                    " delete its /var/lib/etcd"
                )
            )


def _is_lost(topology: Topology, member: Member) -> bool:
    """Returns whether a master without the member's data has taken its place."""
    if find_holder(topology, member) is not None:
        return False
    for machine in _list_non_members(topology):
        # A member continues to respond for a while after its files were deleted.
        if machine.address == member.address and (machine.is_etcd_started or not member.is_healthy):
            return True
        if machine.name == member.name and not member.is_healthy:
            return True
    return False


def _is_leaving(topology: Topology, member: Member) -> bool:
    """Returns whether the file no longer has the member's machine as a master. A machine that is only down stays."""
    if holder := find_holder(topology, member):
        return holder.role is Role.FORMER or (holder.role is Role.WORKER and holder.is_usable)
    return not any(
        (machine.address == member.address and (machine.role is Role.MASTER or not machine.is_usable))
        or (machine.name == member.name and not machine.is_usable)
        for machine in topology.listed
    )


def _list_leaving(topology: Topology) -> list[Member]:
    return [member for member in _get_etcd(topology).members if _is_leaving(topology, member)]


# Candidates for the next step

Candidate = Step | str
"""A step that is safe now, or the reason why a necessary one is not."""


def _choose(candidates: Iterable[Candidate]) -> Step | None:
    """Returns the first safe step, which may remove the obstacles of others. Raises Refused if all have obstacles."""
    obstacles = []
    for candidate in candidates:
        if isinstance(candidate, Step):
            return candidate
        obstacles.append(candidate)
    if obstacles:
        raise Refused(*obstacles)
    return None


def _list_joins(topology: Topology) -> Iterator[Candidate]:
    etcd = _get_etcd(topology)
    for member in sorted(etcd.members, key=lambda member: member.is_healthy):
        holder = find_holder(topology, member)
        is_leaving = _is_leaving(topology, member)
        is_ours = holder is not None and holder.role is Role.MASTER and holder.is_usable
        if _is_lost(topology, member) or (is_leaving and member.is_learner):
            yield _remove(etcd, member)
        elif is_leaving and not member.is_healthy and topology.may_prune:
            yield _remove(etcd, member)  # first, so that the majority does not grow with it
        elif holder and is_ours and member.is_learner:
            is_ready = may_promote(member) and holder.address == member.address
            promotion = explain_lost_address(topology) or Step(Action.PROMOTE, holder.name, holder.address, member.id)
            yield promotion if is_ready else _remove(etcd, member)
        elif holder and is_ours and holder.address != member.address:
            yield _move(etcd, member, holder)
    for machine in _list_non_members(topology):
        yield _join(topology, machine)


def _list_removals(topology: Topology) -> Iterator[Candidate]:
    etcd = _get_etcd(topology)
    leaving = _list_leaving(topology)
    voting = {voter.address for voter in _list_voters(etcd) if voter not in leaving}
    missing = [machine for machine in topology.select(Role.MASTER) if machine.address not in voting]
    for member in sorted(leaving, key=lambda member: member.is_leader):
        if missing:
            yield Code.MEMBER_CHANGE_WAITS.mark(
                f"the master {_join_names([member])} cannot leave before {_join_names(missing)} has joined: start it"
            )
        else:
            yield _remove(etcd, member, leaving)


def _explain_majority(etcd: Etcd, member: Member, change: str) -> str:
    down = _join_names(voter for voter in _list_voters(etcd) if not voter.is_healthy and voter != member)
    remedy = f"repair {down} first" if down else "add masters first, or restore the list"
    return Code.QUORUM_AT_RISK.mark(
        f"etcd would lose its quorum if the member {_join_names([member])} {change}: {remedy}"
    )


def _transfer_leadership(etcd: Etcd, member: Member, avoided: Sequence[Member] = ()) -> Step | None:
    """Returns the step that moves the leadership away, because clients would otherwise wait for an election."""
    successors = [
        voter for voter in _list_voters(etcd) if voter.is_healthy and voter != member and voter not in avoided
    ]
    if not member.is_leader or not member.is_healthy or not successors:
        return None
    return Step(Action.LEAD, successors[0].name, successors[0].address, successors[0].id)


def _remove(etcd: Etcd, member: Member, leaving: Sequence[Member] = ()) -> Candidate:
    if not may_remove(etcd, member):
        return _explain_majority(etcd, member, "left")
    removal = Step(Action.REMOVE_MEMBER, _join_names([member]), member.address, member.id)
    return _transfer_leadership(etcd, member, leaving) or removal


def _move(etcd: Etcd, member: Member, machine: MachineState) -> Candidate:
    if others := [other for other in etcd.members if other.address == machine.address]:
        return Code.MEMBER_ADDRESS_CONFLICT.mark(
            f"{machine.name} cannot get the address {machine.address} of the etcd member {_join_names(others)}: move or"
            " remove that member in a deployment of its own"
        )
    if not may_restart(etcd, member):
        return _explain_majority(etcd, member, "restarted with its new address")
    return _transfer_leadership(etcd, member) or Step(Action.MOVE, machine.name, machine.address, member.id)


def _join(topology: Topology, machine: MachineState) -> Candidate:
    problem = f"{machine.name} cannot join etcd"
    for member in _get_etcd(topology).members:
        name = _join_names([member])
        if member.address == machine.address:
            return Code.MEMBER_ADDRESS_CONFLICT.mark(
                f"{problem}, because the member {name} still uses {machine.address}: check the machine's address"
            )
        if not member.is_healthy and _is_leaving(topology, member):
            return Code.MEMBER_CHANGE_WAITS.mark(
                f"{problem} while the member {name} is down, which has left the file: {CONFIRM}"
            )
        if member.is_learner:
            return Code.MEMBER_CHANGE_WAITS.mark(
                f"{problem} while the member {name} does not vote yet: start and deploy it first, or remove it from"
                " the file"
            )
    if machine.data == EtcdData(0, 0):
        return Code.ETCD_DATA_CONFLICT.mark(
            f"{problem}, because its /var/lib/etcd has unknown data: move them away if they are obsolete"
        )
    return explain_lost_address(topology) or Step(
        Action.DISCARD if machine.data else Action.JOIN, machine.name, machine.address
    )


# Expected effects


def predict(topology: Topology, step: Step) -> Topology:
    """Returns the topology after a step has succeeded."""
    etcd = topology.etcd or Etcd(1, ())
    members = {member.id: member for member in etcd.members}
    machines = list(topology.machines)

    def set_data(data: EtcdData | None) -> None:
        for place, machine in enumerate(machines):
            if (machine.role, machine.name) == (Role.MASTER, step.name):
                machines[place] = replace(machine, data=data, is_etcd_started=data is not None)

    match step.action:
        case Action.BOOTSTRAP | Action.JOIN:
            # Real IDs are positive.
            new = min([0, *members, *(machine.data.member_id for machine in machines if machine.data)]) - 1
            is_first = step.action is Action.BOOTSTRAP
            members[new] = Member(
                new, step.name, step.address, is_learner=not is_first, is_healthy=True, is_leader=is_first
            )
            set_data(EtcdData(etcd.cluster_id, new))
        case Action.PROMOTE:
            members[step.member_id] = replace(members[step.member_id], is_learner=False)
        case Action.MOVE:
            members[step.member_id] = replace(members[step.member_id], address=step.address, is_healthy=True)
        case Action.LEAD:
            members = {key: replace(member, is_leader=key == step.member_id) for key, member in members.items()}
        case Action.REMOVE_MEMBER:
            del members[step.member_id]
        case Action.DISCARD:
            set_data(None)
    return replace(topology, machines=tuple(machines), etcd=Etcd(etcd.cluster_id, tuple(members.values())))
