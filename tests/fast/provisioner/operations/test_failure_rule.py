"""The one rule for failures, in a run of pyinfra: if a machine is unreachable or has a problem, none is changed."""

from pathlib import Path
from typing import Any

import pytest
from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.operations.decorators import procedure
from k8sfromscratch.provisioning.preflight.checks import preflight
from k8sfromscratch.roles.pki import pki
from tests.support.checks.error_codes import naming
from tests.support.deploys.run import build_hosts, cluster_data, run_deploy
from tests.support.deploys.simulated_host import SimulatedHost

PROBLEMS: dict[str, tuple[dict[str, Any], str]] = {
    "unreachable": ({"is_reachable": False}, "no route to it"),
    "no sudo": ({"has_sudo": False}, "its user must be able to use sudo"),
    "port": ({"facts": {"ports": {10250: "nginx"}}}, "port 10250 for the kubelet is in use by nginx"),
    "clock": ({"facts": {"clock_s": 0}}, "the clock differs by"),
    "range": ({"facts": {"routes": (("10.244.7.0/24", "docker0"),)}}, "pod_cidr 10.244.0.0/16 overlaps 10.244.7.0/24"),
}


def deploy() -> None:
    procedure(preflight)
    pki()


@pytest.fixture
def hosts(tmp_path: Path) -> list[SimulatedHost]:
    return build_hosts(cluster_data(tmp_path))


@pytest.mark.parametrize("place", [0, 1], ids=["master", "worker"])
@pytest.mark.parametrize("problem", PROBLEMS)
def test_one_machine_stops_the_run(hosts: list[SimulatedHost], tmp_path: Path, problem: str, place: int) -> None:
    changes, text = PROBLEMS[problem]
    vars(hosts[place]).update(changes)
    with pytest.raises(PyinfraError, match=f"{hosts[place].name}.*{text}"):
        run_deploy(deploy, hosts)
    assert [host.ran for host in hosts] == [[], []] and not (tmp_path / "pki/ca.key").exists()


def test_an_unreachable_machine_of_a_plain_inventory_stops_the_run(tmp_path: Path) -> None:
    hosts = build_hosts({"directory": str(tmp_path)})
    hosts[1].is_reachable = False
    with pytest.raises(
        PyinfraError, match=naming(Code.UNREACHABLE, "worker-1: no route to it", "start worker-1", "--limit")
    ):
        run_deploy(deploy, hosts)
    assert hosts[0].ran == []


@pytest.mark.parametrize("problem", PROBLEMS)
def test_a_dry_run_lists_the_problem_and_plans_the_other_machines(hosts: list[SimulatedHost], problem: str) -> None:
    changes, text = PROBLEMS[problem]
    vars(hosts[1]).update(changes)
    report = run_deploy(deploy, hosts, is_dry=True).report
    assert list(report.problems) == ["worker-1"] and text in report.problems["worker-1"]
    assert report.changes["master-1"] and not report.changes["worker-1"]


@pytest.mark.parametrize("excluded", [0, 1], ids=["master", "worker"])
def test_an_excluded_machine_is_not_checked(hosts: list[SimulatedHost], excluded: int) -> None:
    hosts[excluded].facts["memory_mb"] = 1
    run_deploy(deploy, hosts, limit=[hosts[1 - excluded].name])
    assert hosts[1 - excluded].ran and hosts[excluded].ran == ["true"], "it only shows that the machine responds"


def test_all_problems_are_reported_together(tmp_path: Path) -> None:
    hosts = build_hosts(cluster_data(tmp_path, swap="refuse"), masters=3)
    hosts[0].facts |= {"swap": True, "memory_mb": 700}
    hosts[3].facts |= {"ports": {6444: "haproxy"}}
    lines = ("master-1: .*MEMORY_LOW", "master-1: .*SWAP_ON", "worker-1: .*6444.*PORT_IN_USE")
    with pytest.raises(PyinfraError, match=".*\n.*".join(lines)):
        run_deploy(deploy, hosts)


def test_a_deployed_machine_needs_less_free_space(hosts: list[SimulatedHost]) -> None:
    hosts[0].facts["disk_mb"] = {"/opt": 700}
    with pytest.raises(PyinfraError, match=naming(Code.DISK_LOW, "/opt", "700 MB")):
        run_deploy(deploy, hosts)
    hosts[0].facts["deployed"] = True
    assert run_deploy(deploy, hosts).has_changed


@pytest.mark.parametrize("flags", ["--resolv-conf=/etc/pods.conf", "--resolv-conf="])
def test_the_flags_of_a_node_solve_only_its_own_problem(tmp_path: Path, flags: str) -> None:
    hosts = build_hosts(cluster_data(tmp_path, nodes={"master-1": {"kubelet_flags": flags}}))
    for host in hosts:
        host.facts = {"name_servers": ("127.0.0.1",)}
    assert list(run_deploy(deploy, hosts, is_dry=True).report.problems) == ["worker-1"]
