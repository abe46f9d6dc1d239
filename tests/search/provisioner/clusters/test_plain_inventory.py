"""The example of a user's own deploy, with an inventory that has only names: over SSH, and with `@local`."""

import shutil
import sys
import sysconfig
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.artifacts import build as artifacts
from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs import clients
from tests.support.provisioner.clusters.fixtures import Clusters, build_environment, run

EXAMPLE = ROOT / "examples" / "own_deploy"
PROTECT_CACHE = """
cd $(mktemp -d -p /run) && mkdir upper work
mount -t overlay -o lowerdir=/mnt/shared/.cache,upperdir=$PWD/upper,workdir=$PWD/work none /mnt/shared/.cache
"""
"""The machine does not see the labs of its host. It would delete the parts of the cache that only they use."""


def test_aliases_of_ssh_and_a_user_with_sudo(clusters: Clusters, tmp_path: Path) -> None:
    machines = clusters.boot(workers=1, release="bookworm")
    (tmp_path / ".ssh").mkdir()
    aliases = "".join(f"Host {name}\n  HostName {address}\n" for name, address in machines.addresses.items())
    access = f"Host *\n  User admin\n  IdentityFile {machines.key}\n  UserKnownHostsFile {machines.known_hosts}\n"
    (tmp_path / ".ssh" / "config").write_text(aliases + access)
    folder, state = shutil.copytree(EXAMPLE, tmp_path / "example"), machines.directory / "state"
    environment = build_environment({"HOME": str(tmp_path), "KFS_STATE_DIR": str(state), "PYINFRA_PROGRESS": "off"})
    kubeconfig = state / "clusters" / "kubernetes" / "admin.kubeconfig"

    def pyinfra(*words: str) -> str:
        program = Path(sys.executable).with_name("pyinfra")
        return run([str(program), "inventory.py", *words], cwd=folder, env=environment).stderr

    assert "[worker-1]" in pyinfra("debug-inventory")
    planned = pyinfra("deploy.py", "--dry")
    for change in ("install containerd (package)", "start kubelet.service", "run Banner | Message of the day"):
        assert change in planned
    assert not state.exists()

    assert f"--kubeconfig {kubeconfig}" in pyinfra("deploy.py", "-y").splitlines()[-1]
    columns = "--output=custom-columns=:.metadata.name,:.status.addresses[0].address"
    nodes = run([str(clients.ensure()), f"--kubeconfig={kubeconfig}", "get", "nodes", columns]).stdout
    assert nodes.split() == [word for pair in machines.addresses.items() for word in pair]
    assert machines.ssh("worker-1", "cat /etc/motd").startswith("Node worker-1 of the cluster kubernetes.")

    # The directory has forgotten the machines, so the excluded master is read again.
    (kubeconfig.parent / "machines.json").unlink()
    for name in machines.addresses:
        machines.ssh(name, "rm /etc/motd")
    pyinfra("deploy.py", "-y", "--limit", "worker-1")
    planned = pyinfra("deploy.py", "--dry", "-y").partition("--> Plan:")[2]
    assert [line.strip() for line in planned.splitlines() if line.strip()] == [
        "Plan: 1 change. Nothing was changed yet.",
        "master-1: run Banner | Message of the day",
        "master-1",
        "~ run Banner | Message of the day",
    ]


@pytest.mark.skipif(sys.version_info[:2] != (3, 11), reason="the machine's Python uses the packages of this one")
def test_the_machine_itself_as_control_host(clusters: Clusters) -> None:
    artifacts.ensure(is_lab=False)
    machines = clusters.boot(LAB_SHARED_DIRECTORY=str(ROOT))
    machines.ssh("master-1", PROTECT_CACHE)
    packages = Path("/mnt/shared") / Path(sysconfig.get_path("purelib")).relative_to(ROOT)
    machines.ssh(
        "master-1", "cp -r /mnt/shared/examples/own_deploy .; echo 'masters = [\"@local\"]' > own_deploy/local.py"
    )
    pyinfra = f"cd own_deploy; PYTHONPATH=/mnt/shared:{packages} python3 -m pyinfra local.py deploy.py -y"
    assert "/root/.local/state/k8sfromscratch/clusters/kubernetes/admin.kubeconfig" in machines.ssh(
        "master-1", f"{pyinfra} 2>&1"
    )
    assert machines.ssh("master-1", "cat /etc/motd").startswith("Node master-1 ")
    assert machines.ssh("master-1", f"{pyinfra} --dry 2>&1").splitlines()[-1].strip() == "No changes."
