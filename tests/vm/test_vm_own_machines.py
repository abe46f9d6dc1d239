"""Follows docs/howto/clusters/machines.md: Debian 13 hosts with SSH and a sudo user become a cluster.

The machines are nspawn containers with this host's kernel. They have no part of the cluster before the deployment.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.programs import clients

pytestmark = [pytest.mark.vm, pytest.mark.timeout(2400)]

DEPLOY = (sys.executable, "-m", "pyinfra", "inventories/example_ssh.py", "deploy.py", "-y")


@dataclass(frozen=True)
class Own:
    directory: Path
    environment: dict[str, str]
    said: str
    """Deploys with the commands of the documentation."""

    @property
    def machines(self) -> Any:
        return yaml.safe_load((self.directory / "machines.yaml").read_text())

    def run(self, *words: str | Path, timeout_s: float = 1200, **environment: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [str(word) for word in words],
            cwd=ROOT,
            env={**self.environment, "COLUMNS": "200", **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )

    def deploy(self, machines: Any = None, *words: str) -> subprocess.CompletedProcess[str]:
        file = self.directory / "changed.yaml"
        file.write_text(yaml.safe_dump(machines or self.machines))
        return self.run(*DEPLOY, *words, KFS_MACHINES=str(file))

    def ssh(self, name: str, command: str, user: str = "admin") -> subprocess.CompletedProcess[str]:
        listed = self.machines
        address = next(each["address"] for each in (*listed["masters"], *listed["workers"]) if each["name"] == name)
        options = [
            f"-oUserKnownHostsFile={listed['ssh']['known_hosts']}",
            "-oBatchMode=yes",
            "-oLogLevel=ERROR",
            f"-i{listed['ssh']['key']}",
        ]
        return self.run("ssh", *options, f"{user}@{address}", command, timeout_s=120)

    def kubectl(self, *words: str) -> str:
        done = self.run(
            clients.ensure(), f"--kubeconfig={self.directory}/cluster/admin.kubeconfig", *words, timeout_s=120
        )
        assert done.returncode == 0, done.stderr
        return done.stdout


def documented(directory: Path) -> str:
    """Returns all commands of the page as one script, changed for these machines."""
    text = (ROOT / "docs/howto/clusters/machines.md").read_text()
    blocks = re.findall(r"^```sh\n(.+?)^```$", text, re.MULTILINE | re.DOTALL)
    assert len(blocks) >= 2
    script = (
        "".join(blocks)
        .replace("~/machines.yaml", f"{directory}/documented.yaml")
        .replace("~/.local/state/k8sfromscratch/clusters/example", f"{directory}/cluster")
    )
    # Replaces the step "and change it" between copying the file and the deployment.
    return script.replace(
        "export KFS_MACHINES", f"cp {directory}/machines.yaml {directory}/documented.yaml\nexport KFS_MACHINES"
    )


@pytest.fixture(scope="module")
def own(needs: Callable[..., None], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Own]:
    needs("systemd-nspawn", "ssh", root=True)
    directory = tmp_path_factory.mktemp("own")
    environment = {
        **os.environ,
        "KFS_LAB_DIR": str(directory / "lab"),
        "LAB_NAME": "own",
        "LAB_PROVIDER": "nspawn",
        "LAB_MACHINE_CIDR": "10.81.0.0/24",
        "LAB_WORKERS": "1",
        "LAB_MASTERS": "1",
        "PATH": f"{os.environ['PATH']}:{clients.ensure().parent}",
        "PYINFRA_PROGRESS": "off",
    }
    made = Own(directory, environment, "")
    try:
        up = made.run(sys.executable, "-m", "tests.support.programs.own_machines", "up", "trixie", directory)
        assert up.returncode == 0, up.stderr
        script = f"set -e\n{documented(directory)}"
        deployed = made.run("bash", "-c", script)
        assert deployed.returncode == 0, deployed.stdout + deployed.stderr
        yield Own(directory, environment, deployed.stdout + deployed.stderr)
    finally:
        assert made.run(sys.executable, "-m", "tests.support.programs.own_machines", "down").returncode == 0


def changed(said: str) -> tuple[str, str, str, str]:
    """Returns the numbers of operations (run, changed, failed, unchanged) from a deployment's last table."""
    total = re.findall(r"Grand total +(\d+) +(-|\d+) +(-|\d+) +(-|\d+)", said)
    assert total, said
    return total[-1]


