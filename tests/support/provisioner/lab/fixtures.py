"""Fixtures for the running lab: kubectl from this host, SSH to the machines, and a namespace for each test module.

Time limits are for machines that share this host's kernel. For virtual machines, which may run without KVM, they are
multiplied by `Lab.timeout_factor`.

The tests run in any order. Fixtures undo what a test changes outside its namespace, also if the test fails.
"""

import copy
import http.client
import json
import os
import re
import socket
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.machine_tool.layout import SET_PATH, VENV
from k8sfromscratch.provisioning.connections.master_remote import MasterRemote
from k8sfromscratch.provisioning.connections.shell import Shell, SshCommand
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.loader import find_lab_file, load_file, load_spec
from k8sfromscratch.provisioning.providers.table import provider_for
from k8sfromscratch.provisioning.runner.lab_cluster import LabCluster
from k8sfromscratch.tools.testing.cluster import ProvisionedCluster, connect
from k8sfromscratch.tools.testing.commands import Commands
from k8sfromscratch.tools.testing.plugin import kfs_machines as kfs_machines
from tests.support.programs import clients
from tests.support.requirements import skip_or_fail


def accepts(address: str, port: int) -> bool:
    """Returns whether this host can open a TCP connection."""
    try:
        socket.create_connection((address, port), timeout=5).close()
    except OSError:
        return False
    return True


def is_routed(check: Callable[[], bool]) -> bool:
    """Returns whether a check of the ingress controller succeeds 20 times in a row. The check must open a new connection.

    The controller's pods load a configuration at different times. Before that, a connection can fail or get the default
    certificate.
    """
    try:
        return all(check() for _ in range(20))
    except (OSError, http.client.HTTPException):
        return False


def in_url(address: str) -> str:
    """Returns the address as in a URL, where IPv6 addresses have brackets."""
    return f"[{address}]" if ":" in address else address


class Lab:
    """Runs commands against the lab. A failed command fails the test with its output, and each has a time limit."""

    def __init__(self, provider: Provider, program: Path) -> None:
        self.provider = provider
        self.spec = provider.spec
        self.timeout_factor = provider.timeout_factor
        self.masters = [machine.name for machine in self.spec.machines if machine.role == "master"]
        self.workers = [machine.name for machine in self.spec.machines if machine.role == "worker"]
        self.inventory = "inventories/vagrant.py" if self.spec.provider == "vagrant" else "inventories/lab.py"
        self._kubectl = [str(program), f"--kubeconfig={provider.kubeconfig}"]

    def node_address(self, machine: str) -> str:
        """Returns the node's first InternalIP, which has the cluster's first IP family."""
        return self.spec.node_addresses(self.spec.machine(machine))[0]

    @property
    def host_address(self) -> str:
        """The address of this host that the nodes see, in the cluster's first IP family."""
        return str(self.spec.gateway_ipv6 if self.spec.ip_families.startswith("ipv6") else self.spec.gateway)

    def through(self, master: str) -> "Lab":
        """Returns the lab with the apiserver of this master, using its context in the administrator's kubeconfig."""
        other = copy.copy(self)
        other._kubectl = [*self._kubectl, f"--context=kubernetes-admin@{self.spec.name}-{master}"]
        return other

    def kubectl(self, *words: str, stdin: str | bytes | None = None, timeout_s: float = 60, check: bool = True) -> str:
        done = self.kubectl_result(*words, stdin=stdin, timeout_s=timeout_s)
        if check and done.returncode != 0:
            pytest.fail(
                f"kubectl {' '.join(words)} ended with"
                f" {done.returncode}:\n{done.stderr.decode()}{done.stdout.decode()}",
                pytrace=False,
            )
        return done.stdout.decode()

    def kubectl_result(
        self, *words: str, stdin: str | bytes | None = None, timeout_s: float = 60
    ) -> subprocess.CompletedProcess[bytes]:
        given = stdin.encode() if isinstance(stdin, str) else stdin
        return subprocess.run(
            [*self._kubectl, *(re.sub(r"^--timeout=(\d+)s$", self._longer, word) for word in words)],
            input=given,
            stdin=subprocess.DEVNULL if given is None else None,
            capture_output=True,
            timeout=timeout_s * self.timeout_factor,
            check=False,
        )

    def _longer(self, option: re.Match[str]) -> str:
        return f"--timeout={int(option[1]) * self.timeout_factor}s"

    def kubectl_process(self, *words: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [*self._kubectl, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "-o", "json"))

    def has_nfs(self, machine: str) -> bool:
        """Returns whether the machine's kernel has the client, also as a module that is not loaded."""
        command = "modprobe nfs 2>/dev/null; grep --word-regexp --count nfs /proc/filesystems || true"
        return self.ssh(machine, command).strip() != "0"

    def ssh_argv(self, machine: str, command: str) -> list[str]:
        """Runs a command as root on a machine."""
        return self.provider.access(self.spec.machine(machine)).argv(command)

    def remote(self, machine: str) -> MasterRemote:
        """Returns the calls that procedures make on a machine."""
        return MasterRemote(
            Shell(machine, SshCommand(machine, lambda command: self.ssh_argv(machine, command)), self.timeout_factor)
        )

    def ssh(self, machine: str, command: str, *, timeout_s: float = 60) -> str:
        """Runs a command as root. It finds the programs of the node bundle that the machine lacks."""
        argv = self.ssh_argv(machine, f"{SET_PATH}:{VENV}/bin; {command}")
        done = subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s * self.timeout_factor,
            check=False,
        )
        if done.returncode != 0:
            pytest.fail(
                f"on {machine}: {command} ended with {done.returncode}:\n{done.stderr}{done.stdout}", pytrace=False
            )
        return done.stdout

    def wait_until(self, holds: Callable[[], object], what: str, timeout_s: float = 60) -> None:
        """Repeats a check until it returns a true value. Fails the test with `what` after the time limit."""
        limit_s = time.monotonic() + timeout_s * self.timeout_factor
        while not holds():
            assert time.monotonic() < limit_s, f"{what}: not within {timeout_s * self.timeout_factor:g} s"
            threading.Event().wait(0.05 * self.timeout_factor**2)  # each check also costs an emulated master time

    def start_worker(self, worker: str) -> None:
        """Starts a worker unless it runs, and waits until it accepts pods."""
        if not self.provider.names()[worker]:
            # After a short stop, the node is still Ready. Only its lease shows that the kubelet runs again.
            lease = ("get", "lease", worker, "--namespace=kube-node-lease", "--output=jsonpath={.spec.renewTime}")
            renewed = self.kubectl(*lease)
            self.provider.ensure(self.spec.machine(worker))
            self.wait_until(lambda: self.kubectl(*lease) != renewed, f"{worker} renews its lease", 120)
        self.kubectl("wait", f"node/{worker}", "--for=condition=Ready", "--timeout=120s", timeout_s=130)
        self.wait_until(lambda: not self.get("node", worker)["spec"].get("taints"), f"{worker} has no taints")

    def invocations(self) -> dict[tuple[str, str], str]:
        """Returns the InvocationID of each unit that the roles created, by (machine, unit). It changes if and only if
        the unit is restarted. Units that a timer starts are left out.
        """
        units = "cd /etc/systemd/system && for u in $(grep -l KFS_INPUTS *.service); do [ -e ${u%.*}.timer ] || echo $u; done"
        found = {}
        for machine in self.spec.machines:
            for line in self.ssh(machine.name, f"{units} | xargs systemctl show -p Id,InvocationID").split("\n\n"):
                values = dict(pair.split("=", 1) for pair in line.split())
                found[machine.name, values["Id"]] = values["InvocationID"]
        return found


