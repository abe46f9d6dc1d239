"""No other user of this host or of a machine can read a secret, and a deployment repairs files that were readable."""

import stat
import subprocess
from pathlib import Path

import pytest

from tests.support.provisioner.lab.fixtures import Lab
from tests.support.provisioner.lab.guarded import run_python

SECRETS = "-e '^-----BEGIN .*PRIVATE KEY' -e 'client-key-data: [A-Za-z0-9]' -e '^ *secret: .*=$' -e '^eyJ.*[.]eyJ'"
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups"
PUBLIC_ON_MACHINES = (".crt", ".pub")
NOT_OF_ANOTHER_CONTAINERD = "$(systemctl --quiet is-active kfs-containerd && echo ! -path /etc/containerd/config.toml)"
"""A machine's own containerd keeps its file, with its mode."""


def find_secrets(lab: Lab, machine: str) -> list[str]:
    """Lets root list the files, because a user can read a file in a directory that this user cannot list."""
    files = "find /etc /home /root /run /tmp /usr/local /var -path /var/cache -prune -o -path /run/containerd -prune -o"
    return lab.ssh(
        machine, f"{files} -type f -size -2048k -print0 | {AS_NOBODY} xargs -0 grep -Ils {SECRETS}; true"
    ).split()


def list_readable(path: Path) -> list[Path]:
    """Returns the files at or below the path that have content and that the group or others can read."""
    status = path.lstat()
    if stat.S_ISDIR(status.st_mode) and status.st_mode & 0o011:
        return [file for entry in path.iterdir() for file in list_readable(entry)]
    return [path] if stat.S_ISREG(status.st_mode) and status.st_mode & 0o044 and status.st_size else []


def test_only_declared_files_are_public_on_this_host(lab: Lab) -> None:
    directory = lab.provider.kubeconfig.parent
    assert {path.relative_to(directory).parts[0] for path in list_readable(directory)} <= {"record.json", "shared"}
    volumes = Path(lab.spec.libvirt_images, f"{lab.spec.name}-machines").glob("*-[0-9].*")
    assert [path for volume in volumes for path in list_readable(volume)] == []


def test_no_machine_has_a_readable_secret(lab: Lab) -> None:
    for machine in lab.spec.machines:
        assert find_secrets(lab, machine.name) == []
        command = f"find /etc/kubernetes /etc/containerd -type f -perm /077 {NOT_OF_ANOTHER_CONTAINERD}"
        readable = lab.ssh(machine.name, command).split()
        assert [path for path in readable if not path.endswith(PUBLIC_ON_MACHINES)] == []


@pytest.mark.machine
def test_a_deployment_repairs_readable_files(lab: Lab) -> None:
    master, directory = lab.masters[0], lab.provider.kubeconfig.parent
    exposed = {"/etc/kubernetes/pki/sa.key", "/etc/kubernetes/encryption.yaml", "/etc/kubernetes/admin.conf"}
    disks = list(directory.glob("machines/*/disk.img"))
    here = [directory / "pki", directory / "pki" / "ca.key", lab.provider.kubeconfig, *disks]
    modes = {path: path.stat().st_mode for path in here}
    try:
        lab.ssh(master, f"chmod 644 {' '.join(exposed)}")
        subprocess.run(["chmod", "go+rX", *here], check=True)
        assert set(find_secrets(lab, master)) == exposed, "the scan finds secrets"
        words = ("pyinfra", lab.inventory, "deploy.py", "-y")
        status, said = run_python(*words, environment={}, timeout_s=600 * lab.timeout_factor)
        assert status == 0, said
        assert find_secrets(lab, master) == []
        assert [path for path in here if path.stat().st_mode & 0o077] == []
    finally:
        lab.ssh(master, f"chmod 600 {' '.join(exposed)}")
        for path, mode in modes.items():
            path.chmod(mode)
