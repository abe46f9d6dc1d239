"""Deploys to the running lab as to a user's own machines, with a changed list and a copy of the lab's keys."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.paths import ROOT
from k8sfromscratch.provisioning.providers.base import Access
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from tests.support.programs.lab_commands import DOWN, build_lab_command
from tests.support.provisioner.lab.fixtures import Lab

Entry = dict[str, Any]
"""A machine in the user's list."""
UNREACHABLE = {"host": "127.0.0.1", "port": 1}
"""SSH settings of a machine that is powered off."""


def run_python(*words: str, environment: Mapping[str, str], timeout_s: float = 600) -> tuple[int, str]:
    """Runs a module. Returns its exit code, and its output as one line."""
    done = subprocess.run(
        [sys.executable, "-m", *words],
        cwd=ROOT,
        env={**os.environ, "PYINFRA_PROGRESS": "off", "COLUMNS": "400", **environment},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout_s,
        check=False,
    )
    assert "Traceback" not in done.stdout, done.stdout
    return done.returncode, " ".join(done.stdout.split())


def run_on_lab(*words: str, environment: Mapping[str, str]) -> tuple[int, str]:
    """The same as `run_python`, for `kfs cluster` with the lab's file."""
    _python, _option, *module_and_words = build_lab_command(*words)
    return run_python(*module_and_words, environment=environment)


def hash_files(directory: Path) -> dict[Path, str]:
    return {path: hashlib.sha256(path.read_bytes()).hexdigest() for path in directory.rglob("*") if path.is_file()}


class Spare:
    """A machine on which nothing was deployed."""

    def __init__(self, address: str, lab_dir: Path) -> None:
        self.address = address
        self._access = Access(address, lab_dir / "ssh" / "id_ed25519", lab_dir / "ssh" / "known_hosts")

    def listed(self, name: str, address: str = "", **ssh: Any) -> Entry:
        own = {"host": self.address, "key": str(self._access.key), "known_hosts": str(self._access.known_hosts)}
        return {"name": name, "address": address or self.address, "ssh": own | ssh}

    def ssh(self, command: str) -> str:
        done = subprocess.run(self._access.argv(command), input="", capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    @contextmanager
    def changed(self, change: str, undo: str) -> Iterator[None]:
        self.ssh(change)
        try:
            yield
        finally:
            self.ssh(undo)


@contextmanager
def start_spares(lab: Lab, count: int) -> Iterator[list[Spare]]:
    """Starts the machines of a second lab, in the address range after that of the first one."""
    directory = Path("/var/tmp") / f"{lab.spec.name}-spares"
    cidr = f"{lab.spec.machine_cidr.broadcast_address + 1}/24"
    spec = ClusterSpec.model_validate({"name": f"{lab.spec.name[:7]}0", "machine_cidr": cidr, "workers": count - 1})
    environment = {
        f"LAB_{name.upper()}": str(getattr(spec, name)) for name in ("name", "machine_cidr", "masters", "workers")
    }
    environment["KFS_LAB_DIR"] = str(directory)

    def command(*words: str) -> None:
        status, said = run_on_lab(*words, environment=environment)
        assert status == 0, said

    if directory.exists():
        command(*DOWN)  # a killed test run has left it
    try:
        command("boot")
        yield [Spare(str(machine.address), directory) for machine in spec.machines]
    finally:
        command(*DOWN)


class Checkout:
    """The list of machines and the cluster's directory. Both start as those of the lab, and tests change them."""

    def __init__(self, lab: Lab, directory: Path) -> None:
        self._file, self.directory = directory / "machines.yaml", directory / "cluster"
        self.pki = self.directory / "pki"
        shutil.copytree(StateDirectory.of_lab().path / "pki", self.pki)
        for name in ("admin.kubeconfig", "pki.machines.json"):
            shutil.copy(StateDirectory.of_lab().path / name, self.directory)
        self.masters: list[Entry]
        self.workers: list[Entry]
        self.masters, self.workers = (
            [{"name": name, "address": str(lab.spec.machine(name).address)} for name in names]
            for names in (lab.masters, lab.workers)
        )
        same = ("pod_cidr", "service_cidr", "cluster_domain", "runtime")
        self.settings = {name: str(getattr(lab.spec, name)) for name in same}

    def deploy(self, *options: str) -> tuple[int, str]:
        ssh = {"key": str(StateDirectory.of_lab().ssh_key), "known_hosts": str(StateDirectory.of_lab().known_hosts)}
        listed = {"masters": self.masters, "workers": self.workers, "ssh": ssh, "directory": str(self.directory)}
        self._file.write_text(yaml.safe_dump(listed | self.settings))
        words = ("inventories/example_ssh.py", "deploy.py", "-y", *options)
        return run_python("pyinfra", *words, environment={"KFS_MACHINES": str(self._file)})

    def refused(self, *options: str) -> str:
        """Returns the output of a deployment that must fail while it is prepared, without a change of the keys.

        pyinfra changes machines only after this step. With `--dry`, a broken guard does not destroy the lab.
        """
        before = hash_files(self.directory)
        status, said = self.deploy("--dry", *options)
        assert status != 0, said
        assert hash_files(self.directory) == before
        return said
