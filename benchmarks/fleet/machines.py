"""Empty nspawn machines, and a cluster on them that any checkout can deploy."""

import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path

import yaml
from measuring import REPOSITORY, children_cpu_s

from k8sfromscratch.provisioning.providers import loader
from k8sfromscratch.provisioning.providers.spec import parse_spec
from k8sfromscratch.provisioning.providers.table import provider_for

NAME = os.environ.get("LAB_NAME", "kfsfleet")
CIDR = IPv4Network(os.environ.get("LAB_MACHINE_CIDR", "10.86.4.0/24"))
MASTER = "master-1"
TIMEOUT_FACTOR = 4
"""All machines share the processors of this host."""


@contextmanager
def repeating(work: Callable[[], object], every_s: float) -> Iterator[None]:
    """Repeats the work in a thread during the block, and then raises its error."""
    has_ended = threading.Event()

    def repeat() -> None:
        while not has_ended.wait(every_s):
            work()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
        result.result()


@dataclass(frozen=True)
class Cost:
    took_s: float
    cpu_s: float
    """The processor time of `kfs` and of its programs, such as pyinfra and ssh."""


def run_kfs(checkout: Path, directory: Path, *words: str) -> Cost:
    """Runs `kfs cluster WORDS` for the file in the directory. Another checkout needs its own `.venv`."""
    python = sys.executable if checkout == REPOSITORY else str(checkout / ".venv/bin/python")
    dropped = ("LAB_", "KFS_LAB_", "PYTHONDONTWRITEBYTECODE")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(dropped)}
    variables |= {"KFS_STATE_DIR": str(directory / "state"), "PYTHONPATH": str(checkout)}
    variables |= {"KFS_LAB_DIR": str(directory / "lab")}
    began_s = time.monotonic()
    used_s = children_cpu_s()
    done = subprocess.run(
        [python, "-m", "k8sfromscratch.cli", "cluster", *words],
        cwd=directory,
        env=variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    if done.returncode:
        raise SystemExit(f"`kfs cluster {' '.join(words)}` of {checkout} has failed:\n{done.stdout}{done.stderr}")
    return Cost(time.monotonic() - began_s, children_cpu_s() - used_s)


@dataclass(frozen=True)
class Machines:
    directory: Path
    workers: Sequence[str]

    @property
    def key(self) -> Path:
        return self.directory / "lab/ssh/id_ed25519"

    @property
    def known_hosts(self) -> Path:
        return self.directory / "lab/ssh/known_hosts"

    def find_address(self, name: str) -> str:
        return str(CIDR[(10 if name == MASTER else 100) + int(name.rpartition("-")[2])])

    def run(self, name: str, command: str, stdin: bytes = b"") -> str:
        """Runs a shell command as root, and returns its output."""
        login = ["-i", str(self.key), f"-oUserKnownHostsFile={self.known_hosts}", f"root@{self.find_address(name)}"]
        return subprocess.check_output(["ssh", "-q", *login, command], input=stdin).decode()

    def start_stopped(self) -> None:
        """An nspawn machine ends when it reboots, and the provider `ssh` cannot start it."""
        variables = {"KFS_STATE_DIR": str(self.directory / "state"), "KFS_LAB_DIR": str(self.directory / "lab")}
        file = loader.load_file(self.directory / "cluster.yaml", variables)
        provider = provider_for(parse_spec(file), loader.find_state_directory(file, variables))
        stopped = [provider.spec.machine(name) for name, is_running in provider.names().items() if not is_running]
        with ThreadPoolExecutor(len(stopped) or 1) as pool:
            list(pool.map(provider.start, stopped))


@contextmanager
def boot(workers: int) -> Iterator[Machines]:
    """Yields one master and the workers, and destroys them afterwards."""
    with tempfile.TemporaryDirectory(prefix="kfs-bench-", dir="/var/tmp") as folder:
        directory = Path(folder)
        lab = {"name": NAME, "provider": "nspawn", "workers": workers, "machine_cidr": str(CIDR)}
        (directory / "cluster.yaml").write_text(yaml.safe_dump(lab | {"timeout_factor": TIMEOUT_FACTOR}))
        try:
            run_kfs(REPOSITORY, directory, "boot")
            yield Machines(directory, [f"worker-{number}" for number in range(1, workers + 1)])
        finally:
            run_kfs(REPOSITORY, directory, "destroy", "--yes", "--if-exists")


class Cluster:
    def __init__(self, checkout: Path, machines: Machines) -> None:
        self.machines = machines
        self._checkout = checkout
        self._directory = machines.directory / "own"
        self._directory.mkdir()
        self.kubeconfig = self._directory / "state/clusters" / NAME / "admin.kubeconfig"

    def write_file(self, workers: Sequence[str], **settings: object) -> None:
        def describe(names: Sequence[str]) -> list[dict[str, str]]:
            return [{"name": name, "address": self.machines.find_address(name)} for name in names]

        ssh = {"user": "root", "key": str(self.machines.key), "known_hosts": str(self.machines.known_hosts)}
        file = {
            "name": NAME,
            "provider": "ssh",
            "ssh": ssh,
            "masters": describe([MASTER]),
            "workers": describe(workers),
        }
        (self._directory / "cluster.yaml").write_text(yaml.safe_dump(file | settings))

    def run(self, *words: str) -> Cost:
        return run_kfs(self._checkout, self._directory, *words)
