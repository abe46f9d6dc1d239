"""The guards against deployments that would damage a cluster, with facts that were recorded on real machines.

`tests/e2e/lab/test_lab_guards.py` runs each guard on real machines. These tests combine the facts in more ways.
"""

from dataclasses import replace
from typing import Any

import pytest

from k8sfromscratch.roles.lib.cluster import Node
from k8sfromscratch.roles.pki.identity import ENCRYPTION_KEY, IDENTITY
from k8sfromscratch.roles.preflight.guards import ControlHost, Machine, find_problems
from k8sfromscratch.roles.preflight.installation import Installation, parse
from tests.roles.recorded import read_lines

MASTER, WORKER, OTHER_WORKER, FRESH = (
    parse(read_lines(f"installation-{name}")) for name in ("master-1", "worker-1", "worker-2", "fresh")
)
SILENT = replace(MASTER, nodes=None)
"""A master whose apiserver does not respond."""
OFF = "the host could not be reached"
THREE = {f"master-{number}": f"192.0.2.1{number}" for number in (1, 2, 3)}
HERE = ControlHost(
    "pki",
    dict.fromkeys(IDENTITY, "only on the control host") | dict(MASTER.keys),
    MASTER.settings,
    frozenset({"master-1"}),
    MASTER.nodes or {},
    has_kubeconfig=True,
)
SECOND_CHECKOUT = replace(HERE, keys={}, masters=frozenset(), nodes={}, has_kubeconfig=False)


def master(found: Installation | str = MASTER, name: str = "master-1", number: int = 11, **more: Any) -> Machine:
    address = f"192.0.2.{number}"
    return Machine(Node(name, address, (address,)), True, found, **more)


def worker(found: Installation | str = WORKER, name: str = "worker-1", number: int = 101) -> Machine:
    return replace(master(found, name, number), is_master=False)


def judge(*machines: Machine, here: ControlHost = HERE) -> str:
    return "\n".join(find_problems(machines, here))


def test_the_recorded_facts_are_parsed() -> None:
    assert MASTER.has_etcd_data and MASTER.has_joined and MASTER.members == {"master-1": "192.0.2.11"}
    assert MASTER.nodes == {"master-1": {"192.0.2.11"}, "worker-1": {"192.0.2.101"}, "worker-2": {"192.0.2.102"}}
    assert (WORKER.node_name, WORKER.node_ips, WORKER.nodes) == ("worker-1", {"192.0.2.101"}, None)
    assert WORKER.keys == {"ca.crt": MASTER.keys["ca.crt"]} and len(set(MASTER.keys.values())) == 7
    assert replace(FRESH, addresses=()) == Installation()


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
def test_ordinary_deployments_pass(machines: list[Machine]) -> None:
    assert judge(*machines) == ""


def test_a_new_cluster_needs_no_keys_but_all_masters() -> None:
    assert judge(master(FRESH), worker(OFF), here=SECOND_CHECKOUT) == ""
    assert f"cannot be read: {OFF}" in judge(master(OFF), worker(FRESH), here=SECOND_CHECKOUT)


@pytest.mark.parametrize("name", IDENTITY)
@pytest.mark.parametrize("found", [MASTER, OFF], ids=["master read", "master unreachable"])
def test_each_key_must_exist(name: str, found: Installation | str) -> None:
    keys = {other: key for other, key in HERE.keys.items() if other != name}
    assert f"pki lacks {name}, but" in judge(master(found), worker(), here=replace(HERE, keys=keys))


@pytest.mark.parametrize("name", sorted(MASTER.keys))
def test_each_key_must_be_the_same(name: str) -> None:
    here = replace(HERE, keys={**HERE.keys, name: "another"})
    assert f"master-1 has other keys than pki ({name})" in judge(master(), here=here)


