"""Helpers that several tests share. Subject: members, membership simulation."""

import itertools
import random
from collections import Counter
from dataclasses import dataclass, replace

from k8sfromscratch.provisioning.model.decisions.departures import plan_changes
from k8sfromscratch.provisioning.model.decisions.topology import (
    Action,
    Etcd,
    EtcdData,
    MachineState,
    Member,
    Role,
    Step,
    Topology,
)

CLUSTERS = 30
"""`make soak` simulates more."""
CHANGES_OF_A_CLUSTER = 20
RARE_SEED = 276
"""The first cluster that needs `explain_lost_address`. It runs first, so that the test of that condition ends early."""
OF_ETCD = (
    Action.BOOTSTRAP,
    Action.JOIN,
    Action.PROMOTE,
    Action.MOVE,
    Action.LEAD,
    Action.REMOVE_MEMBER,
    Action.DISCARD,
)


@dataclass(eq=False)
class Box:
    """A real machine. Its `role` is None if the file does not list it."""

    name: str
    address: str
    role: Role | None
    addresses: set[str]
    is_up: bool = True
    has_ssh: bool = True
    data: EtcdData | None = None
    listens: str = ""
    node_name: str = ""


@dataclass
class Seat:
    """A member in etcd's own list."""

    name: str
    address: str
    is_learner: bool