def test_the_machines_run_debian_13(own: Own) -> None:
    nodes = {node["metadata"]["name"]: node for node in json.loads(own.kubectl("get", "nodes", "-o", "json"))["items"]}
    assert nodes.keys() == {"master-1", "worker-1"}
    for node in nodes.values():
        assert "trixie" in node["status"]["nodeInfo"]["osImage"]
        assert next(each["status"] for each in node["status"]["conditions"] if each["type"] == "Ready") == "True"
    assert "healthy" in own.said, "kfs status is the last command of the document"
    assert own.ssh("worker-1", "/opt/k8sfromscratch/bin/python --version").stdout.startswith("Python 3.13")


def test_a_pod_runs_and_reaches_the_cluster(own: Own) -> None:
    image = ("--image=localhost/kfs-busybox:1", "--image-pull-policy=Never", "--restart=Never")
    own.kubectl("run", "asks", *image, "--", "nslookup", "kubernetes.default.svc.cluster.local")
    own.kubectl("wait", "pod/asks", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=90s")
    assert "10.96.0.1" in own.kubectl("logs", "asks")
    own.kubectl("delete", "pod", "asks", "--wait=true", "--timeout=60s")


def test_a_second_run_changes_nothing(own: Own) -> None:
    done = own.deploy()
    ran, changed_, failed, unchanged = changed(done.stdout + done.stderr)
    assert (changed_, failed, unchanged) == ("-", "-", ran)


def test_no_uploaded_file_remains(own: Own) -> None:
    assert own.ssh("master-1", "true", user="root").returncode != 0, "root has no way in"
    assert own.ssh("master-1", "ls -A . /tmp /var/tmp | grep -E 'pyinfra|k8sfromscratch|[.]tar'").stdout == ""


def test_each_unusable_host_is_reported_with_the_reason_before_any_change(own: Own) -> None:
    machines = own.machines
    wrong = own.directory / "wrong_key"
    own.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", wrong)
    address = machines["workers"][0]["address"]
    machines["workers"] = [
        {"name": "wrong-key", "address": "10.81.0.150", "ssh": {"host": address, "key": str(wrong)}},
        {"name": "not-there", "address": "10.81.0.151", "ssh": {"host": "127.0.0.1", "port": 1}},
        {"name": "no-sudo", "address": "10.81.0.152", "ssh": {"host": address, "sudo": False}},
        {"name": "not-it", "address": "10.81.0.153", "ssh": {"host": address}},
    ]
    done = own.deploy(machines)
    said = " ".join((done.stdout + done.stderr).split())
    assert done.returncode == 1
    for part in (
        "check the user name, and that its authorized_keys contain this key",
        "check that it is running, and that its SSH server listens on this address and port",
        "no-sudo: root's commands fail: its user must be able to use sudo",
        "node_address 10.81.0.153 is not one of the machine's",
    ):
        assert part in said, part
    assert "the deployment stops before any change" in said and "Starting operation" not in said
    assert own.kubectl("get", "nodes", "-o", "name").split() == ["node/master-1", "node/worker-1"]


def test_a_range_that_a_machine_uses_is_rejected_before_any_change(own: Own) -> None:
    own.ssh("worker-1", "sudo ip address add 10.96.5.5/32 dev lo")
    try:
        done = own.deploy(None)
    finally:
        own.ssh("worker-1", "sudo ip address del 10.96.5.5/32 dev lo")
    assert done.returncode != 0
    assert "service_cidr 10.96.0.0/16 contains 10.96.5.5, the machine's address on lo: change this address" in " ".join(
        (done.stdout + done.stderr).split()
    )
    assert "Starting operation: Base" not in done.stdout + done.stderr
