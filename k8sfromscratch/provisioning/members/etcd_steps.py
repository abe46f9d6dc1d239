"""Changes the members of etcd: observes the cluster, asks `model.decisions.membership` for a step, does it, and repeats."""

from collections import Counter

from k8sfromscratch.machine_tool.layout import ETCD_DATA, build_peer_url
from k8sfromscratch.provisioning.cluster.deployment import Deployment, Master
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.keys.key_copies import record_departure
from k8sfromscratch.provisioning.model.decisions.membership import find_holder, plan_members
from k8sfromscratch.provisioning.model.decisions.rollout import ETCD
from k8sfromscratch.provisioning.model.decisions.topology import Action, Refused, Role, Step
from k8sfromscratch.provisioning.notices import logger
from k8sfromscratch.provisioning.preflight.observed_cluster import ObservedCluster

SETTLE_S = 60.0
"""After a restart or an election, members are healthy again within this time."""
POLL_S = 1.0
REPEATS_MAX = 3
"""A step that is necessary again this often has no lasting effect."""
ROTATE = (
    "A master has left the cluster, and its disk had all keys of the cluster. Replace them with `kfs cluster rotate`,"
    " unless you trust everyone who can read that disk"
)


def converge(cluster: ObservedCluster, *, with_removals: bool) -> ObservedCluster:
    """Does the steps that are necessary, and returns the last observation. Raises StepFailed.

    `with_removals` includes the steps of working members.
    """
    done: Counter[tuple[Action, str]] = Counter()
    while True:
        present, steps = _wait_for_plan(cluster, with_removals)
        if not steps:
            return present
        step = steps[0]
        done[step.action, step.name] += 1
        if done[step.action, step.name] > REPEATS_MAX:
            raise StepFailed(
                f"the etcd member {step.name} does not stay healthy: check that the masters reach each other's ports"
                " 2379 and 2380, and read `journalctl --unit etcd` on them",
                code=Code.MEMBER_CHANGE_FAILED,
            )
        _perform(present, step, is_last=len(steps) == 1)
        report_step(cluster.deployment, step)
        if len(steps) == 1 and step.action is Action.BOOTSTRAP:
            return present  # the apiserver loads while the only member starts


def report_step(deployment: Deployment, step: Step) -> None:
    done = f"{step.name}: {step.action.value[0]} {step.subject}"
    logger.info(f"    {done}: done")
    deployment.irreversible_steps.append(done)
    deployment.note_change()


def _wait_for_plan(cluster: ObservedCluster, with_removals: bool) -> tuple[ObservedCluster, tuple[Step, ...]]:
    """Returns no steps if etcd has no quorum and no change depends on it, because a later restart may repair it."""
    for attempt in cluster.deployment.clock.repeat(SETTLE_S * cluster.deployment.data.timeout_factor, POLL_S):
        present = cluster.read_again(with_nodes=False)
        try:
            plan = plan_members(present.topology)
            if present.topology.etcd is not None or plan.joins or (attempt.is_last and not with_removals):
                return present, (*plan.joins, *(plan.removals if with_removals else ()))
            problem = Code.NO_QUORUM.mark("etcd has no quorum: start the other masters")
        except Refused as refused:
            problem = "\n".join(refused.args)
    raise StepFailed(problem)


def _perform(cluster: ObservedCluster, step: Step, *, is_last: bool) -> None:
    deployment = cluster.deployment
    masters = {master.name: master for master in deployment.masters}
    own = f"{step.name}={build_peer_url(step.address)}"
    match step.action:
        case Action.BOOTSTRAP:
            start_member(masters[step.name], ETCD_INITIAL_CLUSTER_STATE="new", ETCD_INITIAL_CLUSTER=own)
            # A member that is still loading has no data, so the next observation would create the cluster again.
            if not is_last:
                masters[step.name].remote.wait_for_member()
        case Action.JOIN:
            others = _select_voter(cluster, step).add_member(step.address)
            start_member(masters[step.name], ETCD_INITIAL_CLUSTER=f"{own},{others}")
            masters[step.name].remote.wait_for_member()
        case Action.PROMOTE:
            _select_voter(cluster, step).promote_member(step.member_id)
        case Action.MOVE:
            # In this order, the old address in the list of members shows the next run that the step is not complete.
            start_member(masters[step.name])
            _select_voter(cluster, step).move_member(step.member_id, step.address)
        case Action.LEAD:
            assert cluster.topology.etcd is not None
            leader = next(member for member in cluster.topology.etcd.members if member.is_leader)
            _select_voter(cluster, step).elect_member(step.member_id, leader.address)
        case Action.REMOVE_MEMBER:
            record_departure(deployment, is_master=True)
            _select_voter(cluster, step).remove_member(step.member_id)
            if step.name != step.address:  # a member without a name never ran
                deployment.report.notify(ROTATE)
        case Action.DISCARD:
            masters[step.name].remote.discard_member()
            text = f"{step.name} had the data of a removed member of etcd. They are now in {ETCD_DATA}/removed-*"
            deployment.report.notify(text)


def start_member(master: Master, **variables: str) -> None:
    """Restarts the member with its wanted flags, so the rollout need not do that again."""
    master.remote.start_member(master.member_files, variables)
    if not master.pending.has_code and not master.pending.drop_ins:
        master.pending.units.pop(ETCD, None)
        master.pending.reasons.pop(ETCD, None)


def _select_voter(cluster: ObservedCluster, step: Step) -> MasterRemote:
    """Returns the machine of a healthy voter. It prefers one that the step does not concern, and that stays."""
    topology = cluster.topology
    assert topology.etcd is not None
    voters = [member for member in topology.etcd.members if member.is_healthy and not member.is_learner]
    holders = []
    for voter in voters:
        if holder := find_holder(topology, voter):
            holders.append((voter, holder))
    if not holders:
        raise StepFailed(
            "no machine of a healthy member of etcd can be reached: check `ssh` to the masters",
            code=Code.MACHINES_MISSING,
        )
    _, holder = min(holders, key=lambda pair: (pair[0].id == step.member_id, pair[1].role is not Role.MASTER))
    return cluster.get_master(holder.name, holder.address)
