"""Follows the first two pages that a newcomer reads, on new machines."""

import os
from collections.abc import Callable
from pathlib import Path

from k8sfromscratch.provisioning.paths import CACHE_DIR, ROOT
from tests.support.docker_host import DockerHost
from tests.support.docs_pages import blocks_of, follow
from tests.support.provisioner.clusters.docker import use_host
from tests.support.provisioner.newcomers.fixtures import Machine, create_machine

FIRST_COMMAND = next(blocks_of((ROOT / "README.md").read_text())).text
UBUNTU = "deb http://archive.ubuntu.com/ubuntu noble main"
USER_ID = 1000


def test_readme_leads_to_running_pods(machine: Machine) -> None:
    with machine.clone_for_lab() as reader:
        reader.typed = "\n"  # for pyinfra's question
        follow(ROOT / "README.md", reader, "tests/search/provisioner/newcomers/test_first_steps.py")
    reader.run(f"make -C {reader.checkout} console")  # although the machine has no Node.js


def test_root_needs_no_sources_of_debian(needs: Callable[..., None], tmp_path: Path) -> None:
    """The lab's packages are installed already, because the tests reach no mirror of Ubuntu. As in the image of a
    container, /etc/machine-id is then empty.
    """
    needs("mmdebstrap", "unshare", root=True)
    packages = "python3-venv,make,e2fsprogs,systemd-container,iproute2,nftables,openssh-client"
    with create_machine(tmp_path / "machine", "trixie", packages) as machine, machine.clone_for_lab() as reader:
        reader.run(f"rm -rf /etc/apt/sources.list.d /var/lib/apt/lists; echo {UBUNTU} >/etc/apt/sources.list")
        assert "nspawn machines" in reader.run(FIRST_COMMAND)


def test_a_user_gets_advice_and_then_a_lab_in_docker(needs: Callable[..., None], tmp_path: Path) -> None:
    needs("mmdebstrap", "unshare", "dockerd", "docker", "iptables", root=True)
    host = DockerHost(CACHE_DIR / "docker-host", 75)
    socket = Path(host.url.removeprefix("unix://"))
    with (
        use_host(host),
        create_machine(tmp_path / "machine", "trixie", "python3-venv,make", str(socket.parent)) as machine,
    ):
        reader = machine.clone("user", USER_ID)
        assert "apt-get install docker.io" in reader.run(f"! {FIRST_COMMAND}")
        assert not list(machine.root.glob("home/user/checkout/.venv"))
        os.chown(socket, USER_ID, USER_ID)
        reader.environment["DOCKER_HOST"] = host.url
        try:
            assert "docker machines" in reader.run(FIRST_COMMAND)
            reader.run(".venv/bin/kfs cluster check --name kfs")
        finally:
            reader.run("make lab-down")


def test_tutorial_leads_to_a_green_operator_test(machine: Machine) -> None:
    follow(ROOT / "docs/tutorials/operator_test.md", machine.clone("tutorial"))