class World:
    def __init__(self, seed: int, counts: Counter[str]) -> None:
        self.crashed: set[int] = set()
        self.random, self.counts, self.numbers = random.Random(seed), counts, itertools.count(1)
        self.boxes: list[Box] = []
        self.seats: dict[int, Seat] = {}
        self.cluster_id = self.leader = 0
        self.known: dict[tuple[str, str], bool] = {}
        """The control host's file: whether each installed machine was a master."""
        self.resize()

    # What users and failures do

    def add_box(self, role: Role, name: str = "") -> None:
        number = next(self.numbers)
        self.boxes.append(Box(name or f"name-{number}", f"address-{number}", role, {f"address-{number}"}))

    def list_boxes(self, *roles: Role) -> list[Box]:
        return [box for box in self.boxes if box.role in roles]

    def resize(self) -> None:
        """Keeps some of the masters. Others leave or become workers, and workers or new machines take their places."""
        masters, size = self.list_boxes(Role.MASTER), self.random.choice((1, 3, 3, 5))
        for box in self.random.sample(
            masters, min(len(masters), max(len(masters) - size, self.random.choice((0, 0, 1, 5))))
        ):
            box.role = self.random.choice((None, None, Role.WORKER))
        while len(self.list_boxes(Role.MASTER)) < size:
            if (workers := self.list_boxes(Role.WORKER)) and self.random.random() < 0.5:
                self.random.choice(workers).role = Role.MASTER
            else:
                self.add_box(Role.MASTER)
        self.random.shuffle(self.boxes)

    def change(self) -> None:
        box = self.random.choice(self.list_boxes(Role.MASTER))
        match self.random.choice(
            ("resize", "resize", "resize", "rename", "move", "replace", "fail", "fail", "repair", "repair")
        ):
            case "resize":
                self.resize()
            case "rename":
                box.name = f"name-{next(self.numbers)}"
            case "move":
                box.address = f"address-{next(self.numbers)}"
                box.addresses = {box.address, *self.random.choice(((), box.addresses))}
            case "replace":
                box.role, box.is_up = None, self.random.random() < 0.5
                self.add_box(Role.MASTER, box.name)
            case "fail":
                self.fail()
            case "repair":
                self.repair()

    def fail(self) -> None:
        box = self.random.choice([box for box in self.boxes if box.data or box.role is Role.MASTER])
        match self.random.choice(("power", "power", "ssh", "disk")):
            case "power":
                box.is_up = False
            case "ssh":
                box.has_ssh = False
            case "disk":
                box.data, box.listens, box.node_name = None, "", ""

    def repair(self) -> None:
        self.crashed = set()
        for box in self.boxes:
            box.is_up = box.has_ssh = True

    # etcd

    def find_box(self, member: int) -> Box | None:
        for box in self.boxes:
            if box.data and box.data.member_id == member and box.data.cluster_id == self.cluster_id:
                return box
        return None

    def is_healthy(self, member: int) -> bool:
        box, seat = self.find_box(member), self.seats[member]
        is_alone = self.list_voters() == [member]
        if member in self.crashed:
            return False
        return bool(box and box.is_up and (is_alone or (box.listens == seat.address and seat.address in box.addresses)))

    def list_voters(self) -> list[int]:
        return [member for member, seat in self.seats.items() if not seat.is_learner]

    def has_quorum(self) -> bool:
        return 2 * sum(map(self.is_healthy, self.list_voters())) > len(self.list_voters())

    def execute(self, step: Step, is_killed: bool) -> None:
        """A killed step does only its first half."""
        box = next((box for box in self.list_boxes(Role.MASTER) if box.name == step.name), None)
        match step.action:
            case Action.BOOTSTRAP:
                assert not any(map(self.find_box, self.seats)), "a second cluster"
                self.cluster_id, self.leader = next(self.numbers), next(self.numbers)
                self.seats = {self.leader: Seat(step.name, step.address, False)}
                box.data, box.listens = EtcdData(self.cluster_id, self.leader), box.address
            case Action.JOIN:
                assert box.data is None and not any(seat.is_learner for seat in self.seats.values())
                member = next(self.numbers)
                self.seats[member] = Seat("" if is_killed else step.name, step.address, True)
                if not is_killed:
                    box.data, box.listens = EtcdData(self.cluster_id, member), box.address
            case Action.PROMOTE:
                self.seats[step.member_id].is_learner = False
            case Action.MOVE:
                box.listens = box.address
                assert self.has_quorum(), "a step has lost the quorum"
                if not is_killed:
                    self.seats[step.member_id].address = step.address
            case Action.LEAD:
                assert self.is_healthy(step.member_id)
                self.leader = step.member_id
            case Action.REMOVE_MEMBER:
                del self.seats[step.member_id]
            case Action.DISCARD:
                assert box.data.member_id not in self.seats, "the data of a member are discarded"
                box.data = None
        assert self.has_quorum(), "a step has lost the quorum"

    # A deployment

    def observe(self, may_prune: bool, excluded: list[Box]) -> Topology:
        def read(name: str, address: str, role: Role, box: Box | None) -> MachineState:
            listed = (name, address, role, frozenset({address}), self.known.get((name, address), False))
            if box is None or not (box.is_up and box.has_ssh):
                return MachineState(*listed)
            has_data = box.data is not None
            found = (frozenset(box.addresses), box.node_name, has_data, box.data, has_data)
            return MachineState(*listed, True, box not in excluded, *found)

        machines = [read(box.name, box.address, box.role, box) for box in self.boxes if box.role]
        for name, address in sorted(self.known.keys() - {(each.name, each.address) for each in machines}):
            box = next((box for box in self.boxes if box.role is None and address in box.addresses), None)
            machines.append(read(name, address, Role.FORMER, box))
        healthy = [member for member in self.seats if self.is_healthy(member)]
        asked = {each.data for each in machines} & {
            EtcdData(self.cluster_id, each) for each in self.list_voters() if each in healthy
        }
        if not (self.has_quorum() and asked):
            return Topology(tuple(machines), None, may_prune=may_prune)
        if self.leader not in healthy:
            self.leader = self.random.choice([member for member in self.list_voters() if member in healthy])
        members = tuple(
            Member(member, seat.name, seat.address, seat.is_learner, member in healthy, member == self.leader)
            for member, seat in self.seats.items()
        )
        return Topology(tuple(machines), Etcd(self.cluster_id, members), may_prune=may_prune)

    def deploy(self, may_prune: bool, trouble: float) -> bool:
        """Returns whether it has ended without a refusal. `trouble` is the probability of each kind of interruption."""
        excluded = [box for box in self.boxes if not may_prune and self.random.random() < trouble]
        for number in range(100):
            plan = plan_changes(self.crash_learners(self.observe(may_prune, excluded), trouble))
            if plan.problems:
                assert trouble or number == 0, f"refused after a change: {plan.problems}"
                self.counts["refused"] += 1
                return False
            usable = [box for box in self.boxes if box.role and box.is_up and box.has_ssh and box not in excluded]
            for box in usable:
                self.known[box.name, box.address] = self.known.get((box.name, box.address)) or box.role is Role.MASTER
            step = next((step for step in (*plan.joins, *plan.removals) if step.action in OF_ETCD), None)
            if step is None:
                self.finish([*plan.replacements, *plan.removals], usable)
                return True
            if step.action is Action.REMOVE_MEMBER and not self.seats[step.member_id].is_learner:
                self.check_removal(step, may_prune)
            is_killed = self.random.random() < trouble
            self.execute(step, is_killed)
            self.counts[step.action.name] += 1
            if is_killed:
                return False
            if self.random.random() < trouble:
                self.fail()
        raise AssertionError("the deployment does not end")

    def crash_learners(self, topology: Topology, trouble: float) -> Topology:
        """The process of a learner can end while its machine runs. It then stays down until the next observation."""
        learners = [each for each in (topology.etcd.members if topology.etcd else ()) if each.is_learner]
        self.crashed = {each.id for each in learners if self.random.random() < trouble}
        if not self.crashed:
            return topology
        members = (replace(each, is_healthy=self.is_healthy(each.id)) for each in topology.etcd.members)
        return replace(topology, etcd=replace(topology.etcd, members=tuple(members)))

    def check_removal(self, step: Step, may_prune: bool) -> None:
        assert may_prune or not self.is_healthy(step.member_id), "a working voter is removed without confirmation"
        box = self.find_box(step.member_id)
        if box and box.role is Role.MASTER:
            # Only its name and its address could identify a machine that was not read.
            seat = self.seats[step.member_id]
            assert not (box.is_up and box.has_ssh) and (seat.name, seat.address) != (box.name, box.address)

    def finish(self, steps: list[Step], usable: list[Box]) -> None:
        """The roles after etcd run only if it has a quorum."""
        if not self.has_quorum():
            return
        for step in steps:
            box = next((box for box in self.boxes if step.address in box.addresses and box.is_up and box.has_ssh), None)
            if step.action is Action.FORGET:
                del self.known[step.name, step.address]
            elif box and (step.action is Action.DEMOTE or (step.action is Action.CLEAN and box.role is None)):
                assert box.data is None or box.data.member_id not in self.seats, "the data of a member are deleted"
                box.data = None
        for box in usable:
            box.node_name = box.name
            if box.role is Role.MASTER and box.data and box.data.member_id in self.seats:
                self.seats[box.data.member_id].name = box.name


def simulate(clusters: int = CLUSTERS) -> Counter[str]:
    counts: Counter[str] = Counter()
    for seed in (RARE_SEED, *range(clusters)):
        world = World(seed, counts)
        try:
            for _ in range(CHANGES_OF_A_CLUSTER):
                world.deploy(world.random.random() < 0.7, world.random.choice((0, 0.15)))
                world.change()
            world.repair()
            if world.deploy(True, 0) and world.observe(True, []).etcd:
                masters = world.list_boxes(Role.MASTER)
                assert (
                    sorted(world.seats) == sorted(world.list_voters()) == sorted(box.data.member_id for box in masters)
                )
                assert all(map(world.is_healthy, world.seats))
                counts["converged"] += 1
        except AssertionError as error:
            error.add_note(f"seed {seed}")
            raise
    return counts
