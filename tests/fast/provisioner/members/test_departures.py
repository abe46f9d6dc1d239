"""The steps for nodes and machines that leave, are renamed or are replaced, and the changes that are refused."""

import re
from dataclasses import replace
from typing import Any

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.departures import plan_changes
from k8sfromscratch.provisioning.model.decisions.topology import (
    Etcd,
    EtcdData,
    MachineState,
    Member,
    Node,
    Role,
    Topology,
)
from tests.support.checks.error_codes import naming

NODES = (Node("m1", frozenset({"a1"}), is_master=True), Node("w", frozenset({"a9"})))


def machine(name: str, address: str, role: Role = Role.WORKER, **changes: Any) -> MachineState:
    """Returns a machine that is installed with this name."""
    own = frozenset({address})
    installed = MachineState(name, address, role, own, is_read=True, is_usable=True, own_addresses=own, node_name=name)
    return replace(installed, **changes)


def master(number: int, role: Role = Role.MASTER, **changes: Any) -> MachineState:
    found = {"was_master": True, "has_control_plane": True, "data": EtcdData(7, number), "is_etcd_started": True}
    return machine(f"m{number}", f"a{number}", role, **found | changes)


def unread(name: str, address: str, role: Role = Role.FORMER, **changes: Any) -> MachineState:
    return MachineState(name, address, role, frozenset({address}), **changes)


def plan(
    *machines: MachineState,
    size: int = 1,
    down: int = 0,
    nodes: tuple[Node, ...] = NODES,
    prune: bool = False,
    **more: Any,
) -> str:
    """Returns the three parts of the plan, what it keeps, and its problems. The last member leads."""
    members = tuple(Member(n, f"m{n}", f"a{n}", False, n != down, n == size) for n in range(1, size + 1))
    found = plan_changes(Topology(machines, Etcd(7, members), nodes, prune, **more))
    parts = [
        ", ".join(f"{step.action.name} {step.name}" for step in steps)
        for steps in (found.joins, found.replacements, found.removals)
    ]
    return " | ".join(filter(None, (*parts, *(f"keeps {each}" for each in found.kept), *found.problems)))


def test_a_worker_leaves_only_with_confirmation() -> None:
    machines = master(1), machine("w", "a9", Role.FORMER)
    assert plan(*machines) == "keeps machine w"
    assert plan(*machines, prune=True) == "DRAIN w, REVOKE w, DELETE_NODE w, CLEAN w, FORGET w"
    assert plan(*machines, prune=True, nodes=NODES[:1]) == "REVOKE w, CLEAN w, FORGET w"


def test_unreachable_machines_and_the_users_own_nodes_stay() -> None:
    assert plan(master(1), unread("w", "a9", Role.WORKER), prune=True) == ""
    assert plan(master(1), unread("renamed", "a9", Role.WORKER), unread("w", "a9"), prune=True) == ""
    assert plan(master(1), prune=True) == ""
    assert plan(master(1), unread("m2", "a2", Role.MASTER), master(3), size=3, down=2, prune=True) == ""


def test_the_next_run_uncordons_a_node_that_stays() -> None:
    assert plan(master(1), machine("w", "a9"), nodes=(replace(NODES[1], is_drained=True),)) == "UNCORDON w"


def test_masters_join_one_at_a_time() -> None:
    new = [machine(f"m{n}", f"a{n}", Role.MASTER) for n in (2, 3)]
    assert plan(master(1), *new) == "JOIN m2, PROMOTE m2, JOIN m3, PROMOTE m3"


def test_a_master_with_an_empty_disk_is_replaced_without_confirmation() -> None:
    steps = "REMOVE_MEMBER m2, JOIN m2, PROMOTE m2"
    assert plan(master(1), machine("m2", "a2", Role.MASTER), master(3), size=3, down=2) == steps
    elsewhere = machine("m2", "a4", Role.MASTER), unread("m2", "a2", was_master=True)
    assert plan(master(1), *elsewhere, master(3), size=3, down=2) == f"{steps} | FORGET m2"


def test_two_masters_leave_after_the_leader_has_changed() -> None:
    machines = master(1), master(2, Role.FORMER), master(3, Role.FORMER)
    assert plan(*machines, size=3) == "keeps machine m2 | keeps machine m3"
    assert "STOP_CONTROL_PLANE m3, REMOVE_MEMBER m2, LEAD m1, REMOVE_MEMBER m3, REVOKE m2" in plan(
        *machines, size=3, prune=True
    )


def test_a_master_and_a_worker_swap_their_roles() -> None:
    assert plan(master(1, Role.WORKER), machine("w", "a9", Role.MASTER), prune=True) == (
        "JOIN w, PROMOTE w | STOP_CONTROL_PLANE m1, LEAD w, REMOVE_MEMBER m1, DEMOTE m1"
    )


def test_no_machine_is_removed_while_the_members_are_unknown() -> None:
    found = plan_changes(Topology((master(1), master(2, Role.FORMER)), None, NODES, may_prune=True))
    assert (found.removals, found.kept) == ((), ("machine m2",))


