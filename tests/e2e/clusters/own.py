"""Machines like those of users, with Debian 13, SSH and sudo, and without our software."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import yaml

from k8sfromscratch.provisioning import kubectl
from k8sfromscratch.provisioning.paths import ROOT

POD = ("--image=docker.io/library/busybox:latest", "--image-pull-policy=Never", "--restart=Never")


class Own:
    """`listed` is the content of the cluster's file. The user `admin` runs the test's own commands."""

    def __init__(self, directory: Path, environment: dict[str, str]) -> None:
        self.directory, self.environment = directory, environment
        self.listed: dict[str, Any] = yaml.safe_load((directory / "machines.yaml").read_text())
        self.machines = {each["name"]: each for each in (*self.listed["masters"], *self.listed["workers"])}
        self.key, self.known_hosts = self.listed["ssh"]["key"], self.listed["ssh"]["known_hosts"]

    def run(self, *words: str | Path, stdin: str = "", **environment: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            words,
            cwd=ROOT,
            env={**self.environment, **environment},
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=1500,
            check=False,
        )

    def as_root(self, name: str, script: str) -> str:
        options = (f"-oUserKnownHostsFile={self.known_hosts}", "-oBatchMode=yes", "-oLogLevel=ERROR", f"-i{self.key}")
        begin = "export DEBIAN_FRONTEND=noninteractive PATH=/usr/sbin:/usr/bin; umask 022"
        text = f"{begin}\n{{\n{script}\n}} </dev/null\n"
        done = self.run("ssh", *options, f"admin@{self.machines[name]['address']}", "sudo sh -e", stdin=text)
        assert done.returncode == 0, f"{name}: {done.stdout}"
        return done.stdout

    def write_file(self, **changes: Any) -> Path:
        file = self.directory / "cluster.yaml"
        file.write_text(yaml.safe_dump(self.listed | changes))
        return file

    def deploy(self, *options: str, **environment: str) -> tuple[int, str]:
        """Returns pyinfra's exit code, and its output as one line."""
        words = (sys.executable, "-m", "pyinfra", "inventories/example_ssh.py", "deploy.py", "-y", *options)
        done = self.run(*words, KFS_MACHINES=str(self.write_file()), **environment)
        assert "Traceback" not in done.stdout, done.stdout
        return done.returncode, " ".join(done.stdout.split())

    def kubectl(self, *words: str) -> str:
        done = self.run(kubectl.ensure(), f"--kubeconfig={self.listed['directory']}/admin.kubeconfig", *words)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def run_pod(self, name: str, node: str, script: str, image: str = "") -> str:
        """Runs a script in a pod on the node until it succeeds, and returns its output."""
        placed = f'--overrides={{"spec": {{"nodeName": "{node}"}}}}'
        self.kubectl("run", name, *POD, *([f"--image={image}"] if image else []), placed, "--", "sh", "-c", script)
        self.kubectl("wait", f"pod/{name}", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=240s")
        return self.kubectl("logs", name)


@contextmanager
def start_machines(directory: Path, workers: int) -> Iterator[Own]:
    """Starts a master and the workers, in the address range 40 after that of the lab."""
    lab = ip_network(os.environ.get("LAB_MACHINE_CIDR", "10.81.0.0/24"))
    environment = {
        **os.environ,
        "KFS_LAB_DIR": str(directory / "lab"),
        "LAB_NAME": f"{os.environ.get('LAB_NAME', 'own')[:6]}o",
        "LAB_PROVIDER": "nspawn",
        "LAB_MACHINE_CIDR": f"{lab.network_address + 40 * 256}/24",
        "LAB_MASTERS": "1",
        "LAB_WORKERS": str(workers),
        "PYINFRA_PROGRESS": "off",
        "COLUMNS": "600",
    }
    program = (sys.executable, "-m", "tests.support.programs.own_machines")
    try:
        subprocess.run([*program, "up", "trixie", directory], cwd=ROOT, env=environment, check=True)
        yield Own(directory, environment)
    finally:
        subprocess.run([*program, "down"], cwd=ROOT, env=environment, check=True)