class Namespace:
    """Runs kubectl in one namespace."""

    def __init__(self, lab: Lab, name: str) -> None:
        self.lab, self.name = lab, name

    def kubectl(self, *words: str, **more: Any) -> str:
        return self.lab.kubectl("--namespace", self.name, *words, **more)

    def get(self, *words: str) -> Any:
        return self.lab.get("--namespace", self.name, *words)

    def apply(self, *manifests: dict[str, Any]) -> None:
        self.kubectl("apply", "-f", "-", stdin=yaml.safe_dump_all(manifests))

    def deploy(self, deployment: dict[str, Any], *others: dict[str, Any]) -> None:
        """Applies the objects, and waits until the Deployment has exactly its replicas, and all are available."""
        self.apply(deployment, *others)
        name, replicas = f"deployment/{deployment['metadata']['name']}", deployment["spec"]["replicas"]
        self.kubectl("rollout", "status", name, "--timeout=90s", timeout_s=100)
        # `rollout status` waits until there are enough pods, but not until surplus ones are gone.
        self.kubectl("wait", name, f"--for=jsonpath={{.status.replicas}}={replicas}", "--timeout=60s", timeout_s=70)

    def delete_all(self, kinds: str) -> None:
        """Deletes all objects of these kinds, such as `statefulsets,pods`, and waits until they are gone."""
        self.kubectl("delete", kinds, "--all", "--timeout=90s", timeout_s=100)

    def pods(self, label: str) -> list[dict[str, Any]]:
        """Returns the pods with this label that are not being deleted."""
        return [pod for pod in self.get("pods", "-l", label)["items"] if "deletionTimestamp" not in pod["metadata"]]


@pytest.fixture(scope="session")
def kfs_cluster() -> Iterator[ProvisionedCluster]:
    """The lab of `make lab` as it is. `--kfs-cluster` would deploy it again."""
    with connect(LabCluster(load_file(), _open_provider()), Commands(find_lab_file())) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def lab(kfs_cluster: ProvisionedCluster) -> Lab:
    """It requests `kfs_cluster`, so that each failure has a diagnosis."""
    return Lab(_open_provider(), clients.ensure())


def _open_provider() -> Provider:
    if os.geteuid() != 0:
        skip_or_fail("root, for the lab's machines")
    provider = provider_for(load_spec(), StateDirectory.of_lab())
    if not provider.kubeconfig.exists() or not provider.names():
        skip_or_fail("a running lab: `make lab` first")
    return provider


@pytest.fixture(scope="session")
def deleted_namespaces(lab: Lab) -> Iterator[list[str]]:
    """Checks after the last test that these namespaces are gone. Until then, no test waits for them."""
    names: list[str] = []
    yield names
    lab.wait_until(
        lambda: not any(item["metadata"]["name"] in names for item in lab.get("namespaces")["items"]),
        f"the namespaces {', '.join(names)} are deleted",
        120,
    )


@pytest.fixture(scope="module")
def namespace(lab: Lab, deleted_namespaces: list[str]) -> Iterator[Namespace]:
    name = f"e2e-{uuid.uuid4().hex[:8]}"
    lab.kubectl("create", "namespace", name)
    # A controller also does this, but on a busy machine too late for a pod that is created immediately.
    lab.kubectl("--namespace", name, "create", "serviceaccount", "default", check=False)
    yield Namespace(lab, name)
    lab.kubectl("delete", "namespace", name, "--wait=false")
    deleted_namespaces.append(name)
