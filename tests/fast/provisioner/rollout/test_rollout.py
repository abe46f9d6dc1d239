"""The order of an upgrade, and the conditions for restarts and for rolling back."""

import re
from dataclasses import replace
from itertools import product

import pytest

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.model.decisions.rollout import (
    History,
    Release,
    check_quorum,
    check_version,
    needs_drain,
    order_machines,
    plan_rollback,
)
from tests.support.checks.error_codes import naming

OLD, NEW = Release("0.37.1", 1, "d p1"), Release("0.38.0", 1, "d p2")
MASTER, WORKER = History(True, NEW, OLD), History(False, NEW, OLD)


@pytest.mark.parametrize(
    ("installed", "wanted", "problem"),
    [
        (OLD, NEW, None),
        (NEW, OLD, None),
        (replace(OLD, version="0.37.0"), OLD, naming(Code.VERSION_UNSUPPORTED, "0.37.1 first")),
        (Release("0.1.0", 0, "d p"), NEW, naming(Code.VERSION_UNSUPPORTED, "0.37.1 first")),
        (OLD, replace(NEW, data_format=2), None),
        (replace(NEW, data_format=2), OLD, naming(Code.DATA_FORMAT_NEWER)),
        (OLD, replace(NEW, version="0.39.1"), naming(Code.VERSION_UNSUPPORTED, "version 0.38 first")),
        (replace(NEW, version="0.40.0"), OLD, naming(Code.VERSION_UNSUPPORTED, "version 0.39 first")),
    ],
)
def test_versions(installed: Release, wanted: Release, problem: str | None) -> None:
    found = check_version("master-1", installed, wanted)
    assert found is None if problem is None else re.match(problem, found)


def test_sick_masters_come_first_and_workers_last() -> None:
    assert order_machines(["a", "b", "c"], ["w"], {"a": True, "b": True, "c": False}) == ["c", "a", "b", "w"]


@pytest.mark.parametrize("members", [3, 4, 5, 7])
def test_a_restart_is_refused_exactly_if_it_costs_the_majority(members: int) -> None:
    for states in product((True, False), repeat=members):
        is_healthy = {f"m{number}": state for number, state in enumerate(states)}
        leaves_minority = states[0] and 2 * sum(states[1:]) <= members
        assert bool(check_quorum("m0", is_healthy)) == leaves_minority, states


def test_only_flags_that_containers_cannot_follow_need_a_drain() -> None:
    assert not needs_drain(["kubelet", "--max-pods=10"], ["kubelet", "--max-pods=20"])
    assert needs_drain(["kubelet"], ["kubelet", "--cgroup-driver=systemd"])
    assert needs_drain(["/venv/bin/kubelet", "-m", "kubelet"], ["/programs/1/kubelet"])
    assert not needs_drain(["/venv/bin/python", "-m", "kubelet"], ["/venv/bin/kubelet", "-m", "kubelet"])


@pytest.mark.parametrize(
    ("machines", "planned"),
    [
        ({"m": MASTER, "w": WORKER}, ["w", "m"]),
        ({"m": MASTER, "w": History(False, OLD, None)}, ["m"]),
        # The worker has another architecture or Python.
        ({"m": MASTER, "w": History(False, replace(NEW, identity="e p2"), replace(OLD, identity="e p1"))}, ["w", "m"]),
        ({"m": MASTER, "w": History(False, replace(OLD, identity="e p1"), None)}, ["m"]),
        ({"m": History(True, replace(OLD, identity="e p1"), OLD), "w": History(False, OLD, None)}, ["m"]),
        # The worker was left out of the last upgrade, and must not lose the one before.
        ({"m": MASTER, "w": History(False, OLD, replace(OLD, identity="d p0"))}, ["m"]),
        ({"m": replace(MASTER, is_unfinished=True, earlier=None), "w": WORKER}, ["m"]),
        ({"m": MASTER, "w": History(False, OLD, None, True, True)}, ["w", "m"]),
        ({"m": History(True, OLD, None, True, True), "w": History(False, OLD, None)}, ["m"]),
    ],
)
def test_the_machines_of_a_rollback(machines: dict[str, History], planned: list[str]) -> None:
    assert plan_rollback(machines) == planned


@pytest.mark.parametrize(
    ("machines", "problem"),
    [
        ({"m": History(True, NEW, None)}, naming(Code.NO_EARLIER_VERSION)),
        ({"m": MASTER, "w": History(False, NEW, None)}, naming(Code.NO_EARLIER_VERSION, "w has", "0.37.1")),
        ({"m": replace(MASTER, changed_since=("etc/a",))}, naming(Code.CHANGED_SINCE_UPGRADE, "(etc/a)")),
        ({"m": replace(MASTER, current=replace(NEW, data_format=2))}, naming(Code.DATA_FORMAT_NEWER)),
        ({"m": History(True, replace(NEW, data_format=2), OLD, is_unfinished=True)}, naming(Code.DATA_FORMAT_NEWER)),
    ],
)
def test_refused_rollbacks(machines: dict[str, History], problem: str) -> None:
    assert re.match(problem, plan_rollback(machines))
