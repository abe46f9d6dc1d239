"""Changes the members of etcd: observes the cluster, asks `core.lifecycle.membership` for a step, does it, and repeats.

It decides nothing. The machines are an argument, so that tests run the same steps with processes on one host.
"""

import time
from collections import Counter
from typing import Protocol

from k8sfromscratch.core.lifecycle.membership import find_holder, plan_members
from k8sfromscratch.core.lifecycle.topology import Action, Machine, Refused, Role, Step, Topology
from k8sfromscratch.roles.lib.etcd_members import build_peer_url
from k8sfromscratch.roles.lib.remote import StepFailed

SETTLE_S, POLL_S = 60.0, 1.0
"""After a restart or an election, members are healthy again within this time."""
REPEATS_MAX = 3
"""A step that is necessary again this often has no lasting effect."""


class Masters(Protocol):
    """The machines that run etcd. All methods raise StepFailed."""

    patience: float

    def observe(self) -> Topology: ...

    def ask(self, machine: Machine, *words: str) -> str:
        """Runs a command of `member_program` on the machine, and returns its output."""

    def start(self, machine: Machine, variables: dict[str, str], *, waits: bool) -> None:
        """Restarts the member with its wanted flags and, this time, with the variables. `waits` until it serves clients."""

    def discard(self, machine: Machine) -> None:
        """Stops the member, and moves its data away."""

    def report(self, step: Step) -> None:
        """Is called after each step."""


def converge(masters: Masters, *, with_removals: bool) -> None:
    """Does the steps that are necessary. `with_removals` includes those of working members. Raises StepFailed."""
    done: Counter[tuple[Action, str]] = Counter()
    while True:
        topology, steps = _wait_for_plan(masters, with_removals)
        if not steps:
            return
        step = steps[0]
        done[step.action, step.name] += 1
        if done[step.action, step.name] > REPEATS_MAX:
            raise StepFailed(
                f"the etcd member {step.name} does not stay healthy: check that the masters reach each other's ports"
                " 2379 and 2380, and read `journalctl --unit etcd` on them"
            )
        _perform(masters, topology, step, is_last=len(steps) == 1)
        masters.report(step)
        if len(steps) == 1 and step.action is Action.FOUND:
            return  # the apiserver loads while the only member starts


def _wait_for_plan(masters: Masters, with_removals: bool) -> tuple[Topology, tuple[Step, ...]]:
    """Returns no steps if etcd has no quorum and no change depends on it, because a later restart may repair it."""
    until_s = time.monotonic() + SETTLE_S * masters.patience
    while True:
        topology, is_late = masters.observe(), time.monotonic() > until_s
        try:
            plan = plan_members(topology)
            if topology.etcd is not None or plan.joins or (is_late and not with_removals):
                return topology, (*plan.joins, *(plan.removals if with_removals else ()))
            problem = "etcd has no quorum: start the other masters"
        except Refused as refused:
            problem = "\n".join(refused.args)
        if is_late:
            raise StepFailed(problem)
        time.sleep(POLL_S)


def _perform(masters: Masters, topology: Topology, step: Step, *, is_last: bool) -> None:
    member = f"{step.member_id:x}"
    if step.action is Action.LEAD:
        assert topology.etcd is not None
        leader = next(each for each in topology.etcd.members if each.is_leader)
        masters.ask(_select_voter(topology, step), "lead", member, leader.address)
        return
    if step.action is Action.REMOVE_MEMBER:
        masters.ask(_select_voter(topology, step), "remove", member)
        return
    machine = next(each for each in topology.select(Role.MASTER) if each.name == step.name)
    own = f"{step.name}={build_peer_url(step.address)}"
    match step.action:
        case Action.FOUND:
            # A member that is still loading has no data, so the next observation would create the cluster again.
            masters.start(
                machine, {"ETCD_INITIAL_CLUSTER_STATE": "new", "ETCD_INITIAL_CLUSTER": own}, waits=not is_last
            )
        case Action.JOIN:
            others = masters.ask(_select_voter(topology, step), "add", step.address).strip()
            masters.start(machine, {"ETCD_INITIAL_CLUSTER": f"{own},{others}"}, waits=True)
        case Action.PROMOTE:
            masters.ask(_select_voter(topology, step), "promote", member)
        case Action.MOVE:
            # In this order, the old address in the list of members shows the next run that the step is not complete.
            masters.start(machine, {}, waits=False)
            masters.ask(_select_voter(topology, step), "move", member, step.address)
        case Action.DISCARD:
            masters.discard(machine)


def _select_voter(topology: Topology, step: Step) -> Machine:
    """Returns the machine of a healthy voter. It prefers one that the step does not concern, and that stays."""
    assert topology.etcd is not None
    voters = [each for each in topology.etcd.members if each.is_healthy and not each.is_learner]
    holders = [(voter, holder) for voter in voters if (holder := find_holder(topology, voter))]
    if not holders:
        raise StepFailed("no machine of a healthy member of etcd can be reached: check `ssh` to the masters")
    return min(holders, key=lambda pair: (pair[0].id == step.member_id, pair[1].role is not Role.MASTER))[1]
