"""The guards against deployments that would damage a cluster, with many combinations of what the preflight can read.

`on_fakes` runs them in whole deployments, and `tests/search/provisioner/lab/test_lab_guards.py` on real machines.
"""

import re
from dataclasses import replace

import pytest

from k8sfromscratch.provisioning.cluster.known_machines import KnownMachine
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.installation import (
    Installation,
    parse_installation,
)
from k8sfromscratch.provisioning.model.decisions.departures import plan_changes
from k8sfromscratch.provisioning.model.decisions.topology import EtcdData
from k8sfromscratch.provisioning.model.fingerprints import IDENTITY
from k8sfromscratch.provisioning.preflight import observed_cluster
from k8sfromscratch.provisioning.preflight.guards import find_problems
from k8sfromscratch.provisioning.preflight.observed import Observation
from tests.support.checks.error_codes import naming
from tests.support.provisioner.preflight.guards import (
    FRESH,
    HERE,
    MASTER,
    OFF,
    OTHER_WORKER,
    WORKER,
    former,
    install_master,
    judge,
    master,
    worker,
)

SILENT = replace(MASTER, api=None)
"""A master whose apiserver does not respond."""
THREE = [install_master(number, masters=3) for number in (1, 2, 3)]
SECOND_CHECKOUT = replace(HERE, keys={}, masters=frozenset(), nodes={}, has_kubeconfig=False)


def test_the_output_of_a_machine_is_parsed() -> None:
    lines = """uid=0
address=192.0.2.101
unit=kubelet.service:Environment=KFS_INPUTS=0123
unit=kubelet.service:    --cluster-dns=10.96.0.10 \\
unit=kube-proxy.service:Environment=KFS_INPUTS=4567
unit=flanneld.service:Environment=KFS_INPUTS=89ab
unit=flanneld.service:    --node-name=worker-1 \\
unit=flanneld.service:    --public-ip=192.0.2.101
unit=kube-apiserver.service:    --etcd-servers=https://192.0.2.9:2379
overlay=yes
key=sa.key cdef  -""".splitlines()
    units = frozenset({"kubelet", "kube-proxy", "flanneld"})
    settings = {**WORKER.settings, "kube_proxy": "true"}
    assert parse_installation(lines, {}) == replace(WORKER, keys={"sa.key": "cdef"}, units=units, settings=settings)
    assert parse_installation(["uid=0"], {}) == FRESH


@pytest.mark.parametrize(
    "machines",
    [
        pytest.param([master(), worker(), worker(OTHER_WORKER, "worker-2", 102)], id="unchanged"),
        pytest.param([master()], id="fewer workers"),
        pytest.param([master(), worker(FRESH, "new", 103)], id="a new worker"),
        pytest.param([master(), worker(FRESH)], id="a reinstalled worker"),
        pytest.param([master(), worker(OFF)], id="an unreachable worker"),
        pytest.param([master(SILENT), worker(), worker(FRESH, "new", 103)], id="no apiserver"),
        pytest.param([master(FRESH), worker(FRESH)], id="all machines reinstalled"),
        pytest.param([master(replace(FRESH, has_etcd_data=True)), worker()], id="a master restored from a backup"),
        pytest.param([master(FRESH), worker(replace(WORKER, has_joined=False))], id="an interrupted first run"),
    ],
)
def test_ordinary_deployments_pass(machines: list[Observation]) -> None:
    assert judge(*machines) == ""


def test_a_new_cluster_needs_no_keys_but_all_masters() -> None:
    assert judge(master(FRESH), worker(OFF), here=SECOND_CHECKOUT) == ""
    assert re.match(naming(Code.MASTER_UNREADABLE, OFF), judge(master(OFF), worker(FRESH), here=SECOND_CHECKOUT))


@pytest.mark.parametrize("name", IDENTITY)
@pytest.mark.parametrize("found", [MASTER, OFF], ids=["master read", "master unreachable"])
def test_each_key_must_exist(name: str, found: Installation | str) -> None:
    keys = {other: key for other, key in HERE.keys.items() if other != name}
    assert re.match(
        naming(Code.KEYS_MISSING, f"lacks {name},"), judge(master(found), worker(), here=replace(HERE, keys=keys))
    )


