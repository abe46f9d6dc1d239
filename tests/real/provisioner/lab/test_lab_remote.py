"""The contract of `Remote` on the lab's machines. `make test` runs the same tests on the fake machines."""

import json
from pathlib import Path

import pytest

from k8sfromscratch.machine_tool.layout import PYTHON, RUNTIME, VOLUMES
from k8sfromscratch.provisioning.artifacts import build
from k8sfromscratch.provisioning.connections.container_calls import Trial
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.roles.runtime import render_base_spec
from tests.support.fake_machines.contract import Machines, RemoteContract
from tests.support.provisioner.lab.fixtures import Lab


@pytest.fixture(scope="module")
def machines(lab: Lab) -> Machines:
    def connect(name: str) -> MasterRemote:
        return MasterRemote(
            Shell(name, SshCommand(name, lab.provider.access(lab.spec.machine(name)).argv), lab.timeout_factor)
        )

    if not lab.workers:
        pytest.skip("the lab has no worker")
    master, worker = lab.masters[0], lab.workers[0]
    return Machines(connect(master), master, str(lab.spec.machine(master).address), connect(worker), worker)


class TestRealMachines(RemoteContract):
    pass


FILES = """
mkdir -m 2770 d; head -c 9M /dev/urandom >d/large; ln d/large hard; ln -s /etc/shadow soft; mkfifo pipe
truncate -s 20G sparse; echo end >>sparse; echo x >"$(printf 'a\\nb\\377')"; chown -hR 70000:70001 .; chmod 4711 hard
"""
LIST = "find . -printf '%M %U %G %n %T@ %l %p\\n' | cat -v | LC_ALL=C sort; du -m sparse; tail -c 4 sparse"
"""Rust's sort accepts only UTF-8."""


def test_a_copy_of_a_volume_keeps_owners_modes_links_and_holes(lab: Lab, machines: Machines, tmp_path: Path) -> None:
    source, target, name, archive = machines.master, machines.worker, "copied-by-a-test", tmp_path / "archive"
    try:
        attribute = f"""{PYTHON} -c 'import os; os.setxattr("d", "user.a", b"1")'"""
        before = lab.ssh(
            machines.master_name, f"set -e; mkdir -p {VOLUMES}/{name}; cd {VOLUMES}/{name}{FILES}{attribute}; {LIST}"
        )
        with archive.open("wb") as output:
            assert not source.download_volume(name, output)
        target.upload_volume(name, archive)
        assert target.hash_volume(name, is_uploaded=True) == source.hash_volume(name, is_uploaded=False)
        target.upload_volume(name, archive)  # replaces the earlier copy
        assert target.has_uploaded_volume(name) and target.list_volumes([name]) == set()
        target.use_uploaded_volume(name, "aside")
        assert not target.has_uploaded_volume(name) and target.list_volumes([name]) == {name}
        assert lab.ssh(machines.worker_name, f"cd {VOLUMES}/{name} && {LIST}") == before
        archive.write_bytes(archive.read_bytes()[:-9])
        with pytest.raises(StepFailed, match="unexpected end"):
            target.upload_volume(name, archive)
        assert lab.ssh(machines.worker_name, f"ls -A {VOLUMES}/.incoming") == ""
    finally:
        for machine in (machines.master_name, machines.worker_name):
            lab.ssh(machine, f"rm -rf {VOLUMES}/{name} {VOLUMES}/.incoming")


@pytest.mark.parametrize("oci_runtime", ["crun", "runc"])
def test_the_trial_starts_a_container_only_where_overlays_work(lab: Lab, machines: Machines, oci_runtime: str) -> None:
    def try_below(parent: str) -> str:
        image = build.ensure(lab.provider.get_architecture()).image("pause").archive
        programs = f"{RUNTIME}/bin"
        trial = Trial(f"{parent}/new/root", programs, f"{programs}/containerd", "overlayfs", oci_runtime, image)
        return machines.worker.try_container(trial)

    if lab.spec.runtime != "containerd":
        pytest.skip("Docker stores the containers")
    listing = "find /var/lib/containerd /srv /sys/fs/cgroup -maxdepth 2 -name new -o -name 'k8sfromscratch-trial*'"
    assert try_below("/var/lib/containerd") == ""
    if lab.ssh(machines.worker_name, "stat -fc %T /srv").strip() == "overlayfs":
        assert "failed to mount" in try_below("/srv")
    assert lab.ssh(machines.worker_name, listing) == ""


def test_the_base_of_containers_is_the_default_of_our_containerd(lab: Lab, machines: Machines) -> None:
    """containerd removes the limits and the mount of /run from its default, and sets the cgroup."""
    default = json.loads(lab.ssh(machines.worker_name, f"{RUNTIME}/bin/ctr oci spec"))
    del default["process"]["rlimits"]
    default["mounts"] = [mount for mount in default["mounts"] if mount["destination"] != "/run"]
    del default["linux"]["cgroupsPath"]
    ours = json.loads(render_base_spec())
    for field in ("maskedPaths", "readonlyPaths"):
        assert {*ours["linux"].pop(field)} >= {*default["linux"].pop(field)}
    assert ours == default | {"ociVersion": "1.0.2"}