@pytest.mark.parametrize(
    ("machines", "steps"),
    [
        ([machine("new", "a9", node_name="w")], "DRAIN w, STOP_NODE new, REVOKE w, DELETE_NODE w, FORGET w"),
        ([machine("w", "a8")], "FORGET w"),
        ([machine("w", "a8", node_name="")], "REVOKE w, FORGET w"),
        ([machine("new", "a9", node_name="")], "REVOKE w, DELETE_NODE w, FORGET w"),
    ],
    ids=["renamed", "moved", "another machine has its name", "another machine has its address"],
)
def test_a_changed_name_or_address_is_followed(machines: list[MachineState], steps: str) -> None:
    assert plan(master(1), *machines, unread("w", "a9")) == steps


def test_only_a_confirmation_lets_a_worker_end_a_node_with_another_address() -> None:
    machines = (master(1), machine("new", "a8", node_name="w"), unread("w", "a9"))
    assert Code.NODE_CONFLICT.name in plan(*machines)
    assert plan(*machines, prune=True) == "STOP_NODE new, REVOKE w, DELETE_NODE w, FORGET w"


def test_a_replacement_that_loses_something_needs_confirmation() -> None:
    machines = master(1), machine("w", "a8", node_name=""), machine("w", "a9", Role.FORMER)
    assert re.match(naming(Code.NODE_CONFLICT, "--prune"), plan(*machines))
    assert plan(*machines, prune=True) == "DRAIN w, REVOKE w, DELETE_NODE w | CLEAN w, FORGET w"


DATA = "pv-1 of the claim shop/data"


@pytest.mark.parametrize(
    ("machines", "nodes"),
    [
        ([machine("w", "a9", Role.FORMER)], NODES),
        ([machine("w", "a9", Role.FORMER)], NODES[:1]),
        ([unread("w", "a9")], NODES),
        ([machine("new", "a9", node_name="w")], NODES),
        ([machine("w", "a8", node_name=""), machine("w", "a9", Role.FORMER)], NODES),
    ],
    ids=["leaves", "its Node was deleted by hand", "dead", "renamed", "replaced"],
)
def test_lost_volumes_need_a_consent_of_their_own(machines: list[MachineState], nodes: tuple[Node, ...]) -> None:
    options = {"nodes": nodes, "prune": True, "volumes": {"w": (DATA,)}}
    assert re.match(naming(Code.VOLUME_AT_RISK, DATA, "--discard-volumes"), plan(master(1), *machines, **options))
    assert "DISCARD_VOLUME w" in plan(master(1), *machines, **options, may_discard_volumes=True)


def test_the_question_names_the_volumes_that_no_other_node_can_use() -> None:
    volumes = {"w": (DATA, "shared"), "m1": ("shared", "other")}
    said = plan(master(1), machine("w", "a9", Role.FORMER), volumes=volumes)
    assert said == f"keeps machine w | keeps volume {DATA} on w"


@pytest.mark.parametrize(
    ("others", "prune", "said"),
    [
        (
            [unread("m2", "a2"), master(3), machine("m4", "a4", Role.MASTER)],
            False,
            naming(Code.MEMBER_CHANGE_WAITS, "m2", "--prune"),
        ),
        ([unread("m2", "a2", Role.MASTER), replace(master(3), address="a4")], True, naming(Code.QUORUM_AT_RISK)),
        (
            [master(2), master(3, Role.FORMER), unread("m4", "a4", Role.MASTER)],
            True,
            naming(Code.MEMBER_CHANGE_WAITS, "m4"),
        ),
        ([master(2, data=EtcdData(8, 2)), master(3)], True, naming(Code.ETCD_DATA_CONFLICT, "cluster 8")),
        ([master(2, data=EtcdData(7, 3)), master(3)], True, naming(Code.ETCD_DATA_CONFLICT, "m2, m3")),
    ],
)
def test_unsafe_changes_of_the_masters_are_refused(others: list[MachineState], prune: bool, said: str) -> None:
    found = plan(master(1), *others, size=3, down=2, prune=prune)
    assert re.match(said, found) and "REMOVE_MEMBER" not in found


def test_a_master_joins_while_one_of_three_is_down() -> None:
    others = (unread("m2", "a2", Role.MASTER), master(3), machine("m4", "a4", Role.MASTER))
    assert plan(master(1), *others, size=3, down=2) == "JOIN m4, PROMOTE m4"


def test_an_empty_machine_does_not_replace_a_member_that_responds_at_its_address() -> None:
    assert re.match(
        naming(Code.MEMBER_ADDRESS_CONFLICT, "m3", "a3"),
        plan(master(1), master(2), machine("m3", "a3", Role.MASTER), size=3),
    )


@pytest.mark.parametrize("prune", [False, True])
def test_the_backup_of_a_lost_volume_is_offered_with_its_age(prune: bool) -> None:
    more = {"volumes": {"w": (DATA,)}, "backups": {"pv-1": "5 min old, on m1"}}
    said = plan(master(1), unread("w", "a9"), prune=prune, **more)
    assert "its backup is 5 min old, on m1: `kfs cluster restore --claim shop/data`" in said
