"""Clusters that tests create, change and destroy with `kfs cluster`. `make soak` runs this folder.

    def test_x(clusters):
        cluster = clusters.lab(workers=1)            nspawn machines; `clusters.own(…)` lists bare machines for ssh
        cluster.apply()
        cluster.write(workers=2)                     changes fields of the file; None removes one
        cluster.kfs("apply", "--prune")
        cluster.kubectl("get", "nodes")
        cluster.ssh("worker-1", "uptime")

What a test creates is removed at its end, and what a module's fixture creates at the end of the module. Names and
addresses follow from LAB_NAME and LAB_MACHINE_CIDR. With KFS_KEEP_CLUSTERS=1, clusters and machines remain after the
tests, and the next run uses them again.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.base import Access, Provider
from k8sfromscratch.provisioning.providers.loader import load_spec
from k8sfromscratch.provisioning.providers.table import provider_for
from tests.support.programs import clients
from tests.support.programs.lab_commands import DOWN, build_lab_command

NAME = os.environ.get("LAB_NAME", "kfsc")[:6]
NETWORK = IPv4Network(os.environ.get("LAB_MACHINE_CIDR", "10.76.0.0/24"))
IS_KEPT = bool(os.environ.get("KFS_KEEP_CLUSTERS"))
DIRECTORY = Path("/var/tmp") / f"{NAME}-clusters"
"""Not in pytest's directory, which keeps old runs, because machines are large."""
TIMEOUT_S = 1200


def run(
    command: list[str], *, status: int | None = 0, timeout_s: float = TIMEOUT_S, stdin: str = "", **options: Any
) -> subprocess.CompletedProcess[str]:
    """Runs a program, which must end with this exit code unless it is None."""
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=timeout_s, check=False, **options
    )
    assert status in (None, done.returncode), f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done


def build_environment(variables: Mapping[str, str]) -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "KFS_LAB_"))}
    return {**kept, "COLUMNS": "400", **variables}


class Machines:
    """nspawn machines on which nothing is deployed. They are named as in a lab: master-N and worker-N.

    With a `release` such as `bookworm`, they are plain servers with the sudo user `admin`. Otherwise they have
    the lab's image, with the node bundle and the images.
    """

    def __init__(self, name: str, network: IPv4Network, masters: int, workers: int, release: str) -> None:
        self.directory = DIRECTORY / f"{name}-machines"
        self.addresses = {f"master-{n}": str(network[10 + n]) for n in range(1, masters + 1)}
        self.addresses |= {f"worker-{n}": str(network[100 + n]) for n in range(1, workers + 1)}
        self.key, self.known_hosts = self.directory / "ssh" / "id_ed25519", self.directory / "ssh" / "known_hosts"
        self.release, self.user = release, "admin" if release else "root"
        fields = {"NAME": name, "MACHINE_CIDR": network, "MASTERS": masters, "WORKERS": workers}
        variables = {f"LAB_{field}": str(value) for field, value in fields.items()}
        self.environment = build_environment(variables | {"KFS_LAB_DIR": str(self.directory)})

    def _run(self, *words: str) -> None:
        run(build_lab_command(*words), env=self.environment)

    def start(self, *names: str) -> None:
        """Creates and starts these machines, or all."""
        self._run("boot", *names)

    def power_off(self, name: str) -> None:
        self._run("stop", "--power-off", name)

    def open_provider(self) -> Provider:
        return provider_for(load_spec(environ=self.environment), StateDirectory(self.directory))

    @contextmanager
    def starting_again(self) -> Iterator[None]:
        """A container ends with its reboot. This does what the firmware of a real machine does."""
        provider = self.open_provider()
        ended = threading.Event()

        def start() -> None:
            while not ended.wait(1):
                for name in (name for name, is_running in provider.names().items() if not is_running):
                    self.start(name)

        with ThreadPoolExecutor() as pool:
            started = pool.submit(start)
            try:
                yield
            finally:
                ended.set()
            started.result()

    def remove(self) -> None:
        self._run(*DOWN)

    def boot(self) -> None:
        if self.release:
            words = ["tests.support.programs.own_machines", "up", self.release, str(self.directory)]
            run([sys.executable, "-m", *words], cwd=ROOT, env=self.environment)
            return
        self.start()

    def listed(self, machine: str, **fields: Any) -> dict[str, Any]:
        """Returns the entry of a machine for a cluster file."""
        return {"name": machine, "address": self.addresses[machine], **fields}

    def ssh(self, machine: str, command: str, **options: Any) -> str:
        """Runs a shell command as root, and returns its output."""
        return run(self.access(machine).argv(command), **options).stdout

    def access(self, machine: str) -> Access:
        return Access(self.addresses[machine], self.key, self.known_hosts, self.user)


