"""Roles and procedures in a run of pyinfra: their order, their hooks, their failures, and the end of the run."""

import runpy
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from pyinfra.api.exceptions import PyinfraError

from k8sfromscratch.provisioning.cluster.deployment import Deployment, Machine, Procedure
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.decorators import checks_only, procedure, role
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.session import get_machine
from k8sfromscratch.provisioning.plan import Change
from k8sfromscratch.roles.api_address import api_address
from k8sfromscratch.roles.node import node
from k8sfromscratch.roles.pki import pki
from tests.support.checks.error_codes import naming
from tests.support.deploys.run import build_hosts, cluster_data, run_deploy
from tests.support.deploys.simulated_host import SimulatedHost
from tests.support.fake_machines.artifacts import build_artifacts

CA = "/etc/kubernetes/pki/ca.crt"
HOOK = "from pyinfra.operations import server\nserver.shell('mkdir -p /%s')\n"


@role("Mark")
def mark(machine: Machine) -> None:
    files("Mark", [File("/mark", machine.name)])


@pytest.fixture
def hosts(tmp_path: Path) -> list[SimulatedHost]:
    return build_hosts(cluster_data(tmp_path), workers=2)


@pytest.fixture(autouse=True)
def without_pyinfras_command(monkeypatch: pytest.MonkeyPatch) -> None:
    """`local.include` imports this module, whose package would patch the threads and sockets of all later tests."""
    monkeypatch.setitem(sys.modules, "pyinfra_cli.util", SimpleNamespace(exec_file=runpy.run_path))


def add_hooks(host: SimulatedHost, folder: Path, name: str) -> None:
    for moment in ("before", "after"):
        (folder / f"{moment}.py").write_text(HOOK % moment)
    host.data["hooks"] = [{moment: name, "deploy": str(folder / f"{moment}.py")} for moment in ("after", "before")]


def test_a_deploy_that_ends_with_pending_restarts_fails(hosts: list[SimulatedHost]) -> None:
    run_deploy(node, hosts)
    with pytest.raises(PyinfraError, match=naming(Code.DEPLOY_INCOMPLETE, "master-1, worker-1, worker-2")):
        run_deploy(node, hosts, artifacts=build_artifacts("p2"))


def test_hooks_run_before_and_after_their_role(hosts: list[SimulatedHost], tmp_path: Path) -> None:
    def deploy() -> None:
        pki()
        mark()

    add_hooks(hosts[0], tmp_path, "pki")
    run_deploy(deploy, hosts)
    assert hosts[1].ran == ["mkdir -p /before", f"write {CA}", "mkdir -p /after", "write /mark"]


def test_hooks_run_before_and_after_their_procedure(hosts: list[SimulatedHost], tmp_path: Path) -> None:
    add_hooks(hosts[0], tmp_path, "manifests")
    step = Procedure("Step", lambda _: hosts[1].ran.append("step"), hook="manifests")
    run_deploy(lambda: procedure(step), hosts)
    assert hosts[1].ran == ["mkdir -p /before", "step", "mkdir -p /after"]


def test_roles_that_only_check_change_nothing(hosts: list[SimulatedHost], tmp_path: Path) -> None:
    def deploy() -> None:
        with checks_only():
            pki()
            procedure(Procedure("Step", lambda _: hosts[1].ran.append("step")))
        mark()

    add_hooks(hosts[0], tmp_path, "pki")
    run_deploy(deploy, hosts)
    assert [host.ran for host in hosts] == [["write /mark"]] * 3
    assert not (tmp_path / "pki").exists()


def test_roles_that_only_check_still_refuse_a_problem(hosts: list[SimulatedHost]) -> None:
    def deploy() -> None:
        with checks_only():
            api_address()

    hosts[0].data["api_virtual_address"], hosts[0].failing = "192.0.2.10", "ip route"
    with pytest.raises(PyinfraError, match=naming(Code.ADDRESS_MISSING, "master-1")):
        run_deploy(deploy, hosts)


def test_a_procedure_runs_once_after_all_hosts_have_reached_it(hosts: list[SimulatedHost]) -> None:
    seen: list[list[bool]] = []

    def deploy() -> None:
        if not get_machine().is_master:
            mark()
        procedure(Procedure("Step", lambda _: seen.append(["/mark" in host.files for host in hosts])))

    run_deploy(deploy, hosts)
    assert seen == [[False, True, True]]


def test_the_failure_of_a_procedure_ends_all_hosts(
    hosts: list[SimulatedHost], caplog: pytest.LogCaptureFixture
) -> None:
    def fail(_: Deployment) -> None:
        raise StepFailed("no quorum")

    def deploy() -> None:
        if get_machine().name != "worker-2":
            procedure(Procedure("Step", fail))
        mark()

    with pytest.raises(PyinfraError):
        run_deploy(deploy, hosts)
    assert not any("/mark" in host.files for host in hosts)
    assert caplog.text.count("no quorum") == 1


@pytest.mark.parametrize(("changed", "runs"), [("worker-2", 1), ("", 0)])
def test_a_procedure_can_depend_on_planned_changes(hosts: list[SimulatedHost], changed: str, runs: int) -> None:
    def plan(machine: Machine) -> list[Change]:
        return [Change(machine.name, "restart", "a.service")] if machine.name == changed else []

    calls: list[Deployment] = []
    step = Procedure("Step", calls.append, plan, needs_changes=True)
    planned = run_deploy(lambda: procedure(step), hosts, is_dry=True).report.changes
    assert (calls, len(planned["worker-2"])) == ([], runs)
    assert run_deploy(lambda: procedure(step), hosts).report.changes == planned
    assert len(calls) == runs


def test_one_process_manages_two_clusters(tmp_path: Path) -> None:
    first, second = (build_hosts(cluster_data(tmp_path / name, cluster_domain=name)) for name in ("a.lan", "b.lan"))
    deployments = [run_deploy(node, hosts) for hosts in (first, second, first, second)]
    assert [each.settings.cluster_domain for each in deployments] == ["a.lan", "b.lan"] * 2
    assert [each.has_changed for each in deployments] == [True, True, False, False]
    for name, hosts in (("a.lan", first), ("b.lan", second)):
        assert hosts[1].files[CA] == (tmp_path / name / "pki/ca.crt").read_text()
    assert first[1].files[CA] != second[1].files[CA]