@pytest.mark.parametrize("name", sorted(MASTER.keys))
def test_each_key_must_be_the_same(name: str) -> None:
    here = replace(HERE, keys={**HERE.keys, name: "another"})
    assert re.match(naming(Code.KEYS_DIFFER, "master-1", f"({name})"), judge(master(), here=here))


def test_restored_data_need_their_keys() -> None:
    assert re.match(naming(Code.KEYS_MISSING), judge(master(replace(FRESH, has_etcd_data=True)), here=SECOND_CHECKOUT))


def test_a_single_master_without_data_starts_no_empty_cluster() -> None:
    assert re.match(naming(Code.DATA_AT_RISK, "on worker-1"), judge(master(FRESH), worker()))
    assert re.match(naming(Code.DATA_AT_RISK, "on master-1"), judge(master(replace(MASTER, has_etcd_data=False))))
    assert re.match(naming(Code.DATA_AT_RISK, "`directory`"), judge(master(FRESH), worker(OFF)))
    assert re.match(naming(Code.DATA_AT_RISK, "`directory`"), judge(master(FRESH, number=12)))
    with_two = replace(HERE, masters=frozenset({"master-1", "master-2"}))
    assert re.match(naming(Code.DATA_AT_RISK, "`directory`"), judge(master(FRESH), here=with_two))


def list_steps(*machines: Observation) -> list[str]:
    plan = plan_changes(HERE.build_topology(machines))
    assert plan.problems == ()
    return [f"{step.action.name} {step.name}" for step in (*plan.joins, *plan.replacements)]


def test_a_new_cluster_is_created_on_one_master() -> None:
    steps = list_steps(*(master(FRESH, f"master-{number}", 10 + number) for number in (1, 2, 3)))
    assert steps == ["BOOTSTRAP master-1", "JOIN master-2", "PROMOTE master-2", "JOIN master-3", "PROMOTE master-3"]


def test_no_cluster_is_created_while_a_former_master_may_have_the_data() -> None:
    here = replace(HERE, has_kubeconfig=False)
    assert re.match(
        naming(Code.MASTER_UNREADABLE, "master-1 (192.0.2.11)"),
        judge(master(FRESH, "new", 12), former(master(OFF)), here=here),
    )
    assert re.match(naming(Code.NO_QUORUM, "new"), judge(master(FRESH, "new", 12), former(master()), here=here))
    assert re.match(
        naming(Code.NO_QUORUM, "new"), judge(master(FRESH, "new", 12), worker(MASTER, "master-1", 11), here=here)
    )


def test_empty_masters_form_no_cluster_beside_a_restored_one() -> None:
    others = (master(FRESH, "master-2", 12), master(FRESH, "master-3", 13))
    assert list_steps(master(replace(FRESH, has_etcd_data=True, addresses=MASTER.addresses)), *others) == []


def test_an_empty_master_does_not_join_without_a_quorum() -> None:
    alone, empty = master(replace(SILENT, is_etcd_started=True)), master(FRESH, "master-3", 13)
    assert re.match(naming(Code.NO_QUORUM, "master-3"), judge(alone, master(OFF, "master-2", 12), empty))
    assert judge(alone, master(OFF, "master-2", 12), replace(empty, is_excluded=True)) == ""


def test_the_members_of_three_masters_are_recognized() -> None:
    first, second, third = (master(found, f"master-{number}", 10 + number) for number, found in enumerate(THREE, 1))
    worker_1 = worker(OFF)
    assert list_steps(first, second, third, worker_1) == []
    assert list_steps(first, second, master(OFF, "master-3", 13), worker_1) == []
    assert list_steps(first, former(second), former(third), worker_1) == []
    new = master(FRESH, "master-4", 14), master(FRESH, "master-5", 15)
    assert list_steps(first, second, third, *new)[:2] == ["JOIN master-4", "PROMOTE master-4"]

    # The other members still reach master-3, so the empty machine is another one with the same address.
    assert re.match(
        naming(Code.MEMBER_ADDRESS_CONFLICT, "master-3", "192.0.2.13"),
        judge(first, second, master(FRESH, "master-3", 13)),
    )

    leaving = plan_changes(replace(HERE, may_prune=True).build_topology([former(first), second, former(third)]))
    assert {step.name for step in leaving.removals if step.action.name == "REMOVE_MEMBER"} == {"master-1", "master-3"}