class Cluster:
    """A cluster file in its own directory, and the commands for it."""

    def __init__(self, name: str, values: Mapping[str, Any], machines: Machines | None = None) -> None:
        self.name, self.machines = name, machines
        self.file = DIRECTORY / name / "cluster.yaml"
        self.directory = DIRECTORY / "state" / "clusters" / name
        self.kubeconfig = self.directory / "admin.kubeconfig"
        variables = {"KFS_STATE_DIR": DIRECTORY / "state", "KUBECONFIG": self.file.with_name("kubeconfig")}
        self.environment = build_environment({variable: str(path) for variable, path in variables.items()})
        self.values: dict[str, Any] = {}
        self.program = [sys.executable, "-m", "k8sfromscratch.cli"]
        self.file.parent.mkdir(parents=True, exist_ok=True)
        self.write(name=name, **values)

    def write(self, **fields: Any) -> None:
        self.values = {name: value for name, value in (self.values | fields).items() if value is not None}
        self.file.write_text(yaml.safe_dump(self.values, sort_keys=False))

    def build_command(self, *words: str) -> list[str]:
        """Returns the command line of `kfs cluster`. It needs `environment`, and the directory of `file`."""
        return [*self.program, "cluster", *words]

    def kfs(self, *words: str, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs `kfs cluster WORDS…` with the options of `run`. The standard error contains progress and failures."""
        done = run(self.build_command(*words), cwd=self.file.parent, env=self.environment, **options)
        # The log of a failed service may contain one, after the journal's prefix.
        assert not re.search(r"^\s*Traceback", done.stderr, re.MULTILINE), done.stderr
        return done

    def apply(self, *words: str, **options: Any) -> dict[str, Any]:
        """Returns the result of `apply --json`: `changes`, `failures`, `notices`, `pending_removals` and `log`."""
        return json.loads(self.kfs("apply", "--json", *words, **options).stdout)

    def open_provider(self) -> Provider:
        return provider_for(load_spec(self.file, {}), StateDirectory(self.directory))

    def lose_machines(self, *names: str) -> None:
        """Deletes machines of a lab with their disks."""
        provider = self.open_provider()
        for name in names:
            provider.remove(name)

    @property
    def busybox(self) -> str:
        """The name of the image that every machine has."""
        return "busybox" if self.machines is None else "localhost/kfs-busybox:1"

    def kubectl(self, *words: str, **options: Any) -> str:
        return run([str(clients.ensure()), f"--kubeconfig={self.kubeconfig}", *words], **options).stdout

    def get(self, *words: str) -> Any:
        return json.loads(self.kubectl("get", *words, "--output=json"))

    def ssh(self, machine: str, command: str, **options: Any) -> str:
        """Runs a shell command as root, and returns its output."""
        if self.machines is None and self.values["provider"] != "nspawn":
            return self.kfs("ssh", machine, command, **options).stdout
        return run(self.access(machine).argv(command), **options).stdout

    def access(self, machine: str) -> Access:
        """Returns the way to a bare machine, or to one of an nspawn lab."""
        if self.machines is not None:
            return self.machines.access(machine)
        role, _, number = machine.partition("-")
        address = IPv4Network(self.values["machine_cidr"])[int(number) + (10 if role == "master" else 100)]
        return Access(str(address), self.directory / "ssh" / "id_ed25519", self.directory / "ssh" / "known_hosts")


class Clusters:
    """Creates files and bare machines, and lets `cleanup` remove them. It deploys nothing."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self._count = 0

    def _allocate(self) -> tuple[str, IPv4Network]:
        self._count += 1
        return f"{NAME}{self._count}", IPv4Network((int(NETWORK.network_address) + 256 * self._count, 24))

    def _remove_now_and_later(self, remove: Callable[[], object], is_left: bool) -> None:
        if not IS_KEPT:
            if is_left:
                remove()  # a killed test run has left it
            self.cleanup.callback(remove)

    def lab(self, **fields: Any) -> Cluster:
        """Returns the file of a lab, by default with one nspawn machine."""
        name, network = self._allocate()
        cluster = Cluster(name, {"provider": "nspawn", "machine_cidr": str(network), "workers": 0} | fields)

        def destroy() -> None:
            if (cluster.directory / "cluster.yaml").exists():
                cluster.kfs("destroy", "--yes", f"--name={name}")
            elif cluster.directory.exists():
                cluster.kfs("destroy", "--yes")

        self._remove_now_and_later(destroy, is_left=True)
        return cluster

    def boot(self, masters: int = 1, workers: int = 0, release: str = "", **variables: str) -> Machines:
        """Starts bare machines. `masters` must be odd. `variables` are further LAB_*."""
        machines = Machines(*self._allocate(), masters, workers, release)
        machines.environment |= variables
        self._remove_now_and_later(machines.remove, machines.directory.exists())
        machines.boot()
        return machines

    def own(self, machines: Machines, **fields: Any) -> Cluster:
        """Returns a file with `provider: ssh`. By default, it lists all these machines."""
        listed = {
            f"{role}s": [machines.listed(name) for name in machines.addresses if name.startswith(role)]
            for role in ("master", "worker")
        }
        ssh = {"user": machines.user, "key": str(machines.key), "known_hosts": str(machines.known_hosts)}
        cluster = Cluster(self._allocate()[0], {"provider": "ssh", **listed, "ssh": ssh} | fields, machines)
        self._remove_now_and_later(lambda: shutil.rmtree(cluster.directory, ignore_errors=True), is_left=True)
        return cluster


@pytest.fixture(scope="module")
def clusters(needs: Callable[..., None]) -> Iterator[Clusters]:
    needs("systemd-nspawn", "ip", "nft", "ssh", root=True)
    clients.ensure("kubectl")
    clients.ensure("helm")
    with ExitStack() as cleanup:
        yield Clusters(cleanup)
    if not IS_KEPT and not any([*DIRECTORY.glob("*/record.json"), *DIRECTORY.glob("state/clusters/*/record.json")]):
        shutil.rmtree(DIRECTORY, ignore_errors=True)


@pytest.fixture(autouse=True)
def _remove_clusters_of_test(clusters: Clusters, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Idle clusters would slow the later tests down. pytest has already set up the module's fixtures."""
    with ExitStack() as cleanup:
        monkeypatch.setattr(clusters, "cleanup", cleanup)
        yield
