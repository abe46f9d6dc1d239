"""Limits of the preflight's rules: unusual machines that pass, and problems that hide their consequences."""

from dataclasses import replace
from ipaddress import ip_network
from typing import Any
from unittest.mock import Mock

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.model.decisions.local_volumes import LocalVolume, Space, Storage
from k8sfromscratch.provisioning.preflight.guards import check_store, find_problems
from k8sfromscratch.provisioning.preflight.observed import Observation
from k8sfromscratch.provisioning.preflight.volume_placement import place
from tests.support.provisioner.preflight.guards import FRESH, HERE, MASTER, OFF, former, judge, master, worker
from tests.support.provisioner.preflight.requirements import GOOD, WANTED, judged


@pytest.mark.parametrize(
    ("facts", "wanted"),
    [
        ({"name_servers": ("127.0.0.53",)}, {}),
        ({"name_servers": ("127.0.0.1", "192.0.2.1")}, {}),
        ({"name_servers": ("127.0.0.1",), "deployed": True}, {}),
        ({"name_servers": ("127.0.0.1",)}, {"has_resolv_conf": True}),
        ({"routes": (("blackhole", "eth0"),)}, {}),
        ({"has_default_route": False}, {"ranges": {"service_cidr": [ip_network("fd00:10:96::/112")]}}),
    ],
    ids=str,
)
def test_an_unusual_network_that_works_is_accepted(facts: dict[str, Any], wanted: dict[str, Any]) -> None:
    assert judged(replace(replace(GOOD, deployed=False), **facts), replace(WANTED, **wanted)) == []


def test_facts_that_cannot_be_read_leave_no_gap_in_a_message() -> None:
    architecture, systemd, address = judged(replace(GOOD, architecture="", systemd="", addresses=()))
    assert "architecture unknown" in architecture and "is unknown" in systemd and ": none" in address


@pytest.mark.parametrize("has_data", [False, True])
def test_a_master_leaves_an_external_etcd_only_with_restored_data(has_data: bool) -> None:
    found = replace(MASTER, has_external_etcd=True)
    assert bool(check_store([master(replace(found, has_etcd_data=has_data))], has_own_etcd=True)) != has_data


@pytest.mark.parametrize(
    ("first", "cause"), [(master(OFF), Code.MASTER_UNREADABLE), (master(FRESH, number=12), Code.DATA_AT_RISK)]
)
def test_missing_data_are_reported_with_one_cause(first: Observation, cause: Code) -> None:
    (problem,) = find_problems([first, worker()], HERE)
    assert find_codes(problem) == [cause]


def test_a_lost_former_worker_or_a_leftover_kubeconfig_does_not_prevent_a_new_cluster() -> None:
    assert judge(master(FRESH), former(worker(OFF))) == ""
    assert judge(master(FRESH), here=replace(HERE, keys={}, masters=frozenset(), nodes={})) == ""


def test_a_plan_uses_a_machine_that_the_lab_has_yet_to_create() -> None:
    assert HERE.build_topology([replace(master(), found=FRESH)]).machines[0].is_usable


@pytest.mark.parametrize(("disk", "targets"), [("ssd", ["worker-2"]), ("hdd", [])])
def test_a_volume_follows_the_labels_that_the_user_has_set_on_a_node(disk: str, targets: list[str]) -> None:
    machine = Mock(labels={}, taints=[], is_absent=False, eviction_hard="", read_user_flags=lambda _: {})
    machine.name, machine.remote.measure_volumes.return_value = "worker-2", Storage(2**34, {})
    spec = {"nodeSelector": {"disk": "ssd"}, "volumes": [{"persistentVolumeClaim": {"claimName": "db"}}]}
    spec["containers"] = []
    objects: dict[str, Any] = {
        "nodes": [{"metadata": {"name": "worker-2", "labels": {"disk": disk}}}],
        "pods": [{"metadata": {"name": "db", "namespace": "shop"}, "spec": spec}],
        "persistentvolumes": [],
        "namespaces": [],
    }
    placement = place(Mock(machines=[machine]), objects, {LocalVolume("db", "worker-1", "shop/db"): Space(1)}, {})
    assert list(placement.targets.values()) == targets
