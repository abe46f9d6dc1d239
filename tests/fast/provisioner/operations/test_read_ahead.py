"""A run without changes reads the facts of all its operations in one round trip."""

from pathlib import Path

import pytest
from pyinfra import local
from pyinfra.operations import server

from k8sfromscratch.provisioning.files import File
from k8sfromscratch.provisioning.operations.files import files
from tests.support.deploys.run import build_hosts, cluster_data, run_cluster, run_deploy


def test_files_are_read_once_until_an_operation_changes_something(tmp_path: Path) -> None:
    def deploy(*commands: str) -> None:
        for name in "abc":
            files(name, [File(f"/{name}", name)])
            if name == "a" and commands:
                server.shell(commands=list(commands))

    (host,) = hosts = build_hosts(cluster_data(tmp_path), workers=0)
    run_deploy(deploy, hosts)
    run_deploy(deploy, hosts)
    assert host.round_trips == 1
    run_deploy(lambda: deploy("rm -f /b"), hosts)
    assert (host.round_trips, host.ran) == (3, ["rm -f /b", "write /b"])


def test_all_roles_of_an_unchanged_machine_need_one_round_trip(tmp_path: Path) -> None:
    hosts = build_hosts(cluster_data(tmp_path))
    run_cluster(hosts)
    run_cluster(hosts)
    assert [host.round_trips for host in hosts] == [1, 1]
    run_cluster(hosts, is_dry=True)
    assert [host.round_trips for host in hosts] == [1, 1]


def test_an_item_that_no_operation_has_declared_is_read_by_itself(tmp_path: Path) -> None:
    """Otherwise its absence from the answer would mean that the file is missing."""

    def deploy() -> None:
        for name in "ab":
            files(name, [File(f"/{name}", name)])

    hosts = build_hosts(cluster_data(tmp_path), workers=0)
    run_deploy(deploy, hosts)
    assert not run_deploy(deploy, hosts, is_dry=True).report.changes["master-1"]
    assert hosts[0].round_trips == 2


def test_a_plan_runs_each_hook_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    included: list[str] = []
    monkeypatch.setattr(local, "include", included.append)
    (hook := tmp_path / "hook.py").touch()
    data = cluster_data(tmp_path, hooks=[{"before": "node", "deploy": str(hook)}])
    run_cluster(build_hosts(data, workers=0), is_dry=True)
    assert included == [str(hook)]
