"""Runs pyinfra with `@local` and a role that writes only to the test's directory: the data, and the plan."""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.model.settings import ClusterSettings

DEPLOY = """
import getpass, json, os
from pyinfra import host
from pyinfra.operations import files as their_files
from k8sfromscratch.provisioning.files import PUBLIC, File
from k8sfromscratch.provisioning.operations.files import files
from k8sfromscratch.provisioning.operations.decorators import role

@role("Test")
def mine(machine):
    print(json.dumps(host.data.dict()))
    ids = {"owner": getpass.getuser()}
    here = os.getcwd()
    wanted = [File(f"{here}/public", "new\\n", PUBLIC, **ids), File(f"{here}/ca", machine.pki.authority().content, **ids)]
    files("Files", wanted)
    their_files.directory(name="Folder", path=f"{here}/folder")

mine()
"""
LOCAL = ("@local", {"_sudo": False, "node_name": "one", "node_address": "192.0.2.1"})
DOWN = ("127.0.0.1", {"ssh_port": 1})
Run = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    def run_pyinfra(inventory: str, *options: str) -> subprocess.CompletedProcess[str]:
        (tmp_path / "inventory.py").write_text(inventory)
        (tmp_path / "deploy.py").write_text(DEPLOY)
        command = [sys.executable, "-m", "pyinfra", "inventory.py", "deploy.py", "-y", *options]
        environment = {**os.environ, "KFS_STATE_DIR": str(tmp_path / "state"), "PYINFRA_PROGRESS": "off"}
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        assert "Traceback" not in done.stderr, done.stderr
        return done

    return run_pyinfra


def test_a_dry_run_changes_nothing_and_lists_what_the_real_one_changes(run: Run, tmp_path: Path) -> None:
    inventory = f"masters = [{LOCAL}]"
    (tmp_path / "public").write_text("old\n")
    (tmp_path / "ca").write_text("a secret")
    overrides = ("--data=service_cidr=10.100.0.0/16", "--data=runtime=docker", "--data=timeout_factor=3")
    planned = run(inventory, "--dry", "--diff", *overrides)
    data, pki = json.loads(planned.stdout), tmp_path / "state/clusters/kubernetes/pki"
    assert data["timeout_factor"] == 3, "release 0.37.1 has another name for it"
    assert (data["dns_address"], data["api_address"], data["runtime"]) == (
        "10.100.0.10",
        "192.0.2.1",
        "docker",
    )
    for line in (f"create {pki}/ca.key", f"update {tmp_path}/public", "-old", "+new", "run Test | Folder"):
        assert line in planned.stderr
    assert "a secret" not in planned.stderr
    assert sorted(path.name for path in tmp_path.iterdir()) == ["ca", "deploy.py", "inventory.py", "public"]

    assert run(inventory).returncode == 0
    assert (tmp_path / "ca").read_text() == (pki / "ca.crt").read_text()
    assert run(inventory, "--dry").stderr.splitlines()[-1].strip() == "No changes."


@pytest.mark.parametrize(
    ("inventory", "error"),
    [
        (f"masters = ([{LOCAL}], {{'bakend': 'wireguard'}})", "bakend has no effect: do you mean backend?"),
        (f"masters = ([{LOCAL}], {{'runtme': 'docker'}})", "do you mean runtime?"),
        (f"workers = [{LOCAL}]", "the group `masters` is missing"),
        (f"masters = ([{LOCAL}], {{'pod_cidr': '10.96.0.0/16'}})", "data of @local: pod_cidr 10.96.0.0/16 and"),
        (f"masters = [{LOCAL}]\nworkers = [{DOWN}]", "the node name and the address of 127.0.0.1 are unknown"),
    ],
)
def test_a_wrong_inventory_is_rejected_before_any_change(run: Run, inventory: str, error: str, tmp_path: Path) -> None:
    done = run(inventory)
    assert done.returncode == 1 and error in done.stderr
    assert not (tmp_path / "state").exists()


def test_a_machine_that_is_down_keeps_its_name_and_address(run: Run, tmp_path: Path) -> None:
    directory = tmp_path / "state/clusters/kubernetes"
    directory.mkdir(parents=True)
    (directory / "machines.json").write_text(json.dumps({DOWN[0]: {"name": "two", "address": "192.0.2.2"}}))
    assert "kubelet-two.crt" in run(f"masters = [{LOCAL}]\nworkers = [{DOWN}]", "--dry").stderr


def test_data_on_the_command_line_are_checked_for_a_complete_inventory(run: Run, tmp_path: Path) -> None:
    inventory = f"masters = ([{LOCAL}], {ClusterSettings().build_host_data('a', '192.0.2.1', tmp_path)})"
    options = ("--data=monitoring=no", "--data=runtime=docker", "--data=service_cidr=10.100.0.0/16")
    data = json.loads(run(inventory, "--dry", *options).stdout)
    assert (data["monitoring"], data["runtime"], data["dns_address"]) == (False, "docker", "10.100.0.10")
