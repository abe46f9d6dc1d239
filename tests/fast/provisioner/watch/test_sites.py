"""The fence commands of own machines, the applied file of a lab, and the command's refusals."""

import os
from functools import partial
from pathlib import Path

import pytest
import yaml

from k8sfromscratch.provisioning.commands.watch import _open_cluster
from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, SpecError, StepFailed
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.provisioning.watch.lab_site import LabSite
from k8sfromscratch.provisioning.watch.site import OwnSite
from tests.support.provisioner.commands.fixtures import User, user

__all__ = ["user"]

AGENT = """#!/bin/sh
input=$(cat); echo $input >>calls
case $input in *action=status) exit $(cat status);; esac
"""
FENCE = {
    "agent": "./agent",
    "options": {"plug": 7},
    "after_off": [["sh", "-c", 'echo "$0" >>calls', "block $it"]],
    "before_on": [["sh", "-c", "echo unblock >>calls"]],
}


def save_applied(directory: Path, state_directory: StateDirectory, **values: object) -> None:
    (directory / "agent").write_text(AGENT)
    (directory / "agent").chmod(0o755)
    (directory / "cluster.yaml").write_text(yaml.safe_dump(values))
    ClusterFile.read(directory / "cluster.yaml").save(state_directory.applied_file)


def open_site(directory: Path, kind: type, **values: object) -> OwnSite | LabSite:
    state_directory = StateDirectory(directory / "state")
    save_applied(directory, state_directory, **values)
    return kind(state_directory, partial(_open_cluster, state_directory))


def list_masters(fence: object) -> list[dict[str, object]]:
    return [{"name": "m", "address": "192.0.2.1", "fence": fence}]


def test_further_commands_run_only_after_a_confirmed_cut(tmp_path: Path) -> None:
    site = open_site(tmp_path, OwnSite, masters=list_masters(FENCE))
    (tmp_path / "status").write_text("0")
    with pytest.raises(CommandFailed, match=r"action status: \./agent ended with 0 instead of 2"):
        site.fence("m")
    (tmp_path / "status").write_text("2")
    site.fence("m")
    site.start("m")
    cut = ["plug=7 action=off", "plug=7 action=status"]
    assert (tmp_path / "calls").read_text().splitlines() == [*cut, *cut, "block $it", "unblock", "plug=7 action=on"]


def test_a_missing_agent_is_reported_at_the_start(tmp_path: Path) -> None:
    with pytest.raises(MissingTool, match="fence_missing"):
        open_site(tmp_path, OwnSite, masters=list_masters({"agent": "fence_missing"})).check_programs()


@pytest.mark.parametrize("options", [{"password": "hunter2"}, {"action": "reboot"}, {"ip": "hunter2\naction=on"}])
def test_unsafe_options_are_refused_without_their_values(tmp_path: Path, options: dict[str, str]) -> None:
    with pytest.raises(SpecError, match=r"fence\.options") as caught:
        open_site(tmp_path, OwnSite, masters=list_masters({"agent": "a", "options": options}))
    assert "hunter2" not in str(caught.value)


def test_a_lab_follows_only_the_applied_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(LabCluster, "check_host", lambda cluster: None)
    (hook := tmp_path / "hook.py").touch()
    os.utime(hook, (0, 0))
    hooks = [{"after": "node", "deploy": "hook.py"}]
    site = open_site(tmp_path, LabSite, workers=0, pools={"big": {"max": 2, "labels": {"a": "b"}}}, hooks=hooks)
    (tmp_path / "cluster.yaml").write_text("workers: 5")
    assert site.list_pools()[0].next_node["metadata"]["labels"]["a"] == "b"
    site.set_listed("big-2", is_listed=True)
    assert [machine.name for machine in site.list_machines()] == ["master-1", "big-1", "big-2"]
    assert site.list_pools()[0].next_node is None
    with pytest.raises(StepFailed, match="no longer allow"):
        site.set_listed("big-3", is_listed=True)
    site.check_deployment()
    os.utime(hook, (2**32, 2**32))
    with pytest.raises(StepFailed, match=r"hook\.py has changed"):
        site.check_deployment()


def test_the_command_needs_a_deployed_cluster_with_a_fence(user: User, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("k8sfromscratch.provisioning.commands.own.OwnCluster.check_host", lambda cluster: None)
    monkeypatch.setattr("k8sfromscratch.provisioning.commands.own.OwnCluster.require_kubeconfig", lambda cluster: None)
    (user.home / "cluster.yaml").write_text(yaml.safe_dump({"masters": list_masters(None)}))
    assert "[NOT_DEPLOYED]" in user.kfs("watch", status=1).stderr
    state_directory = StateDirectory(user.clusters / "own")
    save_applied(user.home, state_directory, masters=list_masters(None))
    assert "has a `fence`" in user.kfs("watch", status=2).stderr
    save_applied(user.home, state_directory, masters=list_masters(FENCE))
    assert " cluster watch --name=own --shrink-after=600\n" in user.kfs("watch", "--print-unit").stdout
