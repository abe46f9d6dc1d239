"""`make lab` a second time: nothing changes and nothing restarts."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from k8sfromscratch.provisioning.paths import ROOT
from tests.support.provisioner.lab.fixtures import Lab


def pyinfra(lab: Lab, *words: str) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "pyinfra", lab.inventory, "deploy.py", *words],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120 * lab.timeout_factor,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_the_dry_run_lists_no_changes(lab: Lab) -> None:
    output = pyinfra(lab, "--dry")
    table = output[output.index("Detected changes") :]
    rows = re.findall(r"^ +(\S.*?) {2,}(-|\d+) +(-|\d+) *$", table, re.MULTILINE)
    assert len(rows) > 10, table
    assert {change for _, change, _ in rows} == {"-"}, table


@pytest.mark.machine
def test_a_second_run_changes_and_restarts_nothing(lab: Lab) -> None:
    before = lab.invocations()
    # The other services depend on the lab's options.
    units = ["kubelet.service", *["kube-proxy.service"] * (lab.spec.control_plane != "compact")]
    nodes = {(machine.name, unit) for machine in lab.spec.machines for unit in units}
    assert before.keys() >= nodes | {(master, "etcd.service") for master in lab.masters}
    output = pyinfra(lab, "-y")
    total = re.search(r"Grand total +(\d+) +(-|\d+) +(-|\d+) +(\d+)", output)
    assert total is not None, output
    ran, changed, failed, unchanged = total.groups()
    assert (changed, failed, unchanged) == ("-", "-", ran), output
    assert lab.invocations() == before


def test_kfs_cluster_manages_the_lab(lab: Lab, tmp_path: Path) -> None:
    def kfs(*words: str) -> str:
        command = [sys.executable, "-m", "k8sfromscratch.cli", "cluster", *words]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    name = f"--name={lab.spec.name}"
    assert "coredns" in kfs("kubectl", name, "-n", "kube-system", "get", "pods")