def test_a_cluster_without_encryption_gets_a_key() -> None:
    keys = {name: key for name, key in HERE.keys.items() if name != ENCRYPTION_KEY}
    unencrypted = replace(MASTER, keys={name: key for name, key in MASTER.keys.items() if name in keys})
    assert judge(master(unencrypted), here=replace(HERE, keys=keys)) == ""


def test_restored_data_need_their_keys() -> None:
    assert "pki contains no keys" in judge(master(replace(FRESH, has_etcd_data=True)), here=SECOND_CHECKOUT)


@pytest.mark.parametrize(
    "machines",
    [
        pytest.param([master(), master(FRESH, "master-2", 12), master(OFF, "master-3", 13)], id="one to three"),
        pytest.param([master(replace(MASTER, members=THREE))], id="three to one"),
        pytest.param([master(name="renamed")], id="renamed"),
        pytest.param([master(number=12)], id="another address"),
        pytest.param([master(WORKER, "worker-1", 101), worker(MASTER, "master-1", 11)], id="swapped roles"),
    ],
)
def test_the_masters_cannot_change(machines: list[Machine]) -> None:
    assert "etcd was created with the masters master-1 (192.0.2.11)" in judge(*machines)


def test_a_single_master_without_data_starts_no_empty_cluster() -> None:
    assert "a cluster has run on worker-1" in judge(master(FRESH), worker())
    assert "a cluster has run on master-1" in judge(master(replace(MASTER, has_etcd_data=False)))
    assert "may still run on other machines" in judge(master(FRESH), worker(OFF))
    assert "may still run on other machines" in judge(master(FRESH, number=12))


@pytest.mark.parametrize(
    ("changes", "is_excluded", "said"),
    [
        ({"nodes": {"master-3": frozenset({"192.0.2.13"})}}, False, "the master master-3 has lost etcd's data"),
        ({"nodes": {"master-3": frozenset({"192.0.2.13"})}}, True, ""),
        ({"nodes": None}, False, "no apiserver confirms that it never had any"),
        pytest.param({"nodes": {"master-3": frozenset()}}, False, "", id="its first deployment failed"),
        pytest.param({"nodes": None, "has_joined": False}, False, "", id="an interrupted first run"),
    ],
)
def test_one_of_three_masters_without_data(changes: dict[str, Any], is_excluded: bool, said: str) -> None:
    first = master(replace(MASTER, members=THREE, **changes))
    found = judge(first, master(OFF, "master-2", 12), master(FRESH, "master-3", 13, is_excluded=is_excluded))
    assert said in found and bool(found) == bool(said)


@pytest.mark.parametrize("first", [master(), master(SILENT)], ids=["apiserver", "no apiserver"])
@pytest.mark.parametrize(
    ("workers", "said"),
    [
        ([worker(name="renamed")], "is installed as the node worker-1"),
        ([worker(name="worker-2"), worker(OTHER_WORKER, "worker-1", 102)], "is installed as the node worker-2"),
        ([worker(replace(WORKER, addresses=("192.0.2.7",)), number=7)], "installed as the node worker-1 (192.0.2.101)"),
        ([worker(number=7)], "has the name of the node worker-1"),
        ([worker(FRESH, number=7)], "has the name of the node worker-1"),
        ([worker(FRESH, "new")], "has the address of the node worker-1"),
        ([worker(OFF, "renamed")], "has the address of the node worker-1"),
    ],
)
def test_a_node_keeps_its_name_and_its_address(first: Machine, workers: list[Machine], said: str) -> None:
    assert said in judge(first, *workers)


def test_empty_masters_form_no_cluster_beside_a_restored_one() -> None:
    others = (master(FRESH, "master-2", 12), master(FRESH, "master-3", 13))
    assert "master-2 has no data of etcd" in judge(master(replace(FRESH, has_etcd_data=True)), *others)


def test_the_address_of_a_deleted_node_is_free() -> None:
    assert judge(master(replace(MASTER, nodes={})), worker(FRESH, "new")) == ""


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
    assert problem.startswith(f"{said} in the running cluster and cannot be changed")