def test_only_the_etcd_of_the_listed_masters_counts() -> None:
    """After a restore, a master that has left can still run the earlier cluster."""
    restored = master(replace(SILENT, etcd_data=EtcdData(8, 1)))
    others = [former(master(found, f"master-{number}", 10 + number)) for number, found in enumerate(THREE[1:], 2)]
    assert HERE.build_topology([restored, *others]).etcd is None
    assert HERE.build_topology([master(FRESH, "new", 20), *others]).etcd == THREE[1].etcd


def test_no_step_uses_a_machine_that_lacks_its_address() -> None:
    assert [each.is_usable for each in HERE.build_topology([master(), worker(number=7)]).machines] == [True, False]


@pytest.mark.parametrize(
    ("found", "is_cleaned"),
    [
        (replace(WORKER, keys={"ca.crt": "before the rotation"}), True),
        (replace(FRESH, addresses=("192.0.2.200",)), False),
    ],
    ids=["it has missed a rotation", "SSH reaches a machine with another address"],
)
def test_only_the_former_machine_itself_is_cleaned(found: Installation, is_cleaned: bool) -> None:
    here = replace(HERE, rotated_keys=frozenset({("ca.crt", "before the rotation")}))
    observed = observed_cluster._check_former(
        KnownMachine("worker-1", "192.0.2.101", was_master=False), found, [], here
    )
    assert (observed.found is found) == is_cleaned


def test_the_users_own_etcd_needs_no_data_on_the_masters() -> None:
    assert judge(master(replace(MASTER, has_etcd_data=False)), worker(), here=replace(HERE, has_own_etcd=False)) == ""


def test_the_api_address_does_not_stay_with_a_former_master() -> None:
    machines = master(), former(master(OFF, "master-2", 12))
    assert re.match(
        naming(Code.API_ADDRESS_OUTDATED, "192.0.2.12", "master-2"),
        judge(*machines, here=replace(HERE, api_address="192.0.2.12")),
    )
    assert judge(*machines, here=replace(HERE, api_address="192.0.2.11")) == ""


@pytest.mark.parametrize("first", [master(), master(SILENT)], ids=["apiserver", "no apiserver"])
def test_a_node_is_replaced_for_another_name_or_machine(first: Observation) -> None:
    assert "DELETE_NODE worker-1" in list_steps(first, worker(name="renamed"))
    swapped = list_steps(first, worker(name="worker-2"), worker(OTHER_WORKER, "worker-1", 102))
    assert {"DELETE_NODE worker-1", "DELETE_NODE worker-2"} < set(swapped)
    assert list_steps(first, worker(OFF, "renamed")) == []
    assert list_steps(first, worker(number=7)) == [], "the machine lacks this address, so the preflight rejects it"
    successor = worker(FRESH, number=7)
    assert re.match(naming(Code.NODE_CONFLICT, "worker-1 (192.0.2.101)"), judge(first, successor, former(worker())))


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"pod_cidr": "10.200.0.0/16"}, "pod_cidr is 10.244.0.0/16"),
        ({"cluster_domain": "k8s.lan"}, "cluster_domain is cluster.local"),
        ({"service_cidr": "10.97.0.0/16", "dns_address": "10.97.0.10"}, "service_cidr is 10.96.0.0/16"),
    ],
)
def test_a_running_cluster_keeps_its_ranges_and_its_domain(changes: dict[str, str], said: str) -> None:
    (problem,) = find_problems([master(), worker()], replace(HERE, settings={**HERE.settings, **changes}))
    assert re.match(naming(Code.IMMUTABLE_SETTING, said), problem)
